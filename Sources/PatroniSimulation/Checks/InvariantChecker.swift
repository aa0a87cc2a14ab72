// The invariants that are checked after every step of a simulation run.

import PatroniClusterModel
import PatroniDCSCore
import PatroniHA
import PatroniPorts
import PatroniSupport

/// Checks the invariants against the true state of the whole cluster, which no member can observe.
struct InvariantChecker {
    private var checkedPromotionCount = 0
    /// The promotion that created the latest timeline in the cluster's timeline history.
    private var lastPromotionInTimelineHistory: ModelPromotionID?
    private var manualFailover: ManualFailover?
    private var systemIdentifier: SystemIdentifier?
    private var faultsEndedAt: Moment?
    private var convergedAt: Moment?

    /// When each member's agent last requested a promotion.
    private var promotionRequestTimes: [Int: Moment] = [:]
    private var unleasedPrimaryCheck: UnleasedPrimaryCheck
    private var frozenLeaderCheck = FrozenLeaderCheck()
    private var promisedPromotionCheck = PromisedPromotionCheck()
    var switchoverCheck = SwitchoverCheck()
    var operationCheck = OperationCheck()
    var outageCheck = OutageCheck()
    private var clusterPromotionCheck = ClusterPromotionCheck()
    /// The version that the `/sync` key had when the cluster was demoted to a standby cluster.
    private var syncVersionAtClusterDemotion: KeyVersion?
    private var lastSuccessorList = TakeoverList.noSuccessors

    /// An operator's manual failover. Unlike an automatic failover, it is allowed to lose commits that the candidate
    /// lacks.
    private struct ManualFailover {
        var candidateIndex: Int
        /// The deadline for the candidate's promotion. It is nil while the failover request is still in the DCS.
        var promotionDeadline: Moment?
    }

    init(members: Int) { unleasedPrimaryCheck = UnleasedPrimaryCheck(members: members) }

    // MARK: Checks after every step

    mutating func checkAfterStep(_ world: SimulationWorld) {
        checkSingleWriter(world)
        checkPromotions(world)
        outageCheck.checkAfterStep(world)
        promisedPromotionCheck.checkAfterStep(world)
        ConfirmationCheck.run(world)
        if let leader = frozenLeaderCheck.leaderOverdueToStepDown(world) {
            world.recordViolation(
                .frozenLeaderStepsDown, "\(leader) keeps the leader lock although its PostgreSQL is unresponsive")
        }
        if let problem = clusterPromotionCheck.check(world) {
            world.recordViolation(.standbyLeaderGetsPromoted, problem)
        }
    }

    /// Invariant 1: at most one server accepts writes.
    private mutating func checkSingleWriter(_ world: SimulationWorld) {
        let exposed = unleasedPrimaryCheck.membersOverdueToStopPrimary(world)
        var leaseHolders = 0
        var writers = 0
        var isSpared = false
        for index in world.members.indices where world.postgresServers.acceptsWrites(on: ServerID(index)) {
            let member = world.members[index]
            // A frozen server accepts no writes. It is checked again as soon as it resumes.
            if world.postgresServers[ServerID(index)].isFrozen { continue }
            let isUnsupervised = isUnsupervisedPrimary(member, world)
            if !member.isKillPending, !isUnsupervised { writers += 1 }
            if member.isFencingDisabledForMaintenance { isSpared = true }
            // Count the member as a lease holder only if its lease lasts at least another 2% of `ttl`. Agents stop
            // writes shortly before expiry to allow for up to 1% clock drift.
            if !isUnsupervised, let agentProcess = member.agentProcess,
                agentProcess.lease.isValid(
                    at: member.clock.localTime(atGlobal: world.now) + agentProcess.dcsTimings.ttl / 50)
            {
                leaseHolders += 1
            }
        }
        guard writers > 1 else { return }
        if let idle = exposed.first {
            world.recordViolation(
                .oneWriter, "\(world.members[idle].name) keeps accepting writes while another primary is running")
        }
        if leaseHolders > 1 {
            world.recordViolation(
                .oneWriter, "\(leaseHolders) members accept writes and have a valid lease")
        } else if world.plan.hasFencer, !isSpared, !isAnyMemberPaused(world) {
            let names = world.members.filter { world.postgresServers.acceptsWrites(on: ServerID($0.index)) }.map(
                \.name.text)
            world.recordViolation(.oneWriter, "\(names) accept writes at the same time, despite the fencer")
        }
    }

