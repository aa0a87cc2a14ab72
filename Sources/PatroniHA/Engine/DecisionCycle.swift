// The decision loop of one HA cycle. The rules are evaluated again after each query or action, until they end the
// cycle.

import PatroniClusterModel
import PatroniSupport

/// The rule tables in evaluation order. The first tables decide whether this member can act at all, the next ones
/// handle the state of PostgreSQL, and the last ones handle leadership.
package enum Rules {
    package static let tables: [RuleTable] = [
        UnsupervisedPromotionRules.table,
        SuspendedPrimaryRules.table,
        DuplicateMemberRules.table,
        FailsafeRules.table,
        DCSOutageRules.table,
        RestoredDCSRules.table,
        LeaderLockRenewal.table,
        RunningJobRules.table,
        FinishingBootstrapRules.table,
        EmptyDataDirectoryRules.table,
        MajorUpgradeRules.table,
        ClusterRestoreRules.table,
        SystemIdentifierCheck.table,
        UnverifiedLeaderLockRules.table,
        MissingDCSKeyRules.table,
        SwitchingOver.table,
        IsolatedLeaderRules.table,
        DisruptedPodRules.table,
        UnreadablePlanRules.table,
        SealedFailover.table,
        StartingServerRules.table,
        StoppedServerRules.table,
        UnresponsiveServerRules.table,
        PausedReplayRules.table,
        LeaderRace.table,
        LockHolderRules.table,
        StandbyLeaderRules.table,
        FollowerRules.table,
    ]

    /// Returns the verdict of the first matching rule among the tables that apply.
    package static func firstMatchingVerdict(for situation: Situation, in tables: [RuleTable] = tables) -> RuleVerdict?
    {
        for index in tables.indices {
            if let verdict = tables[index].firstMatchingVerdict(for: situation) { return verdict }
        }
        return nil
    }
}

/// The result of a query or action, which the agent passes back to the HA cycle.
package enum CycleStepResult: Sendable, Hashable, Codable {
    case peerStatuses([PeerStatus])
    /// The members that can still reach the leader.
    case membersReachingLeader([MemberName])
    case upstreamSettingsChecked(RecoverySettingsStatus)
    case ownPrimaryLiveness(PrimaryLiveness)
    case isFormerLeaderServerRunning(Bool)
    /// See ``CycleFacts/storageOfPeers``.
    case storageOfPeers([MemberName: Bool])
    /// The members' responses in failsafe mode, and the resulting lease.
    case failsafeResponses(FailsafeResponses, Lease)
    /// The outcome of renewing or acquiring the leader lock, and the resulting lease.
    case leaderLockOutcome(Action, LeaderLockOutcome, Lease)
    case dcsWriteOutcome(Action, WriteOutcome)
    case actionPerformed(Action)
    /// The outcome of a cancelled job, which might have succeeded before the cancellation.
    case cancelledJobEnded(Action, JobOutcome)

    private enum CodingKeys: String, CodingKey {
        case peerStatuses = "peers", membersReachingLeader = "hearing", upstreamSettingsChecked = "upstream",
            ownPrimaryLiveness = "liveness", failsafeResponses = "failsafe", leaderLockOutcome = "leaderKey",
            dcsWriteOutcome = "written",
            actionPerformed = "done", cancelledJobEnded = "ended", isFormerLeaderServerRunning, storageOfPeers
    }
}

