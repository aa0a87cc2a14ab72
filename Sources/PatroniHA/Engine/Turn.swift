// One HA cycle: observe, then repeatedly decide, query or act, and record the result, until the rules report that
// nothing is left to do.

import PatroniClusterModel
import PatroniSupport

/// The rule tables in evaluation order. The order is significant: first whether this member can act at all, then the
/// state of PostgreSQL, then leadership.
package enum Rules {
    package static let tables: [RuleTable] = [
        InheritedPromotion.table,
        Suspension.table,
        DuplicateMember.table,
        Failsafe.table,
        StoreSilent.table,
        RestoredDCS.table,
        KeepingTheLeaderKey.table,
        JobInProgress.table,
        FinishingBootstrap.table,
        EmptyDataDirectory.table,
        Upgrading.table,
        Identity.table,
        UnverifiedLock.table,
        LeaderRepairs.table,
        SwitchingOver.table,
        UnheardLeader.table,
        SealedFailover.table,
        StartingUp.table,
        Recovery.table,
        NotAnswering.table,
        PausedReplay.table,
        LeaderRace.table,
        HoldingTheLock.table,
        StandbyLeader.table,
        Following.table,
    ]

    /// Returns the verdict of the first matching rule among the tables that apply.
    package static func verdict(_ situation: Situation, _ tables: [RuleTable] = tables) -> Verdict? {
        for place in tables.indices {
            if let verdict = tables[place].verdict(situation) { return verdict }
        }
        return nil
    }
}

/// The result of a query or action, which the agent passes back to the HA cycle.
package enum Learned: Sendable, Hashable, Codable {
    case peers([PeerStatus])
    /// The members that can still reach the leader.
    case hearing([MemberName])
    case upstream(UpstreamState)
    case liveness(Liveness)
    /// The members' responses in failsafe mode, and the resulting lease.
    case failsafe(FailsafeAnswers, Lease)
    /// The outcome of renewing or acquiring the leader lock, and the resulting lease.
    case leaderKey(Action, LeaderKeyOutcome, Lease)
    case written(Action, WriteOutcome)
    case done(Action)
    /// The outcome of a cancelled job, which might have succeeded before the cancellation.
    case ended(Action, JobOutcome)

    private enum CodingKeys: String, CodingKey {
        case peers, hearing, upstream, liveness, failsafe, leaderKey, written, done, ended
    }
}

/// The state of one HA cycle. It is a value type, so a copy produces the same decisions.
package struct Turn: Sendable, Hashable {
    package private(set) var observation: Observation
    package private(set) var memory: Memory
    package private(set) var facts = Facts()
    private var steps = 0

    /// More steps than any HA cycle needs. Exceeding this means that a rule does not recognize the effect of its own
    /// action.
    package static let maximumSteps = 40

    package init(_ observation: Observation, _ memory: Memory) {
        self.observation = observation
        self.observation.store = observation.failsafe.applied(
            to: observation.store, me: observation.me, at: observation.now)
        self.memory = memory
        self.memory.look(at: self.observation)
    }

    /// Returns the next decision.
    package mutating func next() -> Verdict { next(Rules.tables) }

    /// Returns the next decision using other tables, for tests and simulations that remove rules.
    package mutating func next(_ tables: [RuleTable]) -> Verdict {
        steps += 1
        if steps > Self.maximumSteps { return Verdict(decision: .settled(.tooManySteps), rule: "turn/too-many-steps") }
        let verdict =
            Rules.verdict(Situation(observation, memory, facts), tables)
            ?? Verdict(decision: .settled(.followingNobody), rule: "turn/nothing-applies")
        if verdict.decision == .settled(.initializedCluster, again: .zero) { memory.bootstrapClosed() }
        return verdict
    }

    /// Records the result of a step and the current time, because the lease keeps running during the step.
    package mutating func learn(_ learned: Learned, at now: Moment? = nil) {
        if let now { observation.now = max(now, observation.now) }
        switch learned {
        case .peers(let peers): facts.peers = peers
        case .hearing(let names): facts.hearing = names
        case .upstream(let state): facts.upstream = state
        case .liveness(let liveness): facts.liveness = liveness
        case .failsafe(let answers, let lease):
            facts.failsafe = answers
            observation.lease = lease
        case .leaderKey(let action, let outcome, let lease):
            facts.performed.append(action)
            observation.lease = lease
            if action == .renewLeaderKey { facts.renewal = outcome } else { facts.acquisition = outcome }
        case .written(let action, let outcome):
            facts.performed.append(action)
            if action == .claimInitialize { facts.claim = outcome }
            // The lease ends as soon as a release is attempted, regardless of the outcome.
            if action == .releaseLeaderKey { observation.lease = .none }
        case .done(let action):
            facts.performed.append(action)
            switch action {
            case .announce(let role), .assume(let role): memory.announced(role)
            default: break
            }
            if case .begin(let job) = action {
                memory.began(job, at: observation.now)
                observation.job = JobUnderway(job: job, since: observation.now)
            }
            // Flight records from older versions do not contain the outcome.
            if action == .cancelJob { jobEnded(.cancelled) }
        case .ended(let action, let outcome):
            facts.performed.append(action)
            jobEnded(outcome)
        }
    }

    private mutating func jobEnded(_ outcome: JobOutcome) {
        guard let job = observation.job?.job else { return }
        memory.ended(job, outcome, at: observation.now, settings: observation.settings)
        observation.job = nil
    }
}

/// Returns the first decision of a new HA cycle for an observation.
package func decide(_ observation: Observation, _ memory: inout Memory) -> Decision {
    var turn = Turn(observation, memory)
    let verdict = turn.next()
    memory = turn.memory
    return verdict.decision
}