    /// Returns whether the member is a synchronous primary whose agent is not working. Such a primary is allowed to
    /// accept writes until its lease expires.
    ///
    /// Replicas do not start a sealed failover when only the leader's agent has failed. If the leader is also isolated
    /// within the same two seconds, they cannot distinguish that from a failed host. The old primary cannot acknowledge
    /// its writes, because its commits wait for synchronous standbys regardless of later decisions in the cluster. A
    /// restarted agent stops the old primary, but needs a short time to do so.
    private func isUnsupervisedPrimary(_ member: SimulatedMember, _ world: SimulationWorld) -> Bool {
        let isAgentThere =
            member.agentProcess.map { agentProcess in
                !agentProcess.isFrozen && agentProcess.firstDecisionTime.map { world.now > $0 + .seconds(2) } ?? false
            } ?? false
        guard !isAgentThere, world.postgresServers.commitsWaitForStandbys(on: ServerID(member.index)) else {
            return false
        }
        // Without a fencer, nothing stops the primary even after its lease has expired.
        return !world.plan.hasFencer || member.fencerDeadline.map { world.now < $0 } ?? false
    }

    /// Returns whether any member is in maintenance mode. Members notice the end of maintenance mode at different
    /// times.
    private func isAnyMemberPaused(_ world: SimulationWorld) -> Bool {
        world.dcs.cluster.configuration?.values["pause"] == true
            || world.members.contains { $0.agentProcess?.isInMaintenanceMode ?? $0.wasInMaintenanceMode }
    }

    /// Invariants 2 and 3: no acknowledged commit is lost, and the timeline history does not fork.
    private mutating func checkPromotions(_ world: SimulationWorld) {
        while checkedPromotionCount < world.postgresServers.promotions.count {
            let promotion = world.postgresServers.promotions[checkedPromotionCount]
            checkedPromotionCount += 1
            guard promotion.server.index < world.members.count else { continue }
            world.statistics.promotions += 1
            checkPromotion(promotion, world)
        }
        if let mixing = world.postgresServers.mixedWALEvents.first {
            let (standby, upstream) = (
                world.postgresServers[mixing.standby].name, world.postgresServers[mixing.upstream].name
            )
            world.recordViolation(
                .noMixedWAL, "\(standby) accepts diverged WAL from \(upstream) as the continuation of its own")
        }
    }

    private mutating func checkPromotion(_ promotion: ModelPromotion, _ world: SimulationWorld) {
        let name = world.members[promotion.server.index].name
        world.trace.log(
            world.now, .member(promotion.server.index),
            "is a primary on timeline \(promotion.timeline) from \(promotion.position) on")
        // Skip this promotion if another member was promoted between its request and its completion. That happens when
        // a server freezes after the request. Invariant 1 checks that the late primary is stopped.
        let ordered = promotionRequestTimes.removeValue(forKey: promotion.server.index)
        let isOvertaken = world.postgresServers.promotions.contains { other in
            guard let ordered, other.server != promotion.server else { return false }
            return other.at > ordered && other.at < promotion.at && other.server.index < world.members.count
        }
        if isOvertaken { return }
        let isManual = isCandidateOfManualFailover(promotion.server.index, at: world.now)
        if isManual {
            world.postgresServers.abandonCommitsMissing(on: promotion.server)
            // Forget the recorded promotion if the new primary's WAL does not contain it. With a manual failover the
            // operator chooses which timeline history is valid, even if the new primary fails before it records its
            // timeline.
            if let lastPromotionInTimelineHistory,
                world.postgresServers[promotion.server].files?.wal.contains(lastPromotionInTimelineHistory) == false
            {
                self.lastPromotionInTimelineHistory = nil
            }
        } else if !promotion.lostCommits.isEmpty {
            world.recordViolation(
                .noLostCommits, "\(name) is the leader but lacks acknowledged commits: \(promotion.lostCommits)")
        }
        if let recorded = lastPromotionInTimelineHistory, !isManual,
            world.postgresServers[promotion.server].files?.wal.contains(recorded) == false,
            // With synchronous replication, the former leader can replace a successor that has acknowledged nothing.
            world.dcs.cluster.sync.leader != name
                || !world.postgresServers.hasAcknowledgedCommits(of: recorded, on: promotion.server)
        {
            world.recordViolation(
                .noTimelineForks, "\(name) is the leader but its WAL does not contain the recorded history")
        }
    }

