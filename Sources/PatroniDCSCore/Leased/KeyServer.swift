// The interface to a DCS with sessions, revisions and transactions. `SessionKeyBackend` decides which request to send
// and when.

import PatroniClusterModel
import PatroniPorts
import PatroniSupport

/// Low-level access to the servers of one DCS, such as an etcd cluster. Keys are relative to the cluster path.
///
/// Every call returns by its deadline. Calls with `isUrgent` set to false can tolerate a delay, so they are retried
/// less often after an outage.
package protocol KeyServer: Sendable {
    var dcsType: String { get }
    var capabilities: DCSCapabilities { get }
    /// Increases whenever the client switches to another server.
    var serverSwitchCount: Int { get async }
    /// Increases when the DCS servers elect a new leader or are replaced by another DCS cluster. After such a change,
    /// earlier responses from a single server no longer prove that the key cache is current.
    var dcsLeaderTerm: Int { get async }
    /// Whether the cache can be validated without reading all keys. This requires that a renewal response includes the
    /// DCS revision and that ``checkForChanges(after:isUrgent:by:)`` is cheap.
    var supportsCacheValidation: Bool { get }

    func createSession(_ ttl: Duration, isUrgent: Bool, by deadline: Moment) async throws(DCSError) -> SessionGrant
    /// Renews the session, or returns nil if it has expired. A successful renewal does not prove that the session is
    /// valid. A DCS server with a hung disk keeps renewing a session after the other servers have expired it.
    func renewSession(
        _ id: String, isUrgent: Bool, by deadline: Moment
    ) async throws(DCSError) -> SessionGrant?

    /// Reads all keys of the cluster. If `isNewest` is true, this is a quorum read, which includes every acknowledged
    /// write.
    func read(isNewest: Bool, isUrgent: Bool, by deadline: Moment) async throws(DCSError) -> KeySnapshot
    /// Performs a quorum read that reports only whether any key changed after `revision`.
    func checkForChanges(after revision: Int64, isUrgent: Bool, by deadline: Moment) async throws(DCSError)
        -> KeyChangeCheck
    func write(_ write: KeyWrite, isUrgent: Bool, by deadline: Moment) async throws(DCSError) -> KeyWriteResult

    /// Passes each change since `revision` to `handle`. Returns when `handle` returns false, the stream fails or the
    /// task is cancelled. `attempt` selects the server. `deadline` limits only the time to open the stream.
    func watch(
        from revision: Int64, attempt: Int, by deadline: Moment, _ handle: (KeyWatchMessage) -> Bool
    ) async throws(DCSError)

    func applyTimings(_ timings: DCSTimings) async
    func close() async
}

extension KeyServer {
    /// The default implementation reads all keys, for a DCS that has no cheaper way to check for changes.
    package func checkForChanges(
        after revision: Int64, isUrgent: Bool, by deadline: Moment
    ) async throws(DCSError) -> KeyChangeCheck {
        let reading = try await read(isNewest: true, isUrgent: isUrgent, by: deadline)
        return KeyChangeCheck(
            hasNewerKeys: reading.keys.values.contains { $0.version.number ?? 0 > revision }, count: reading.keys.count,
            revision: reading.revision)
    }
}

/// A newly created or renewed session. `validity` is the TTL that the DCS granted, which can differ from the requested
/// TTL. `revision` is the DCS revision at the time of the response.
package typealias SessionGrant = (id: String, validity: Duration, revision: Int64?)

package typealias KeySnapshot = (keys: [String: StoredKey], revision: Int64)

/// The result of a check for changes. `hasNewerKeys` is true if a key was written after the given revision. `count` is the
/// total number of keys.
package typealias KeyChangeCheck = (hasNewerKeys: Bool, count: Int, revision: Int64)

/// Operations that are applied atomically if one key meets a condition.
package struct KeyWrite: Sendable, Hashable {
    /// The key that must meet the condition. If the write is rejected, the result includes this key's current state.
    package var conditionKey: String
    package var condition: WriteCondition
    package var operations: [Operation]

    package enum Operation: Sendable, Hashable {
        case put(String, String, session: String?)
        case delete(String)
        case deleteAll

        /// The affected key, or nil if the operation affects all keys.
        package var key: String? {
            switch self {
            case .put(let key, _, _), .delete(let key): key
            case .deleteAll: nil
            }
        }
    }

    package init(_ conditionKey: String, if condition: WriteCondition = .always, _ operations: [Operation]) {
        self.conditionKey = conditionKey
        self.condition = condition
        self.operations = operations
    }
}

package enum KeyWriteResult: Sendable {
    /// The write was applied at `revision`. `hasChanged` is false for the deletion of a key that did not exist, which
    /// produces no watch event.
    case applied(revision: Int64, hasChanged: Bool)
    /// The condition failed. The first value is the current state of the key. If `wasRepeated` is true, an earlier
    /// attempt of the same write might have been applied.
    case conditionFailed(ExistingKey?, wasRepeated: Bool)
    /// The write failed, because it would have attached a key to an expired session.
    case sessionLost
}

package struct ExistingKey: Sendable, Hashable {
    package var stored: StoredKey
    /// The revision that created the key.
    package var creationRevision: Int64

    package init(_ stored: StoredKey, creationRevision: Int64) {
        self.stored = stored
        self.creationRevision = creationRevision
    }
}

/// A message from a watch stream.
package enum KeyWatchMessage: Sendable {
    case established
    case events([KeyEvent])
    /// The current state of all keys, from a DCS that does not report individual changes.
    case fullSnapshot(KeySnapshot)
    /// A progress notification: the watch is still running, and there are no new events.
    case noChangesYet
    /// The watch ended. `isCompacted` is true if the server's history no longer includes the requested revision.
    case ended(reason: String, isCompacted: Bool)
}

/// A key's new state, or its deletion.
package struct KeyEvent: Sendable, Hashable {
    package var key: String
    package var revision: Int64
    package var newState: StoredKey?

    package init(_ key: String, _ revision: Int64, _ newState: StoredKey?) {
        self.key = key
        self.revision = revision
        self.newState = newState
    }
}
