// What a store that keeps keys under a path must be able to do; PathStore makes a ConfigurationStore of it.

import PatroniClusterModel
import PatroniPorts
import PatroniSupport

/// When a write may happen.
package enum WriteCondition: Sendable, Hashable {
    case always
    /// Only if the key does not exist.
    case absent
    /// Only if the key still has this version.
    case version(KeyVersion)
    case value(String)

    /// For stores that compare by themselves. `stored` is nil when the key does not exist.
    package func holds(for stored: StoredKey?) -> Bool {
        switch self {
        case .always: true
        case .absent: stored == nil
        case .version(let version): stored?.version == version
        case .value(let value): stored?.value == value
        }
    }
}

/// The primitive operations of one store. Keys are named relative to the cluster's path (``ClusterKey``).
///
/// An outcome is `conflict` only when the store said so. After a lost answer a backend finds out what became of the write
/// while there is time, and reports `unknown` otherwise.
package protocol KeyBackend: Sendable {
    var kind: String { get }
    var abilities: StoreAbilities { get }
    var changes: AsyncStream<StoreChange> { get }

    /// All keys at one moment, our own successful writes included. With `isNewest` no acknowledged write is missing;
    /// otherwise a copy may answer.
    func readAll(isNewest: Bool, by deadline: Moment) async throws(StoreFailure) -> [String: StoredKey]

    /// The name of the living session, which is renewed when that is due, and made anew when it was lost.
    func session(by deadline: Moment) async throws(StoreFailure) -> String

    func put(
        _ key: String, _ value: String, underSession: Bool, if condition: WriteCondition, by deadline: Moment
    ) async -> WriteOutcome
    /// Deleting a key that doesn't exist succeeds.
    func delete(_ key: String, by deadline: Moment) async -> WriteOutcome

    func acquireLeader(_ name: String, by deadline: Moment) async -> LeaderKeyAnswer
    func renewLeader(_ name: String, by deadline: Moment) async -> LeaderKeyAnswer
    /// Deletes the leader key if it is `name`'s, and writes `keys` with it, all or nothing.
    func releaseLeader(
        _ name: String, writing keys: [(key: String, value: String)], by deadline: Moment
    ) async -> WriteOutcome
    /// Writes a key on condition of its version, and with it takes the leader key from any holder.
    func takeOver(
        _ name: String, from holder: String?, writing key: String, _ value: String, ifVersion: KeyVersion,
        by deadline: Moment
    ) async -> LeaderKeyAnswer
    /// Creates the empty initialize key; of many claims exactly one is answered with `written`.
    func claimInitialize(by deadline: Moment) async -> WriteOutcome
    func deleteAll(by deadline: Moment) async -> WriteOutcome

    func use(_ timings: StoreTimings) async
    func close() async
}
