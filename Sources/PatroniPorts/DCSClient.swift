// The interface that every DCS backend implements. One contract test suite verifies all of them.

import PatroniClusterModel
import PatroniSupport

/// The agent's client for a distributed configuration store (DCS), scoped to one cluster's keys and this member's
/// session.
///
/// Every call returns by its deadline, regardless of the servers. A missing response is reported as `unknown` or as a
/// ``DCSError``, and never as a rejection. Waiting does not block a thread.
package protocol DCSClient: Sendable {
    /// The name of the backend's section in the configuration, such as `etcd3` or `embedded`.
    var dcsType: String { get }
    var capabilities: DCSCapabilities { get }

    /// Reads a consistent snapshot of the cluster's keys, including this member's own writes. The snapshot might come
    /// from a watch cache and miss other members' latest writes, so do not use it for leadership decisions.
    func readCluster(by deadline: Moment) async throws(DCSError) -> Cluster
    /// Reads the cluster from the DCS servers, including every acknowledged write. Every leadership decision requires
    /// this read.
    func readLatestCluster(by deadline: Moment) async throws(DCSError) -> Cluster

    // MARK: Leader lock

    /// Acquires the leader lock if it is free. It also succeeds if this member already holds the lock.
    func acquireLeader(by deadline: Moment) async -> LeaderLockResponse
    /// Renews the leader lock for another `ttl`. If the lock belongs to an earlier DCS session of this member, it is
    /// moved to the current session. A missing lock is not re-created and results in `lostTo(nil)`, because another
    /// member might have been the leader since.
    ///
    /// If the backend has the `statusInLeaderObject` capability, `status` is stored in the same write. Other backends
    /// store it in ``writeStatus(_:by:)``.
    func renewLeader(reporting status: ClusterStatus?, by deadline: Moment) async -> LeaderLockResponse
    /// Releases the leader lock if this member holds it. If `position` is given, the status is written first (DCS-049).
    func releaseLeader(position: LSN?, by deadline: Moment) async -> WriteOutcome
    /// Takes the leader lock from its current holder and writes `/sync`, provided that `/sync` still has the version
    /// `ifVersion`. A DCS without transactions writes `/sync` first, so after an `unknown` result the lock might not
    /// have been taken.
    func takeOver(_ sync: SyncState, ifVersion: KeyVersion, by deadline: Moment) async -> LeaderLockResponse
    /// Takes the leader lock from `leader` and writes the `successors` key, provided that the key still has the version
    /// `ifVersion`. This is the sealed failover for asynchronous replication. The lock is never taken from another
    /// holder, because a DCS without transactions allows an election between the two writes.
    func takeOver(
        from leader: MemberName, writing successors: TakeoverList, ifVersion: KeyVersion, by deadline: Moment
    ) async -> LeaderLockResponse

    // MARK: Member and leader keys

    /// Publishes this member's key under its session. The write is skipped if nothing changed and the session is alive
    /// (DCS-052).
    func publishMember(_ value: JSONObject, by deadline: Moment) async -> WriteOutcome
    /// Removes this member's key at once instead of letting it expire.
    func removeMember(by deadline: Moment) async -> WriteOutcome
    /// Writes the leader's status. Nil fields keep their last value, and an unchanged status is not written.
    func writeStatus(_ status: ClusterStatus, by deadline: Moment) async -> WriteOutcome
    /// Writes the timeline history, provided that the DCS still contains `last`. This prevents a former leader whose
    /// host was frozen from overwriting a newer history.
    func writeHistory(_ history: TimelineHistory, over last: TimelineHistory?, by deadline: Moment) async
        -> WriteOutcome
    /// Reserves `timeline` for a promotion, but only if `last` is still the most recently reserved timeline ID in the
    /// DCS.
    func claimTimeline(_ timeline: Timeline, after last: Timeline?, by deadline: Moment) async -> WriteOutcome
    /// Writes a plan or the claim of a cluster operation, provided that its key still contains `last`. A nil `last`
    /// requires that the key is absent, so an unreadable value is never overwritten.
    func write<Value: OperationKeyValue>(_ value: Value, over last: Value?, by deadline: Moment) async -> WriteOutcome
    func writeFailsafe(_ members: [MemberName: String], by deadline: Moment) async -> WriteOutcome

    // MARK: Compare-and-swap writes, which are unconditional if the version is nil

    /// Writes the `failover` key. A nil request clears the key to `{}`.
    func writeFailover(_ request: FailoverRequest?, ifVersion: KeyVersion?, by deadline: Moment) async -> WriteOutcome
    func writeConfiguration(_ values: JSONObject, ifVersion: KeyVersion?, by deadline: Moment) async -> WriteOutcome
    /// Writes the dynamic configuration only if the key is still missing or malformed. This avoids overwriting a
    /// configuration that an operator has just written (HA-023).
    func restoreConfiguration(_ values: JSONObject, by deadline: Moment) async -> WriteOutcome
    /// Writes `/sync`. As in Patroni, a nil version succeeds only if the key is absent or this client has no version
    /// for it.
    func writeSync(_ state: SyncState, ifVersion: KeyVersion?, by deadline: Moment) async -> WriteOutcome
    /// Writes `successors`. A nil version succeeds only if the key is absent. Every write creates a new version, even
    /// if the list is unchanged.
    func writeSuccessors(_ list: TakeoverList, ifVersion: KeyVersion?, by deadline: Moment) async -> WriteOutcome

    // MARK: The `initialize` key

    /// Claims the right to bootstrap the cluster by creating the `initialize` key with an empty value, if that key is
    /// absent (HA-046).
    func claimInitialize(by deadline: Moment) async -> WriteOutcome
    /// Writes the system identifier, after a bootstrap or to restore a lost key.
    func writeInitialize(_ identifier: SystemIdentifier, by deadline: Moment) async -> WriteOutcome
    /// Deletes the `initialize` key after an unfinished bootstrap.
    func cancelInitialize(by deadline: Moment) async -> WriteOutcome

    /// Deletes everything below the cluster's path (`patronictl remove`).
    func deleteCluster(by deadline: Moment) async -> WriteOutcome

    // MARK: Lifecycle

    /// A stream of changes in the DCS, which continues until the client is closed. After a lost connection the stream
    /// resumes automatically and yields `eventsMissed`, which requires a fresh read of the cluster.
    var changes: AsyncStream<DCSChange> { get }
    /// Applies new timings from the dynamic configuration. Keys get the new `ttl` at their next renewal.
    func apply(_ timings: DCSTimings) async
    /// Closes all streams and connections. The session is left to expire.
    func close() async
}

extension DCSClient {
    package func renewLeader(by deadline: Moment) async -> LeaderLockResponse {
        await renewLeader(reporting: nil, by: deadline)
    }
}

/// Features that only some DCS backends have.
package struct DCSCapabilities: OptionSet, Sendable, Hashable {
    package let rawValue: Int

    package init(rawValue: Int) { self.rawValue = rawValue }

    /// Several keys can be changed atomically.
    package static let transactions = DCSCapabilities(rawValue: 1)
    /// The leader's status is stored in the same object as the leader lock.
    package static let statusInLeaderObject = DCSCapabilities(rawValue: 2)
}

/// A change to the cluster's keys or to the session.
package enum DCSChange: Sendable, Hashable {
    /// The leader lock was acquired, transferred or removed.
    case leader(MemberName?)
    case configurationKey
    case failoverKey
    /// `/sync` or `successors` changed.
    case syncOrSuccessorsKey
    /// The leader's LSN in the `status` key changed. This event starts an HA cycle on the replicas.
    case statusKey
    case member(MemberName)
    case initializeKey
    /// The plan of a major upgrade or of a restore changed.
    case plan
    /// The stream was interrupted, so any key might have changed.
    case eventsMissed
}