    // MARK: DCS changes

    /// When the current leader acquired the leader lock.
    var leaderSince: Moment? { clusterPromotionCheck.leaderSince }

    mutating func dcsChanged(_ world: SimulationWorld, _ event: KeyEvent) {
        switch event.key {
        case ClusterKey.sync: syncChanged(world, world.dcs.cluster.sync)
        case ClusterKey.successors: successorsChanged(world, world.dcs.cluster)
        case ClusterKey.configuration:
            synchronousModeChanged(world, world.dcs.cluster)
            clusterPromotionCheck.configurationChanged(world)
        case ClusterKey.leader:
            clusterPromotionCheck.leaderChanged(world, world.dcs.cluster.leader?.name)
            if let leader = world.dcs.cluster.leaderName, let problem = switchoverCheck.leaderChanged(to: leader, world)
            {
                world.recordViolation(.switchoverLosesNoCommit, problem)
            }
            if let clone = world.members.last, clone.isReservedForClone, !world.plan.keepsClonedHostRunning,
                clone.name != world.dcs.cluster.leaderName
            {
                world.schedule(after: .zero) { world.powerOffClone() }
            }
        case ClusterKey.history: historyChanged(world, world.dcs.cluster)
        case ClusterKey.initialize: initializeChanged(world, world.dcs.cluster.initialize)
        case ClusterKey.failover: failoverRequestChanged(world, world.dcs.cluster.failover)
        case ClusterKey.operation: operationCheck.claimChanged(world.dcs.cluster.claim, world)
        case ClusterKey.upgrade:
            systemIdentifier =
                operationCheck.planChanged(world.dcs.cluster.upgrade, world)?.systemIdentifier ?? systemIdentifier
        // A restore discards commits and timelines on purpose.
        case ClusterKey.restore where operationCheck.planChanged(world.dcs.cluster.restore, world) != nil:
            world.postgresServers.withdrawDurabilityGuarantees()
            lastPromotionInTimelineHistory = nil
        default: break
        }
    }

    /// Forgets the last observed successor list. The list in a restored DCS belongs to an earlier leader, and the
    /// current leader will replace it.
    mutating func dcsWasRestored() { lastSuccessorList = .noSuccessors }

    /// Validates the new `/sync` key and updates the durability guarantee. Acknowledged commits are guaranteed to
    /// survive as long as `/sync` names a leader.
    private func syncChanged(_ world: SimulationWorld, _ sync: SyncState) {
        world.postgresServers.advance(to: world.now)
        // Once `/sync` names the manual failover candidate as leader, only members with the candidate's data can become
        // the leader. Commits that the candidate lacks are no longer guaranteed, even if the failover does not succeed.
        if let manual = manualFailover, manual.promotionDeadline.map({ world.now < $0 }) ?? true,
            sync.leader == world.members[manual.candidateIndex].name
        {
            world.postgresServers.abandonCommitsMissing(on: ServerID(manual.candidateIndex))
        }
        updateDurabilityGuarantee(world, sync, world.dcs.cluster.configuration)
        // The guarantee of `remote_only` begins with the first synchronous standby, and never ends.
        if world.plan.guaranteesSecondSite, !sync.standbys.isEmpty {
            world.postgresServers.sitesUnderGuarantee = world.plan.members.map(\.site)
        }
        if let leader = sync.leader, sync.hasStandby(leader) {
            world.recordViolation(.consistentDCSKeys, "the /sync key lists \(leader) as leader and as standby")
        }
        if Set(sync.standbys).count != sync.standbys.count {
            world.recordViolation(.consistentDCSKeys, "the /sync key lists a standby twice")
        }
        if sync.quorum < 0 || sync.quorum > sync.standbys.count {
            world.recordViolation(
                .consistentDCSKeys, "the /sync key requires \(sync.quorum) of \(sync.standbys.count) standbys")
        }
    }

