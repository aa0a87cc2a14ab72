// The contract every store keeps. One test suite (StoreContract) holds all of them to it.

import PatroniClusterModel
import PatroniSupport

/// A distributed configuration store as the agent sees it: one cluster's keys, this member's session.
///
/// Every call ends by its deadline, whatever the servers do. A call that got no answer says so (`unknown`, or a
/// ``StoreFailure``) and is never reported as a refusal. Waiting for a deadline blocks no thread.
package protocol ConfigurationStore: Sendable {
    /// The store's section name in the configuration (`etcd3`, `embedded`).
    var kind: String { get }
    var abilities: StoreAbilities { get }

    /// Everything below the cluster's path as one consistent view, our own writes included. It may come from a copy that a
    /// watch keeps, and lack others' last writes. That is enough for a turn that decides nothing about the leader.
    func readCluster(by deadline: Moment) async throws(StoreFailure) -> Cluster
    /// The same from the servers: no acknowledged write is missing. Every decision about the leader needs it.
    func readNewest(by deadline: Moment) async throws(StoreFailure) -> Cluster

    // MARK: the leader key

    /// Takes the leader key if it is free. Taking it when it is ours already succeeds.
    func acquireLeader(by deadline: Moment) async -> LeaderKeyAnswer
    /// Keeps the leader key alive for another `ttl`. A key under an earlier session of ours is taken over; a missing one is
    /// `lostTo(nil)`, as another member may have led since.
    ///
    ///
    /// With ``StoreAbilities/reportBesideLeader`` the leader's report goes along in the same write. In other stores it waits
    /// for ``writeStatus(_:by:)``.
    func renewLeader(reporting status: ClusterStatus?, by deadline: Moment) async -> LeaderKeyAnswer
    /// Gives the leader key up, only if it is ours; with `position` the status is written first (DCS-049).
    func releaseLeader(position: LSN?, by deadline: Moment) async -> WriteOutcome
    /// Writes `/sync` on condition of its version, and with it takes the leader key from any holder. Without
    /// ``StoreAbilities/transactions`` the key follows a moment later, and may be missing when the answer is `unknown`.
    func takeOver(_ sync: SyncState, ifVersion: KeyVersion, by deadline: Moment) async -> LeaderKeyAnswer
    /// The same by the key `successors`. Without ``StoreAbilities/transactions`` an election may come between the two writes, so
    /// the leader key is taken from `leader` only.
    func succeed(
        _ leader: MemberName, writing successors: TakeoverList, ifVersion: KeyVersion, by deadline: Moment
    ) async -> LeaderKeyAnswer

    // MARK: what the leader and the members write

    /// Publishes this member under the session; skipped when nothing changed and the session lives (DCS-052).
    func publishMember(_ value: JSONObject, by deadline: Moment) async -> WriteOutcome
    /// Removes this member's key at once instead of letting it expire.
    func removeMember(by deadline: Moment) async -> WriteOutcome
    /// Writes the leader's report; parts that are nil keep their last value, an unchanged report is not written.
    func writeStatus(_ status: ClusterStatus, by deadline: Moment) async -> WriteOutcome
    /// Writes only if `last` is still stored: a leader whose machine slept must not replace a newer history.
    func writeHistory(_ history: TimelineHistory, over last: TimelineHistory?, by deadline: Moment) async
        -> WriteOutcome
    /// Claims this timeline for a promotion, only if `last` is still the last one claimed.
    func claimTimeline(_ timeline: Timeline, after last: Timeline?, by deadline: Moment) async -> WriteOutcome
    /// Writes the plan of a major upgrade, only if `last` is still stored.
    func writeUpgrade(_ plan: MajorUpgrade, over last: MajorUpgrade?, by deadline: Moment) async -> WriteOutcome
    func writeFailsafe(_ members: [MemberName: String], by deadline: Moment) async -> WriteOutcome

    // MARK: compare-and-swap; a nil version writes unconditionally

    /// A nil request clears the key (`{}`).
    func writeFailover(_ request: FailoverRequest?, ifVersion: KeyVersion?, by deadline: Moment) async -> WriteOutcome
    func writeConfiguration(_ values: JSONObject, ifVersion: KeyVersion?, by deadline: Moment) async -> WriteOutcome
    /// Writes only where the configuration is missing or unreadable: an operator may have been faster than the leader that
    /// noticed it (HA-023).
    func restoreConfiguration(_ values: JSONObject, by deadline: Moment) async -> WriteOutcome
    /// Here nil means "only if the key is absent or its version unknown to us", as Patroni does.
    func writeSync(_ state: SyncState, ifVersion: KeyVersion?, by deadline: Moment) async -> WriteOutcome
    /// Here, too, nil means "only if the key is absent". Each write makes a new version, also of the same list.
    func writeSuccessors(_ list: TakeoverList, ifVersion: KeyVersion?, by deadline: Moment) async -> WriteOutcome

    // MARK: the initialize key

    /// Claims the right to bootstrap: creates the key, empty, if it is absent (HA-046).
    func claimInitialize(by deadline: Moment) async -> WriteOutcome
    /// Writes the system identifier: after bootstrap, or to repair a lost key.
    func writeInitialize(_ identifier: SystemIdentifier, by deadline: Moment) async -> WriteOutcome
    /// Withdraws an unfinished bootstrap: the key disappears.
    func cancelInitialize(by deadline: Moment) async -> WriteOutcome

    /// Deletes everything below the cluster's path (`patronictl remove`).
    func deleteCluster(by deadline: Moment) async -> WriteOutcome

    // MARK: life

    /// News as they happen, until the store is closed. Losing the connection ends nothing: the stream resumes by
    /// itself, and `missedSome` tells that a fresh read is needed.
    var changes: AsyncStream<StoreChange> { get }
    /// New timings from the dynamic configuration; keys get the new ttl at their next renewal.
    func use(_ timings: StoreTimings) async
    /// Ends streams and connections. The session is left to run out.
    func close() async
}

extension ConfigurationStore {
    package func renewLeader(by deadline: Moment) async -> LeaderKeyAnswer {
        await renewLeader(reporting: nil, by: deadline)
    }
}

/// Abilities that only some stores have.
package struct StoreAbilities: OptionSet, Sendable, Hashable {
    package let rawValue: Int

    package init(rawValue: Int) { self.rawValue = rawValue }

    /// Several keys change at one moment, or none of them.
    package static let transactions = StoreAbilities(rawValue: 1)
    /// The leader's report is stored in the object of the leader key.
    package static let reportBesideLeader = StoreAbilities(rawValue: 2)
}

/// Something in the store changed, or the session did.
package enum StoreChange: Sendable, Hashable {
    /// The leader key was created, changed hands or went away.
    case leader(MemberName?)
    case configuration
    case failover
    /// `/sync` or `successors`.
    case sync
    /// The leader's position; replicas wake up on it.
    case status
    case member(MemberName)
    case initialize
    /// The plan of a major upgrade.
    case upgrade
    /// The stream was interrupted: anything may have changed.
    case missedSome
}
