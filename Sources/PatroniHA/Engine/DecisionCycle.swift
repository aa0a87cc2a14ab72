// One HA cycle: observe, then repeatedly decide, query or act, and record the result, until the rules report that
// nothing is left to do.

import PatroniClusterModel
import PatroniSupport

/// The rule tables in evaluation order. The first tables decide whether this member can act at all, the next ones
/// handle the state of PostgreSQL, and the last ones handle leadership.
package enum Rules {
    package static let tables: [RuleTable] = [
        InheritedPromotion.table,
        Suspension.table,
        DuplicateMember.table,
        Failsafe.table,
        DCSOutage.table,
        RestoredDCS.table,
        LeaderLockRenewal.table,
        JobInProgress.table,
        FinishingBootstrap.table,
        EmptyDataDirectory.table,
        Upgrading.table,
        SystemIdentifierCheck.table,
        UnverifiedLock.table,
        LeaderRepairs.table,
        SwitchingOver.table,
        IsolatedLeader.table,
        SealedFailover.table,
        StartingUp.table,
        StoppedServer.table,
        UnresponsiveServer.table,
        PausedReplay.table,
        LeaderRace.table,
        HoldingTheLock.table,
        StandbyLeader.table,
        Following.table,
    ]

    /// Returns the verdict of the first matching rule among the tables that apply.
    package static func verdict(_ situation: Situation, _ tables: [RuleTable] = tables) -> RuleVerdict? {
        for index in tables.indices {
            if let verdict = tables[index].verdict(situation) { return verdict }
        }
        return nil
    }
}

/// The result of a query or action, which the agent passes back to the HA cycle.
package enum StepResult: Sendable, Hashable, Codable {
    case peers([PeerStatus])
    /// The members that can still reach the leader.
    case membersReachingLeader([MemberName])
    case upstream(UpstreamState)
    case liveness(Liveness)
    /// The members' responses in failsafe mode, and the resulting lease.
    case failsafe(FailsafeResponses, Lease)
    /// The outcome of renewing or acquiring the leader lock, and the resulting lease.
    case leaderLock(Action, LeaderLockOutcome, Lease)
    case written(Action, WriteOutcome)
    case done(Action)
    /// The outcome of a cancelled job, which might have succeeded before the cancellation.
    case ended(Action, JobOutcome)

    private enum CodingKeys: String, CodingKey {
        case peers, membersReachingLeader = "hearing", upstream, liveness, failsafe, leaderLock = "leaderKey", written,
            done, ended
    }
}

/// The state of one HA cycle. It is a value type, so a copy produces the same decisions.
package struct DecisionCycle: Sendable, Hashable {
    package private(set) var observation: Observation
    package private(set) var ruleState: RuleState
    package private(set) var facts = CycleFacts()
    private var stepCount = 0

    /// The limit on decisions in one HA cycle, which is higher than any cycle needs. A cycle exceeds it only if a rule
    /// does not recognize the effect of its own action and keeps repeating it.
    package static let maximumSteps = 40

    package init(_ observation: Observation, _ ruleState: RuleState) {
        self.observation = observation
        self.observation.dcs = observation.failsafe.applied(
            to: observation.dcs, me: observation.me, at: observation.now)
        self.ruleState = ruleState
        self.ruleState.update(with: self.observation)
    }

    /// Returns the next decision.
    package mutating func next() -> RuleVerdict { next(Rules.tables) }

    /// Returns the next decision from the given rule tables instead of the standard ones. Tests and simulations use
    /// this to remove rules.
    package mutating func next(_ tables: [RuleTable]) -> RuleVerdict {
        stepCount += 1
        if stepCount > Self.maximumSteps {
            return RuleVerdict(decision: .settled(.tooManySteps), rule: "turn/too-many-steps")
        }
        let verdict =
            Rules.verdict(Situation(observation, ruleState, facts), tables)
            ?? RuleVerdict(decision: .settled(.followingNobody), rule: "turn/nothing-applies")
        if verdict.decision == .settled(.initializedCluster, again: .zero) { ruleState.endBootstrap() }
        return verdict
    }

    /// Records the result of a query or action. It also advances the cycle's clock to `now`, because the lease keeps
    /// running down during the step.
    package mutating func record(_ result: StepResult, at now: Moment? = nil) {
        if let now { observation.now = max(now, observation.now) }
        switch result {
        case .peers(let peers): facts.peers = peers
        case .membersReachingLeader(let names): facts.membersReachingLeader = names
        case .upstream(let state): facts.upstream = state
        case .liveness(let liveness): facts.liveness = liveness
        case .failsafe(let responses, let lease):
            facts.failsafeResponses = responses
            observation.lease = lease
        case .leaderLock(let action, let outcome, let lease):
            facts.performedActions.append(action)
            observation.lease = lease
            if action == .renewLeaderLock { facts.lockRenewal = outcome } else { facts.lockAcquisition = outcome }
        case .written(let action, let outcome):
            facts.performedActions.append(action)
            if action == .createInitializeKey { facts.initializeClaim = outcome }
            // The lease ends as soon as a release is attempted, regardless of the outcome.
            if action == .releaseLeaderLock { observation.lease = .none }
        case .done(let action):
            facts.performedActions.append(action)
            switch action {
            case .announceRole(let role), .assumeInitialRole(let role): ruleState.recordRole(role)
            default: break
            }
            if case .begin(let job) = action {
                ruleState.recordJobStart(job, at: observation.now)
                observation.job = RunningJob(job: job, since: observation.now)
            }
            // Assume that the job ended as cancelled, because flight records from older versions do not contain the
            // outcome of a cancelled job.
            if action == .cancelJob { recordJobEnd(.cancelled) }
        case .ended(let action, let outcome):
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
    let verdict = cycle.next()
    memory = cycle.ruleState
    return verdict.decision
}