    /// Checks that no other member overwrites the successor list (the replicas that are allowed to take over early)
    /// while the leader holds the lock. A leader that finds another member as the owner of the list assumes a takeover
    /// and steps down.
    private mutating func successorsChanged(_ world: SimulationWorld, _ cluster: Cluster) {
        defer { lastSuccessorList = cluster.successors }
        guard let leader = cluster.leader, lastSuccessorList.isLed(by: leader.name),
            let writer = cluster.successors.leader,
            writer != leader.name, lastSuccessorList.version?.number ?? 0 >= leader.version?.number ?? .max
        else { return }
        world.recordViolation(
            .consistentDCSKeys, "\(writer) replaces the successors of \(leader.name), which holds the leader lock")
    }

    /// Updates the durability guarantee after a configuration change. Disabling synchronous replication ends the
    /// guarantee, even while the `/sync` key still exists.
    private mutating func synchronousModeChanged(_ world: SimulationWorld, _ cluster: Cluster) {
        world.postgresServers.advance(to: world.now)
        if world.standbyCluster != nil { syncVersionAtClusterDemotion = cluster.sync.version }
        updateDurabilityGuarantee(world, cluster.sync, cluster.configuration)
    }

    private func updateDurabilityGuarantee(
        _ world: SimulationWorld, _ sync: SyncState, _ configuration: StoredConfiguration?
    ) {
        let mode = configuration?.values["synchronous_mode"]
        // A standby cluster acknowledges no commits, and the other site's data is authoritative.
        let isOn = mode != nil && mode != false && mode != .null && world.standbyCluster == nil
        // Commits are not guaranteed to survive until `/sync` has been rewritten after `demote-cluster`. A former
        // primary that could not be stopped keeps writing, so the guarantee applies only to the next primary.
        let isOutdated = sync.version != nil && sync.version == syncVersionAtClusterDemotion
        world.postgresServers.guaranteesDurability = !sync.isEmpty && isOn && !isOutdated
        if !world.postgresServers.guaranteesDurability { world.postgresServers.withdrawDurabilityGuarantees() }
        if !isOutdated, let leader = sync.leader, let server = world.postgresServers.server(named: leader) {
            world.postgresServers.markAsSynchronousLeader(server)
        }
    }

    private mutating func historyChanged(_ world: SimulationWorld, _ cluster: Cluster) {
        guard let history = cluster.history else { return }
        let timelines = history.rows.map(\.timeline)
        if timelines != timelines.sorted() || Set(timelines).count != timelines.count {
            world.recordViolation(.consistentDCSKeys, "the timeline history is out of order: \(history.json.text())")
        }
        guard let leader = cluster.leader?.name, let server = world.postgresServers.server(named: leader) else {
            return
        }
        // A drill ends when a standby leader that has only the source's WAL resets the history.
        if history.rows.isEmpty, world.standbyCluster != nil, let wal = world.postgresServers[server].files?.wal,
            !world.postgresServers.promotions.contains(where: {
                $0.server.index < world.members.count && wal.contains($0.promotionID)
            })
        {
            lastPromotionInTimelineHistory = nil
        }
        if let made = world.postgresServers.promotions.last(where: {
            $0.server == server && $0.timeline == history.current
        }) {
            lastPromotionInTimelineHistory = made.promotionID
        }
    }

    private mutating func initializeChanged(_ world: SimulationWorld, _ key: InitializeKey) {
        guard let found = key.systemIdentifier else { return }
        if let systemIdentifier, systemIdentifier != found {
            world.recordViolation(
                .consistentDCSKeys, "the cluster's system identifier has changed from \(systemIdentifier) to \(found)")
        }
        systemIdentifier = found
    }

