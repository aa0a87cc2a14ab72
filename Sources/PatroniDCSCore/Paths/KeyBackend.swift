// The operations that a path-based DCS must provide. `PathBasedDCSClient` builds a `DCSClient` on top of them.

import PatroniClusterModel
import PatroniPorts
import PatroniSupport

/// The precondition of a write.
package enum WriteCondition: Sendable, Hashable {
    case always
    /// Only if the key does not exist.
    case keyAbsent
    /// Only if the key still has this version.
    case versionEquals(KeyVersion)
    case valueEquals(String)

    /// Evaluates the condition, for backends that compare on the client side. `stored` is nil if the key does not
    /// exist.
    package func holds(for stored: StoredKey?) -> Bool {
        switch self {
        case .always: true
        case .keyAbsent: stored == nil
        case .versionEquals(let version): stored?.version == version
        case .valueEquals(let value): stored?.value == value
        }
    }
}

/// The primitive operations of one DCS. Keys are relative to the cluster path (``ClusterKey``).
///
/// The outcome is `conflict` only if the DCS reported a conflict. If a response is lost, the backend tries to determine
/// the outcome of the write until the deadline, and reports `unknown` if it cannot.
package protocol KeyBackend: Sendable {
    var dcsType: String { get }
    var capabilities: DCSCapabilities { get }
    var changes: AsyncStream<DCSChange> { get }

    /// Returns a consistent snapshot of all keys, including this client's successful writes. If `isNewest` is true, it
    /// includes every acknowledged write. Otherwise it can come from a cache.
    func readAll(isNewest: Bool, by deadline: Moment) async throws(DCSError) -> [String: StoredKey]

    /// Returns the ID of a valid session. Renews the current session if renewal is due, or creates a new session if the
    /// current one has expired.
    func ensureSession(by deadline: Moment) async throws(DCSError) -> String

    func put(
        _ key: String, _ value: String, underSession: Bool, if condition: WriteCondition, by deadline: Moment
    ) async -> WriteOutcome
    /// Deletes the key. Deleting a key that does not exist succeeds.
    func delete(_ key: String, by deadline: Moment) async -> WriteOutcome

    func acquireLeader(_ name: String, by deadline: Moment) async -> LeaderLockResponse
    func renewLeader(_ name: String, by deadline: Moment) async -> LeaderLockResponse
    /// Atomically deletes the leader key and writes `keys`, provided that `name` holds the lock.
    func releaseLeader(
        _ name: String, writing keys: [(key: String, value: String)], by deadline: Moment
    ) async -> WriteOutcome
    /// Takes the leader lock from its current holder and writes `key`. Both happen only if `key` still has the given
    /// version.
    func takeOver(
        _ name: String, from holder: String?, writing key: String, _ value: String, ifVersion: KeyVersion,
        by deadline: Moment
    ) async -> LeaderLockResponse
    /// Creates the empty initialize key. Exactly one of several concurrent claims returns `written`.
    func claimInitializeKey(by deadline: Moment) async -> WriteOutcome
    func deleteAll(by deadline: Moment) async -> WriteOutcome

    func applyTimings(_ timings: DCSTimings) async
    func close() async
}
