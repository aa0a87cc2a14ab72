// The cluster state as last read from the DCS, including this member's own writes since then.

import PatroniClusterModel
import PatroniHA
import PatroniPorts
import PatroniSupport

final class ClusterCache {
    /// The cluster state from this HA cycle's DCS read, or nil if the DCS did not respond.
    private(set) var current: Cluster?
    /// The most recent state that had a leader. It is kept during DCS outages.
    private(set) var lastWithLeader: Cluster?
    /// Whether a read has shown a standby leader, and no later read has shown a primary as the leader. After a restart,
    /// the member key of the previous agent process counts.
    private(set) var wasLastLedByStandby = false
    /// When the DCS last responded to a read or, while the agent shuts down, to a renewal of the leader lock.
    private(set) var lastContactAt: WallTime?
    /// Tracks the newest DCS key versions that this member has read or written, to detect a DCS that has lost changes.
    private(set) var rollbackDetector = DCSRollbackDetector()

    /// The current state or, during a DCS outage, the last state with a leader.
    var lastKnown: Cluster? { current ?? lastWithLeader }

    /// Returns the member's last published state, even if its member key has expired together with the leader lock
    /// (HA-383).
    func lastKnownMember(_ name: MemberName) -> Member? { current?.member(name) ?? lastWithLeader?.member(name) }

    /// Resolves a replication target to its address.
    func upstream(for target: FollowTarget, _ settings: ClusterSettings) -> Upstream {
        switch target {
        case .nobody: .nobody
        case .remote: settings.standbyCluster.map(Upstream.remote) ?? .nobody
        case .member(let name): Upstream(member: lastKnownMember(name))
        }
    }

    // MARK: Reads

    func recordRead(_ cluster: Cluster, at time: WallTime) {
        current = cluster
        lastContactAt = time
        if cluster.members.contains(where: { $0.role == .standbyLeader }) { wasLastLedByStandby = true }
        if cluster.leaderMember?.role == .primary { wasLastLedByStandby = false }
        if !cluster.isLeaderLockFree {
            lastWithLeader = cluster
        } else if let identifier = cluster.systemIdentifier,
            identifier != lastWithLeader?.systemIdentifier ?? identifier
        {
            lastWithLeader = nil
        }
    }

    /// Updates only the members, because the other keys must pass the checks of an HA cycle.
    func recordMembers(_ members: [Member]) { current?.members = members }

    func markDCSUnreachable() { current = nil }

    /// Remembers the versions in `cluster`, so that a later read with older versions is detected as a rollback.
    func trackVersions(in cluster: Cluster, me: MemberName, at now: Moment, _ settings: ClusterSettings) {
        rollbackDetector.observe(cluster, me: me, at: now, settings)
    }

    /// Continues from the state that the previous agent process has left. Call it before the first cycle.
    func restore(_ detector: DCSRollbackDetector) { rollbackDetector = detector }

    func recordRollback(
        to cluster: Cluster, at now: Moment, ttl: Duration, reclaimDeadline: Moment?, ownData: DataDirectoryState
    ) {
        rollbackDetector.recordRollback(
            to: cluster, at: now, ttl: ttl, reclaimDeadline: reclaimDeadline, ownData: ownData)
    }

    func recordRollbackRepair() { rollbackDetector.recordKeysRewritten() }

    // MARK: Writes by this member

    func recordLockHeld(by name: MemberName) {
        if current?.leader?.name != name { current?.leader = Leader(name: name) }
    }

    func recordRenewalDuringShutdown(at time: WallTime) { lastContactAt = time }

    func recordLockReleased(by name: MemberName) {
        if current?.leader?.name == name { current?.leader = nil }
    }

    func recordReservedTimeline(_ timeline: Timeline) {
        current?.newestReservedTimeline = timeline
        rollbackDetector.recordClaimedTimeline(timeline)
    }

    func recordWrite<Plan: ReplacementPlan>(_ plan: Plan, _ outcome: WriteOutcome) {
        guard case .written(let version?) = outcome else { return }
        let written = Cluster(keys: [Plan.key: StoredKey(value: plan.storedText, version: version)])
        rollbackDetector.recordPlans(OperationPlans(written))
    }

    func recordWrite(_ successors: TakeoverList) {
        current?.successors = successors
        rollbackDetector.recordWrite(successors)
    }

    func recordWrite(_ sync: SyncState, version: KeyVersion?) {
        var sync = sync
        sync.version = version
        current?.sync = sync
        rollbackDetector.recordWrite(sync)
    }
}