/// The state of one HA cycle. It is a value type, so a copy produces the same decisions.
package struct DecisionCycle: Sendable, Hashable {
    package private(set) var observation: Observation
    package private(set) var ruleState: RuleState
    package private(set) var facts = CycleFacts()
    private var stepCount = 0

    /// The maximum number of decisions in one HA cycle. A normal cycle stays below this limit. The limit stops a faulty
    /// rule that repeats the same action forever.
    package static let maximumSteps = 40

    package init(_ observation: Observation, _ ruleState: RuleState) {
        self.observation = observation
        self.observation.dcs = observation.failsafe.insertingPromiseRecipientAsLeader(
            into: observation.dcs, me: observation.me, at: observation.now)
        self.ruleState = ruleState
        self.ruleState.update(with: self.observation)
    }

    /// Returns the next decision.
    package mutating func nextVerdict() -> RuleVerdict { nextVerdict(using: Rules.tables) }

    /// Returns the next decision from the given rule tables instead of the standard ones. Tests and simulations use
    /// this to remove rules.
    package mutating func nextVerdict(using tables: [RuleTable]) -> RuleVerdict {
        stepCount += 1
        if stepCount > Self.maximumSteps {
            return RuleVerdict(decision: .endCycle(.cycleStepLimitExceeded), ruleName: "turn/too-many-steps")
        }
        let verdict =
            Rules.firstMatchingVerdict(for: Situation(observation, ruleState, facts), in: tables)
            ?? RuleVerdict(decision: .endCycle(.followingNobody), ruleName: "turn/nothing-applies")
        if verdict.decision == .endCycle(.initializedCluster, again: .zero) { ruleState.endBootstrap() }
        if case .endCycle(let reason, _) = verdict.decision, reason.isYielding {
            ruleState.yieldingSince = ruleState.yieldingSince ?? observation.now
        }
        return verdict
    }

    /// Records the result of a query or action and advances the cycle's clock to `now`. The rules thus see how much of
    /// the lease remains after the step.
    package mutating func record(_ result: CycleStepResult, at now: Moment? = nil) {
        if let now { observation.now = max(now, observation.now) }
        switch result {
        case .peerStatuses(let peers): facts.peers = peers
        case .membersReachingLeader(let names): facts.membersReachingLeader = names
        case .upstreamSettingsChecked(let state): facts.upstream = state
        case .ownPrimaryLiveness(let liveness): facts.ownPrimaryLiveness = liveness
        case .storageOfPeers(let results): facts.storageOfPeers = results
        case .isFormerLeaderServerRunning(let isRunning):
            facts.isFormerLeaderServerRunning = isRunning
            ruleState.formerLeaderUnreachableSince =
                isRunning ? nil : ruleState.formerLeaderUnreachableSince ?? observation.now
        case .failsafeResponses(let responses, let lease):
            facts.failsafeResponses = responses
            observation.lease = lease
        case .leaderLockOutcome(let action, let outcome, let lease):
            facts.performedActions.append(action)
            observation.lease = lease
            if action == .renewLeaderLock { facts.lockRenewal = outcome } else { facts.lockAcquisition = outcome }
        case .dcsWriteOutcome(let action, let outcome):
            facts.performedActions.append(action)
            if case .requestSwitchover = action { ruleState.recordSwitchoverRequest(at: observation.now) }
            if action == .createInitializeKey { facts.initializeKeyCreation = outcome }
            // Treat the lease as expired once a release of the leader lock was attempted, even if the release failed.
            if action == .releaseLeaderLock { observation.lease = .none }
        case .actionPerformed(let action):
            facts.performedActions.append(action)
            switch action {
            case .announceRole(let role), .setRoleAfterBootstrap(let role): ruleState.recordRole(role)
            default: break
            }
            if case .startJob(let job) = action {
                ruleState.recordJobStart(job, at: observation.now)
                observation.job = RunningJob(job: job, since: observation.now)
            }
            // Record the job's outcome as cancelled. Flight records from older versions use this case and do not
            // contain the actual outcome.
            if action == .cancelJob { recordJobEnd(.cancelled) }
        case .cancelledJobEnded(let action, let outcome):
            facts.performedActions.append(action)
            recordJobEnd(outcome)
        }
    }

    private mutating func recordJobEnd(_ outcome: JobOutcome) {
        guard let job = observation.job?.job else { return }
        ruleState.recordJobEnd(job, outcome, at: observation.now, settings: observation.settings)
        observation.job = nil
    }
}

/// Returns the first decision of a new HA cycle for an observation.
package func decide(_ observation: Observation, _ memory: inout RuleState) -> Decision {
    var cycle = DecisionCycle(observation, memory)
    let verdict = cycle.nextVerdict()
    memory = cycle.ruleState
    return verdict.decision
}
