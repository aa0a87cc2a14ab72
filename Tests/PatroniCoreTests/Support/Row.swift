// One situation and what must come of it: a row of a rule's table test, driven through a whole turn.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSupport

/// What the world answers when the rules ask or act.
struct World: Sendable, Hashable {
    var peers: [PeerStatus] = [.silent("alpha"), .standby("beta"), .standby("gamma")]
    var hearing: [MemberName] = []
    var liveness = PrimaryLiveness.noSignOfLife
    var isFormerLeaderServerRunning = false
    var storage: [MemberName: Bool] = ["beta": true, "gamma": true]
    var upstream: RecoverySettingsStatus = .upToDate
    var failsafe: [FailsafeReply] = [.accepted("beta"), .accepted("gamma")]
    /// How long each question and each deed takes.
    var takes: Duration = .zero
    var renewal: LeaderLockOutcome = .held
    var acquisition: LeaderLockOutcome = .held
    var claim: WriteOutcome = .written(nil)

    func answer(_ decision: Decision, for now: Observation) -> CycleStepResult? {
        let fresh = Lease.held(until: now.now + now.settings.ttl)
        func lease(_ outcome: LeaderLockOutcome) -> Lease {
            switch outcome {
            case .held: fresh
            case .lostTo: .none
            case .unknown: now.lease
            }
        }
        switch decision {
        case .fetch(.ownPrimaryLiveness): return .ownPrimaryLiveness(liveness)
        case .fetch(.storageOfPeers): return .storageOfPeers(storage)
        case .fetch(.serverOfFormerLeader): return .isFormerLeaderServerRunning(isFormerLeaderServerRunning)
        case .fetch(.leaderReachability): return .membersReachingLeader(hearing)
        case .act(.takeOverInSealedFailover, _):
            return .leaderLockOutcome(.takeOverInSealedFailover, acquisition, lease(acquisition))
        case .act(.reclaimLockAfterDCSRestore, _):
            return .leaderLockOutcome(.reclaimLockAfterDCSRestore, acquisition, lease(acquisition))
        case .fetch(.statusOfPeers): return .peerStatuses(peers.filter { $0.name != now.me })
        case .fetch(.upstreamSettingsCheck): return .upstreamSettingsChecked(upstream)
        case .fetch(.failsafeConsent):
            let answers = FailsafeResponses(failsafe)
            return .failsafeResponses(
                answers,
                answers.extendedLease(
                    now.lease, sentAt: now.now, receivedAt: now.now + takes, now.settings))
        case .act(.renewLeaderLock, _): return .leaderLockOutcome(.renewLeaderLock, renewal, lease(renewal))
        case .act(.acquireLeaderLock, _): return .leaderLockOutcome(.acquireLeaderLock, acquisition, lease(acquisition))
        case .act(.createInitializeKey, _): return .dcsWriteOutcome(.createInitializeKey, claim)
        case .act(let action, _):
            switch action {
            case .recordTimelineHistory, .announceRole, .setRoleAfterBootstrap, .startJob, .cancelJob,
                .sealAgainstLeader:
                return .actionPerformed(action)
            default: return .dcsWriteOutcome(action, .written(nil))
            }
        case .endCycle, .exitAgent, .exitLeavingPostgresUntouched: return nil
        }
    }
}

/// How a turn ends, as far as an operator would notice.
enum Then: Sendable, Hashable {
    case begins(Job)
    case settles(Reason)
    case halts(Reason)
}

/// Everything that happened in one turn.
struct Transcript: Sendable {
    var path: [String] = []
    var decisions: [Decision] = []
    var turn: DecisionCycle

    /// Actions in order, without renewing the key, which every leader does, and without jobs.
    var deeds: [Action] {
        decisions.compactMap { decision in
            guard case .act(let action, _) = decision, action != .renewLeaderLock else { return nil }
            if case .startJob = action { return nil }
            return action
        }
    }

    var jobs: [Job] {
        decisions.compactMap { if case .act(.startJob(let job), _) = $0 { job } else { nil } }
    }

    var end: Then? {
        if let job = jobs.first { return .begins(job) }
        switch decisions.last {
        case .endCycle(let reason, _)?: return .settles(reason)
        case .exitAgent(let reason)?, .exitLeavingPostgresUntouched(let reason)?: return .halts(reason)
        default: return nil
        }
    }

    var again: Duration? { if case .endCycle(_, let again)? = decisions.last { again } else { nil } }

    /// Drives a turn until it settles.
    static func of(
        _ now: Observation, _ memory: RuleState = RuleState(), _ world: World = World(),
        tables: [RuleTable] = Rules.tables
    ) -> Transcript {
        var transcript = Transcript(turn: DecisionCycle(now, memory))
        while true {
            let verdict = transcript.turn.nextVerdict(using: tables)
            transcript.path.append(verdict.ruleName)
            transcript.decisions.append(verdict.decision)
            guard let learned = world.answer(verdict.decision, for: transcript.turn.observation) else { break }
            transcript.turn.record(learned, at: transcript.turn.observation.now + world.takes)
        }
        return transcript
    }
}

/// A row: in this situation this rule must fire, and the turn must end like this.
struct Row: Sendable, CustomTestStringConvertible {
    var sentence: String
    var now: Observation
    var memory = RuleState()
    var world = World()
    var rule: String
    var deeds: [Action]
    var then: Then

    init(
        _ sentence: String, _ now: Observation, memory: (inout RuleState) -> Void = { _ in },
        world: (inout World) -> Void = { _ in }, fires rule: String, doing deeds: [Action] = [], then: Then
    ) {
        self.sentence = sentence
        self.now = now
        memory(&self.memory)
        world(&self.world)
        self.rule = rule
        self.deeds = deeds
        self.then = then
    }

    var testDescription: String { sentence }

    func transcript(_ tables: [RuleTable] = Rules.tables) -> Transcript {
        .of(now, memory, world, tables: tables)
    }

    func check() {
        let seen = transcript()
        #expect(seen.path.contains(rule), "\(rule) did not fire: \(seen.path.joined(separator: ", "))")
        #expect(seen.end == then, "\(seen.path.joined(separator: ", "))")
        #expect(seen.deeds == deeds)
        #expect(seen.jobs.count <= 1, "one job a turn: \(seen.jobs)")
    }

    /// Would somebody notice if the rules were these?
    func isOtherwise(with tables: [RuleTable]) -> Bool {
        transcript(tables).decisions != transcript().decisions
    }
}

extension RuleState {
    /// A member that has been running as a primary.
    mutating func wasPrimary() { recordRole(.primary) }
    mutating func wasDemoted(secondsAgo: Int = 0) {
        recordJobEnd(
            .demote(.immediateWithoutLock), .succeeded, at: .start - .seconds(secondsAgo), settings: ClusterSettings())
    }
    mutating func found(_ divergence: Divergence, secondsAgo: Int = 0) {
        recordJobEnd(
            .checkDivergence(from: "alpha"), .divergenceChecked(divergence), at: .start - .seconds(secondsAgo),
            settings: ClusterSettings())
        lastFollowedLeader = LeaderAndTimeline(leader: "alpha", timeline: nil)
    }
}
