// A snapshot of the cluster, and the conditions under which a rolling restart can take its next step.

import PatroniAssessment
import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniSupport

/// The DCS keys and the status of every member, taken while the leader is running.
struct RestartSurvey: Sendable {
    let cluster: Cluster
    let leader: RestartMember
    let replicas: [RestartMember]

    /// Throws unless the cluster has a leader and all members are running. `statuses` lacks the members that did not
    /// respond.
    init(_ cluster: Cluster, statuses: [MemberName: RestartMember]) throws(RestartObstacle) {
        if cluster.settings.isPaused { throw .maintenanceMode }
        if let obstacle = cluster.obstacle(toRunningPlanOf: .rollingRestart) { throw .otherOperation(obstacle) }
        if let request = cluster.failover { throw request.scheduledAt == nil ? .leaderChanging : .scheduledSwitchover }
        var members: [RestartMember] = []
        for name in cluster.members.map(\.name) {
            guard let member = statuses[name] else { throw .notResponding(name) }
            guard member.state == .running, member.position != nil else { throw .notRunning(name, member.state) }
            if member.hasScheduledRestart { throw .scheduledRestart(name) }
            members.append(member)
        }
        guard let leader = members.first(where: { $0.name == cluster.leaderName }) else { throw .noLeader }
        replicas = members.filter { $0.name != leader.name }
        guard leader.role == (cluster.settings.isStandbyCluster ? .standbyLeader : .primary),
            replicas.allSatisfy({ $0.role == .replica })
        else { throw .leaderChanging }
        (self.cluster, self.leader) = (cluster, leader)
    }

    var settings: ClusterSettings { cluster.settings }
    var members: [RestartMember] { [leader] + replicas }
    func member(_ name: MemberName) -> RestartMember? { members.first { $0.name == name } }

    /// Throws unless the replicas have replayed the WAL up to `target` and synchronous replication is established.
    func requireReplication(upTo target: LSN) throws(RestartObstacle) {
        for replica in replicas where !replica.lagsByDesign {
            guard replica.isStreaming else { throw .notStreaming(replica.name) }
            guard replica.position ?? .zero >= target else { throw .lagging(replica.name) }
        }
        guard settings.isSynchronous else { return }
        let expected = min(settings.synchronousNodeCount, possibleSynchronousStandbys.count)
        guard cluster.sync.leader?.matches(leader.name) == true, cluster.sync.standbys.count >= expected
        else { throw .synchronousStandbyMissing }
    }

    /// The replicas that keep up with the leader and stream directly from it.
    private var directReplicas: [RestartMember] {
        replicas.filter { replica in
            !replica.lagsByDesign
                && !replicas.contains { $0.name == replica.tags.replicateFrom && $0.name != replica.name }
        }
    }

    /// The replicas that can acknowledge commits.
    private var possibleSynchronousStandbys: [RestartMember] {
        directReplicas.filter { replica in
            settings.isSynchronous
                ? canConfirm(replica, for: leader) : leader.synchronousStandbys.contains { $0.matches(replica.name) }
        }
    }

    private func canConfirm(_ replica: RestartMember, for primary: RestartMember) -> Bool {
        replica.name != primary.name && replica.tags.canBeSynchronous
            && CrossSitePolicy(settings.crossSiteMode, primarySite: primary.site).allows(replica.site)
    }

    /// Whether commits on `candidate` would block until the former primary has restarted.
    private func lacksStandbyAfterSwitchover(to candidate: RestartMember) -> Bool {
        guard settings.isSynchronous else { return isLastSynchronousStandby(candidate.name) }
        return settings.isSynchronousModeStrict && !directReplicas.contains { canConfirm($0, for: candidate) }
    }

    /// Whether commits would block while `replica` is not a standby. That is possible in strict mode, and if the
    /// operator has set `synchronous_standby_names` manually.
    func isLastSynchronousStandby(_ replica: MemberName) -> Bool {
        let isConfirming = leader.synchronousStandbys.contains { $0.matches(replica) }
        let isRequired =
            settings.isSynchronous
            ? settings.isSynchronousModeStrict
                && (isConfirming || possibleSynchronousStandbys.contains { $0.name == replica })
            : isConfirming && !settings.isStandbyCluster
        return isRequired && possibleSynchronousStandbys.allSatisfy { $0.name == replica }
    }

    /// The replicas that could become the leader in a switchover, if they had no pending restart and were synchronous.
    var possibleCandidates: [RestartMember] {
        directReplicas.filter { replica in
            replica.tags.isEligibleForPromotion && !replica.hasWatchdogFailed
                && (canConfirm(replica, for: leader) || !settings.isSynchronous)
                && !PromotionEligibility(cluster, settings).isMissingFromFailsafeKey(replica.name)
                && !lacksStandbyAfterSwitchover(to: replica)
                && !losses(ifPromoted: replica).contains(.virtualIP)
        }
    }

    /// The replica to switch over to now, if there is one. As in an election, the leader's site is preferred.
    var candidate: RestartMember? {
        func rank(_ replica: RestartMember) -> (Int, Int, Int) {
            (-losses(ifPromoted: replica).count, replica.site == leader.site ? 1 : 0, replica.tags.failoverPriority)
        }
        // The copy of a permanent slot can stay unusable indefinitely, so it only lowers the rank.
        return currentCandidates.filter {
            losses(ifPromoted: $0).allSatisfy { if case .permanentSlots = $0 { true } else { false } }
        }.max { rank($0) < rank($1) }
    }

    private func losses(ifPromoted replica: RestartMember) -> [HandoverLoss] {
        leader.capabilities.losses(handingOverTo: replica.capabilities)
    }

    private var currentCandidates: [RestartMember] {
        possibleCandidates.filter {
            !$0.hasPendingRestart && (!settings.isSynchronous || cluster.sync.hasStandby($0.name))
        }
    }

    /// Throws if only a missing failover slot prevents the switchover.
    func requireFailoverSlots() throws(RestartObstacle) {
        guard candidate == nil, let replica = currentCandidates.first else { return }
        for case .failoverSlots(let slots) in losses(ifPromoted: replica) {
            throw .failoverSlotsMissing(replica.name, slots)
        }
    }

    var absentMemberSlots: [String] { cluster.absentMemberSlots(reports: members.compactMap(\.etcdReport)) }
}
