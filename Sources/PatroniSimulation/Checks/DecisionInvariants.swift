// The invariants that every decision of the rules must satisfy.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

enum DecisionInvariants {
    static func check(
        _ world: SimulationWorld, _ agentProcess: SimulatedAgentProcess, _ verdict: RuleVerdict, _ cycle: DecisionCycle
    ) {
        if case .act(.takeOverInSealedFailover, _) = verdict.decision {
            checkBoundedLoss(world, agentProcess, cycle.observation)
        }
        if case .act(_, let reason) = verdict.decision,
            [.stoppedToFailOver, .stoppedUnresponsivePrimary].contains(reason)
        {
            checkSuccessorTimeline(world, agentProcess, cycle.observation)
        }
        checkMaintenanceMode(world, verdict, cycle)
        world.invariantChecker.outageCheck.recordObservation(cycle.observation, of: agentProcess, world)
        world.invariantChecker.switchoverCheck.recordDecision(verdict.decision, of: agentProcess, world)
    }

    /// Invariant 18: a leader does not step down for a failover if every other member is on an older timeline.
    private static func checkSuccessorTimeline(
        _ world: SimulationWorld, _ agentProcess: SimulatedAgentProcess, _ seen: Observation
    ) {
        guard case .cluster(let cluster) = seen.dcs, let recorded = cluster.timeline, cluster.failover == nil,
            !seen.settings.isStandbyCluster
        else { return }
        let timelines = world.members.filter { $0.index != agentProcess.memberIndex }
            .compactMap { world.postgresServers[ServerID($0.index)].files?.wal.timeline }
        guard let newest = timelines.max(), newest < recorded else { return }
        world.recordViolation(
            .failoverHasCandidate, "\(seen.me) steps down, but no other member has reached timeline \(recorded)")
    }

    /// Invariant 10: if an asynchronous replica takes over before the leader lock expires, its lag is within
    /// `maximum_lag_on_failover`, as in a normal election.
    private static func checkBoundedLoss(
        _ world: SimulationWorld, _ agentProcess: SimulatedAgentProcess, _ seen: Observation
    ) {
        guard !seen.settings.isSynchronous, seen.settings.allowsAsyncSealedFailover,
            case .cluster(let cluster) = seen.dcs,
            let reported = cluster.status.leaderLSN,
            let wal = world.postgresServers[ServerID(agentProcess.memberIndex)].files?.wal,
            wal.end.lag(behind: reported) > seen.settings.maximumLagOnFailover
        else { return }
        world.recordViolation(
            .boundedDataLoss, "\(seen.me) takes over at LSN \(wal.end), but the leader had reported \(reported)")
    }

    /// Invariant 5: in maintenance mode, no promotion, demotion or start happens without an operator's request.
    private static func checkMaintenanceMode(_ world: SimulationWorld, _ verdict: RuleVerdict, _ cycle: DecisionCycle) {
        guard cycle.observation.settings.isPaused, case .act(.startJob(let job), _) = verdict.decision else { return }
        let request: FailoverRequest? =
            if case .cluster(let cluster) = cycle.observation.dcs { cluster.failover } else { nil }
        let isAllowed =
            switch job {
            case .promote: request?.candidate == cycle.observation.me
            case .prepareHandover, .demote(.graceful): true
            // These demotions are allowed because neither affects a primary that serves clients. The first cancels a
            // pending promotion without the leader lock, and the second stops a suspended server.
            case .demote(.withoutDCS):
                cycle.observation.hasPendingPromotionRequest == true && !cycle.observation.server.isPrimary
            case .demote(.immediate), .demote(.immediateWithoutLock): cycle.observation.postgresSuspendedSince != nil
            // These jobs are part of an operator's request. A switchover ends with the old primary as a replica,
            // rewound if necessary (HA-032). A reinitialization ends with a running server, and demote-cluster with a
            // standby leader.
            case .start(.primary): cycle.ruleState.isSwitchoverCancelled == true
            case .start(.standbyLeader):
                (cycle.ruleState.role == .demoted || cycle.ruleState.cloneJobAwaitingFirstStart != nil)
                    && !cycle.facts.performedActions.contains(.releaseLeaderLock)
            case .start(.standby): cycle.ruleState.role == .demoted || cycle.ruleState.cloneJobAwaitingFirstStart != nil
            case .activateRestoredData: cycle.observation.server == .stopped
            case .rewind: cycle.ruleState.role == .demoted
            case .follow(_, restart: false), .checkDivergence: true
            default: false
            }
        if !isAllowed {
            world.recordViolation(
                .maintenanceModeRespected,
                "\(cycle.observation.me) starts \"\(job.name)\" in maintenance mode [\(verdict.ruleName)]")
        }
    }
}
