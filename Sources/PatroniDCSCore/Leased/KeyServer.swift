// The interface to the servers of a store with sessions, revisions and transactions. LeasedKeys decides when to ask what.

import PatroniClusterModel
import PatroniPorts
import PatroniSupport

/// The servers of one store, such as etcd's. Keys are named relative to the cluster's path.
///
/// Every call ends by its deadline. `isUrgent` is false where waiting does no harm: after an outage such calls come back less
/// often.
package protocol KeyServer: Sendable {
    var kind: String { get }
    var abilities: StoreAbilities { get }
    /// Grows when another server is used from now on.
    var generation: Int { get async }
    /// Grows when the servers turn out to have another leader than before, or to be other servers. What a single server has
    /// said before is no proof any more.
    var term: Int { get async }
    /// A renewal's answer has the store's revision, and ``glance(after:isUrgent:by:)`` costs little: so copies of the keys
    /// are confirmed without reading them.
    var provesCopies: Bool { get }

    func makeSession(_ ttl: Duration, isUrgent: Bool, by deadline: Moment) async throws(StoreFailure) -> SessionGrant
    /// Nil: the session has ended. The server may answer without the others: one whose disk hangs goes on renewing sessions
    /// that the others have let expire.
    func renewSession(
        _ id: String, isUrgent: Bool, by deadline: Moment
    ) async throws(StoreFailure) -> SessionGrant?

    /// All keys of the cluster. `isNewest`: no acknowledged write may be missing, so the majority is asked.
    func read(isNewest: Bool, isUrgent: Bool, by deadline: Moment) async throws(StoreFailure) -> KeyReading
    /// Asks the majority only whether there is anything new.
    func glance(after revision: Int64, isUrgent: Bool, by deadline: Moment) async throws(StoreFailure) -> KeyGlance
    func write(_ write: KeyWrite, isUrgent: Bool, by deadline: Moment) async throws(StoreFailure) -> KeyWritten

    /// Hands over all changes from `revision` on, until `take` returns false, the stream breaks or the task is cancelled.
    /// `attempt` chooses the server; the stream must be open by `deadline`.
    func watch(
        from revision: Int64, attempt: Int, by deadline: Moment, _ take: (KeyMessage) -> Bool
    ) async throws(StoreFailure)

    func use(_ timings: StoreTimings) async
    func close() async
}

extension KeyServer {
    /// For stores that can only be asked for all keys.
    package func glance(
        after revision: Int64, isUrgent: Bool, by deadline: Moment
    ) async throws(StoreFailure) -> KeyGlance {
        let reading = try await read(isNewest: true, isUrgent: isUrgent, by: deadline)
        return KeyGlance(
            hasNews: reading.keys.values.contains { $0.version.number ?? 0 > revision }, count: reading.keys.count,
            revision: reading.revision)
    }
}

/// A session, made or renewed. The store keeps it for `validity`, which need not be what was asked for; `revision` is the
/// store's when it answered.
package typealias SessionGrant = (id: String, validity: Duration, revision: Int64?)

package typealias KeyReading = (keys: [String: StoredKey], revision: Int64)

/// `hasNews`: a key was written after the given revision. `count`: how many keys there are.
package typealias KeyGlance = (hasNews: Bool, count: Int, revision: Int64)

/// Operations that happen all or not at all, on a condition that one key has to meet.
package struct KeyWrite: Sendable, Hashable {
    /// The key that has to meet the condition; a refusal shows it.
    package var key: String
    package var condition: WriteCondition
    package var operations: [Operation]

    package enum Operation: Sendable, Hashable {
        case put(String, String, session: String?)
        case delete(String)
        case deleteAll

        /// Nil: all keys.
        package var key: String? {
            switch self {
            case .put(let key, _, _), .delete(let key): key
            case .deleteAll: nil
            }
        }
    }

    package init(_ key: String, if condition: WriteCondition = .always, _ operations: [Operation]) {
        self.key = key
        self.condition = condition
        self.operations = operations
    }
}

package enum KeyWritten: Sendable {
    /// `hasChanged` is false when there was nothing to delete: then no event follows.
    case done(revision: Int64, hasChanged: Bool)
    /// The key as it was found. `wasRepeated`: an earlier attempt of the same write may have been carried out.
    case refused(FoundKey?, wasRepeated: Bool)
    /// The session that a key was to hang on has ended.
    case sessionLost
}

package struct FoundKey: Sendable, Hashable {
    package var stored: StoredKey
    /// The revision that created the key.
    package var created: Int64

    package init(_ stored: StoredKey, created: Int64) {
        self.stored = stored
        self.created = created
    }
}

/// A message of a watch.
package enum KeyMessage: Sendable {
    case created
    case events([KeyEvent])
    /// All keys as they are now, from stores that don't report single changes.
    case state(KeyReading)
    /// Nothing changed up to now.
    case progress
    /// `isCompacted`: the server's history does not reach back to the requested revision.
    case ended(reason: String, isCompacted: Bool)
}

/// A key's new state, or its deletion.
package struct KeyEvent: Sendable, Hashable {
    package var key: String
    package var revision: Int64
    package var stored: StoredKey?

    package init(_ key: String, _ revision: Int64, _ stored: StoredKey?) {
        self.key = key
        self.revision = revision
        self.stored = stored
    }
}
