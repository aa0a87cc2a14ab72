// One turn of the loop: observe → decide → (ask or act → learn)* → settled.

import PatroniClusterModel
import PatroniSupport

/// The tables in the order in which they are asked. The order is part of the meaning: first whether this member may act at
/// all, then the state of PostgreSQL, then the leader.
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

    /// The first rule that matches, in the first table that applies.
    package static func verdict(_ situation: Situation, _ tables: [RuleTable] = tables) -> Verdict? {
        for place in tables.indices {
            if let verdict = tables[place].verdict(situation) { return verdict }
        }
        return nil
    }
}

/// Something the shell found out or did, given back to the turn.
package enum Learned: Sendable, Hashable, Codable {
    case peers([PeerStatus])
    /// The members that still hear the leader.
    case hearing([MemberName])
    case upstream(UpstreamState)
    case liveness(Liveness)
    /// The members' answers in failsafe mode, with the lease that follows from them.
    case failsafe(FailsafeAnswers, Lease)
    /// Outcome of renewing or acquiring the leader key, with the lease that follows from it.
    case leaderKey(Action, LeaderKeyOutcome, Lease)
    case written(Action, WriteOutcome)
    case done(Action)
    /// A job was called off, and this is how it ended: it may have done what it was for.
    case ended(Action, JobOutcome)

    private enum CodingKeys: String, CodingKey {
        case peers, hearing, upstream, liveness, failsafe, leaderKey, written, done, ended
    }
}

/// The state of one turn. A value: copying it and asking again gives the same answer.
package struct Turn: Sendable, Hashable {
    package private(set) var observation: Observation
    package private(set) var memory: Memory
    package private(set) var facts = Facts()
    private var steps = 0

    /// More steps than any turn needs; a turn that takes more has met a rule that does not see its own effect.
    package static let maximumSteps = 40

    package init(_ observation: Observation, _ memory: Memory) {
        self.observation = observation
        self.observation.store = observation.failsafe.applied(
            to: observation.store, me: observation.me, at: observation.now)
        self.memory = memory
        self.memory.look(at: self.observation)
    }

    /// What to do now.
    package mutating func next() -> Verdict { next(Rules.tables) }

    /// The same with other tables, for tests and simulations that take rules away.
    package mutating func next(_ tables: [RuleTable]) -> Verdict {
        steps += 1
        if steps > Self.maximumSteps { return Verdict(decision: .settled(.tooManySteps), rule: "turn/too-many-steps") }
        let verdict =
            Rules.verdict(Situation(observation, memory, facts), tables)
            ?? Verdict(decision: .settled(.followingNobody), rule: "turn/nothing-applies")
        if verdict.decision == .settled(.initializedCluster, again: .zero) { memory.bootstrapClosed() }
        return verdict
    }

    /// Takes in the result, and the current time: the lease goes on running out while something is found out or done.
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
            // Once the key is being released, this member's lease is over, whatever the answer.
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
            // Flight records of older versions hold no outcome.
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

/// Decides from scratch: one observation, nothing found out yet.
package func decide(_ observation: Observation, _ memory: inout Memory) -> Decision {
    var turn = Turn(observation, memory)
    let verdict = turn.next()
    memory = turn.memory
    return verdict.decision
}
