// Invariant 8: when the operator promotes a standby cluster, its leader becomes the primary.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

/// Judged only while nothing else goes wrong: a leader that stands still or is cut off may lose its key to another member.
/// Nor is it judged when the key expires before the leader's next turn because the store has not heard from it for long,
/// or when its timeline is older than the cluster's before it became a standby cluster, and there is no other site with
/// the newer one.
struct ClusterPromotion {
    private var isStandbyCluster = false
    private var leads: (name: MemberName, since: Moment)?
    /// The standby leader that has to become the primary.
    private var expected: (member: Int, since: Moment)?

    /// A member that has led for so long knows that it leads.
    private static let settled: Duration = .seconds(15)
    /// The longest `loop_wait` that a plan draws.
    private static let turn: Duration = .seconds(10)
    /// Time for some turns and the longest promotion, counted from the end of a long replay.
    private static let patience: Duration = .seconds(60)

    var leaderSince: Moment? { leads?.since }

    mutating func leaderChanged(_ world: World, _ leader: MemberName?) {
        leads = leader.map { ($0, world.now) }
    }

    mutating func configurationChanged(_ world: World) {
        let was = isStandbyCluster
        isStandbyCluster = world.standbyCluster != nil
        expected = nil
        guard was, !isStandbyCluster, let leads, world.now - leads.since > Self.settled,
            let member = world.members.first(where: { $0.name == leads.name }), isUndisturbed(member, world),
            // After a reboot the agent has no lease, and lets the lock in its name expire.
            member.life?.lease != Lease.none, keepsKeyUntilNextTurn(world), !isBehindHistory(member, world)
        else { return }
        expected = (member.index, world.now)
    }

    /// Returns the violation; nil when there is none.
    mutating func look(_ world: World) -> String? {
        guard let (index, since) = expected else { return nil }
        let member = world.members[index]
        guard isUndisturbed(member, world) else {
            expected = nil
            return nil
        }
        if world.store.cluster.leader?.name != member.name {
            return "\(member.name) led the standby cluster, and gave its key away when that was promoted"
        }
        if world.fleet.acceptsWrites(on: ServerID(index)) { expected = nil }
        if let replayed = member.replayEnds, replayed > world.now {
            expected = (index, replayed)
            return nil
        }
        return world.now - since > Self.patience
            ? "\(member.name) led the standby cluster, and is no primary a minute after that was promoted" : nil
    }

    private func keepsKeyUntilNextTurn(_ world: World) -> Bool {
        world.store.expiry(of: ClusterKey.leader).map { $0 - world.now >= Self.turn } ?? false
    }

    private func isBehindHistory(_ member: SimulatedMember, _ world: World) -> Bool {
        guard let recorded = world.store.cluster.timeline, let log = world.fleet[ServerID(member.index)].files?.log
        else { return false }
        return log.timeline < recorded
    }

    private func isUndisturbed(_ member: SimulatedMember, _ world: World) -> Bool {
        guard let life = member.life, !life.isDead, !life.isFrozen, !life.isPaused, !life.isAskedToEnd,
            life.operatorJobs == 0, !member.isDiskStalled, member.tags.isEmpty, world.network.isSound,
            !world.storeTrouble.isTroubled, world.store.cluster.failover == nil,
            world.store.cluster.configuration?.values["pause"] != true
        else { return false }
        switch world.fleet[ServerID(member.index)].phase {
        case .standby, .promoting, .primary: return !world.fleet[ServerID(member.index)].isFrozen
        case .stopped, .starting, .recovering, .stopping, .waitingForSenders: return false
        }
    }
}