    var isManualFailoverPending: Bool { manualFailover != nil && manualFailover?.promotionDeadline == nil }
    mutating func recordManualFailover(to member: Int) { manualFailover = ManualFailover(candidateIndex: member) }

    private func isCandidateOfManualFailover(_ member: Int, at now: Moment) -> Bool {
        manualFailover?.candidateIndex == member && manualFailover?.promotionDeadline.map { now < $0 } ?? true
    }

    private mutating func failoverRequestChanged(_ world: SimulationWorld, _ request: FailoverRequest?) {
        switchoverCheck.failoverRequestChanged(request)
        guard let manual = manualFailover, manual.promotionDeadline == nil else { return }
        let isPending =
            request?.isSwitchover == false && request?.candidate == world.members[manual.candidateIndex].name
        if !isPending { manualFailover?.promotionDeadline = world.now + .seconds(300) }
    }

    // MARK: Requests to PostgreSQL

    mutating func recordPromotionRequest(_ world: SimulationWorld, _ agentProcess: SimulatedAgentProcess) {
        if world.isCloneReplacingOriginal(agentProcess.memberIndex) {
            return world.schedule(after: .zero) { world.powerOffClone() }
        }
        promotionRequestTimes[agentProcess.memberIndex] = world.now
        checkNewPrimary(ServerID(agentProcess.memberIndex), world)
    }

    /// Checks a server that is about to be promoted or started as a primary.
    func checkNewPrimary(_ server: ServerID, _ world: SimulationWorld) {
        operationCheck.checkNewPrimary(server, world)
        if !isCandidateOfManualFailover(server.index, at: world.now) { outageCheck.checkNewPrimary(server, world) }
    }

    /// Part of invariant 1: an agent must not resume a suspended primary without a valid lease. The primary was
    /// suspended because another member might have become the leader.
    func checkLeaseBeforeResumingPrimary(_ world: SimulationWorld, _ agentProcess: SimulatedAgentProcess) {
        let member = world.members[agentProcess.memberIndex]
        guard world.postgresServers.acceptsWrites(on: ServerID(agentProcess.memberIndex)),
            !agentProcess.isInMaintenanceMode,
            !agentProcess.lease.isValid(at: member.clock.localTime(atGlobal: world.now))
        else { return }
        world.recordViolation(.oneWriter, "\(member.name) resumes its primary without holding the leader lock")
    }

    // MARK: Recovery after the faults

    mutating func beginConvergenceChecks(_ world: SimulationWorld) {
        faultsEndedAt = world.now
        scheduleConvergenceCheck(world)
    }

    private func scheduleConvergenceCheck(_ world: SimulationWorld) {
        world.schedule(after: .seconds(5)) {
            world.invariantChecker.checkConvergence(world)
            world.invariantChecker.scheduleConvergenceCheck(world)
        }
    }

    private mutating func checkConvergence(_ world: SimulationWorld) {
        let problem = ClusterHealth.problem(in: world) ?? OperationCheck.unfinishedOperation(in: world)
        if problem == nil {
            if convergedAt == nil, let faultsEndedAt {
                convergedAt = world.now
                world.statistics.longestRecovery = max(world.statistics.longestRecovery, world.now - faultsEndedAt)
            }
            if let convergedAt, let enough = world.plan.healthyTimeBeforeEarlyExit, world.now - convergedAt >= enough {
                world.canEndEarly = true
            }
        } else {
            convergedAt = nil
        }
    }

    /// Invariants 17 and 4: at the end, all operations have ended and the cluster is healthy.
    func checkFinalState(_ world: SimulationWorld) {
        guard convergedAt == nil else { return }
        if let rest = OperationCheck.unfinishedOperation(in: world) { world.recordViolation(.operationsEnd, rest) }
        if let problem = ClusterHealth.problem(in: world) { world.recordViolation(.clusterRecovers, problem) }
    }
}
