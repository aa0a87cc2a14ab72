// Invariant 8: when the operator promotes a standby cluster, its leader becomes the primary.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

/// Checks that the standby leader becomes the primary after `promote-cluster`.
///
/// The check is skipped while another fault is active, because a frozen or isolated leader can lose its lock. It is
/// also skipped if the leader lock will expire before the leader's next HA cycle, or if the leader's timeline is older
/// than the one recorded in the DCS. That recorded timeline dates from before the cluster became a standby cluster, and
/// no other site has it.
struct ClusterPromotionCheck {
    private var isStandbyCluster = false
    private var currentLeader: (name: MemberName, since: Moment)?
    /// The standby leader that must become the primary.
    private var expectedPrimary: (member: Int, since: Moment)?

    /// The longest time that a member needs to notice that it has acquired the leader lock.
    private static let leadershipDetectionTime: Duration = .seconds(15)
    /// The longest `loop_wait` that a generated plan uses.
    private static let longestLoopWait: Duration = .seconds(10)
    /// The time allowed for the standby leader to become the primary: a few HA cycles plus the slowest promotion. If
    /// WAL replay is still running, the timeout starts when replay ends.
    private static let promotionTimeout: Duration = .seconds(60)

    var leaderSince: Moment? { currentLeader?.since }

    mutating func leaderChanged(_ world: SimulationWorld, _ leader: MemberName?) {
        currentLeader = leader.map { ($0, world.now) }
    }

    mutating func configurationChanged(_ world: SimulationWorld) {
        let was = isStandbyCluster
        isStandbyCluster = world.standbyCluster != nil
        expectedPrimary = nil
        guard was, !isStandbyCluster, let currentLeader, world.now - currentLeader.since > Self.leadershipDetectionTime,
            let member = world.members.first(where: { $0.name == currentLeader.name }),
            isFreeOfFaultsAndCommands(member, world),
            // Skip a leader whose host has rebooted. Its agent has no lease and does not renew the old leader lock.
            member.agentProcess?.lease != Lease.none, leaderLockOutlastsNextCycle(world),
            !isOnOutdatedTimeline(member, world)
        else { return }
        expectedPrimary = (member.index, world.now)
    }

    /// Returns a description of the violation, if there is one.
    mutating func check(_ world: SimulationWorld) -> String? {
        guard let (index, since) = expectedPrimary else { return nil }
        let member = world.members[index]
        guard isFreeOfFaultsAndCommands(member, world) else {
            expectedPrimary = nil
            return nil
        }
        if world.dcs.cluster.leader?.name != member.name {
            return "\(member.name) was the standby leader and released the leader lock during promote-cluster"
        }
        if world.postgresServers.acceptsWrites(on: ServerID(index)) { expectedPrimary = nil }
        if let replayed = member.replayEndTime, replayed > world.now {
            expectedPrimary = (index, replayed)
            return nil
        }
        return world.now - since > Self.promotionTimeout
            ? "\(member.name) was the standby leader and is not the primary a minute after promote-cluster" : nil
    }

    private func leaderLockOutlastsNextCycle(_ world: SimulationWorld) -> Bool {
        world.dcs.expiry(of: ClusterKey.leader).map { $0 - world.now >= Self.longestLoopWait } ?? false
    }

    private func isOnOutdatedTimeline(_ member: SimulatedMember, _ world: SimulationWorld) -> Bool {
        guard let recorded = world.dcs.cluster.timeline,
            let log = world.postgresServers[ServerID(member.index)].files?.wal
        else { return false }
        return log.timeline < recorded
    }

    private func isFreeOfFaultsAndCommands(_ member: SimulatedMember, _ world: SimulationWorld) -> Bool {
        guard let life = member.agentProcess, !life.isDead, !life.isFrozen, !life.isInMaintenanceMode,
            !life.isShutdownRequested,
            life.operatorJobCount == 0, !member.isDiskStalled, member.tags.isEmpty, world.network.isHealthy,
            !world.dcsFaults.isAnyActive, world.dcs.cluster.failover == nil,
            world.dcs.cluster.configuration?.values["pause"] != true
        else { return false }
        switch world.postgresServers[ServerID(member.index)].phase {
        case .standby, .promoting, .primary: return !world.postgresServers[ServerID(member.index)].isFrozen
        case .stopped, .starting, .recoveringUntilConsistent, .stopping, .waitingForWALSendersToFinish: return false
        }
    }
}
