// The flight record of one HA cycle: its observation, queries, actions, results and the rules that decided.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

/// All inputs and outputs of the rules in one HA cycle. Replaying the inputs produces the same decisions.
package struct CycleRecord: Sendable, Hashable, Codable {
    package var observation: Observation
    /// The state of the rules before this HA cycle.
    package var ruleState: RuleState
    package var steps: [Step]
    package var took: Duration
    /// When a leader lock was last observed.
    package var leaderLastSeen: Moment?

    private enum CodingKeys: String, CodingKey { case observation, ruleState = "memory", steps, took, leaderLastSeen }

    /// One decision of the rules and the result of executing it. The decision that ends the HA cycle has no result.
    package struct Step: Sendable, Hashable, Codable {
        package var verdict: RuleVerdict
        package var result: CycleStepResult?
        package var began: Moment
        package var took: Duration

        private enum CodingKeys: String, CodingKey { case verdict, result = "learned", began, took }

        package init(verdict: RuleVerdict, result: CycleStepResult? = nil, began: Moment, took: Duration = .zero) {
            self.verdict = verdict
            self.result = result
            self.began = began
            self.took = took
        }
    }

    package init(
        observation: Observation, ruleState: RuleState, steps: [Step], took: Duration = .zero,
        leaderLastSeen: Moment? = nil
    ) {
        self.observation = observation
        self.ruleState = ruleState
        self.steps = steps
        self.took = took
        self.leaderLastSeen = leaderLastSeen
    }

    /// When the agent finished observing the DCS and PostgreSQL and began to decide.
    package var began: Moment { observation.now }

    /// Converts a moment near this HA cycle to wall-clock time.
    package func wallTime(of moment: Moment) -> WallTime { observation.wallTime + (moment - observation.now) }

    /// The verdict that ended the HA cycle.
    package var finalVerdict: RuleVerdict? { steps.last?.verdict }

    package var cluster: Cluster? { if case .cluster(let cluster) = observation.dcs { cluster } else { nil } }

    /// The actions performed, except for renewing the leader lock.
    package var actions: [Action] {
        steps.compactMap { step in
            if case .act(let action, _) = step.verdict.decision, action != .renewLeaderLock { action } else { nil }
        }
    }
}

/// The first step at which rerunning the decision rules on a recorded HA cycle gives a different decision.
package struct ReplayDifference: Sendable, Hashable {
    /// The 1-based number of the step.
    package var step: Int
    package var recorded: RuleVerdict
    package var replayed: RuleVerdict
}

extension CycleRecord {
    /// Reruns the current decision rules on the recorded inputs and returns the first differing decision, or nil if all
    /// match. Rule names are not compared.
    package func firstReplayDifference() -> ReplayDifference? { firstReplayDifference(using: Rules.tables) }

    /// Replays the record against other rules, for tests.
    func firstReplayDifference(using tables: [RuleTable]) -> ReplayDifference? {
        var cycle = DecisionCycle(observation, ruleState)
        for (index, step) in steps.enumerated() {
            let verdict = cycle.nextVerdict(using: tables)
            if verdict.decision != step.verdict.decision {
                return ReplayDifference(step: index + 1, recorded: step.verdict, replayed: verdict)
            }
            if let result = step.result { cycle.record(result, at: step.began + step.took) }
        }
        return nil
    }
}

extension Reason {
    /// This reason with its frequently changing values (remaining time, lag, error messages) cleared, so that repeated
    /// HA cycles compare equal.
    package var withoutVolatileValues: Reason {
        switch self {
        case .dcsUnreachable(let failure): .dcsUnreachable(failure.withoutMessage)
        case .dcsUnreachableLeaseValid(_, let failure): .dcsUnreachableLeaseValid(left: .zero, failure.withoutMessage)
        case .lockAcquisitionOutcomeUnknown(let failure): .lockAcquisitionOutcomeUnknown(failure.withoutMessage)
        case .initializeKeyOutcomeUnknown(let failure): .initializeKeyOutcomeUnknown(failure.withoutMessage)
        case .stillStarting: .stillStarting(left: .zero)
        case .tooFarBehind: .tooFarBehind(.zero)
        case .raceBackoff: .raceBackoff(left: .zero)
        case .failsafeNotAccepted(_, let objections): .failsafeNotAccepted(left: .zero, objections)
        case .serverUnresponsive: .serverUnresponsive("")
        case .divergenceUnknown: .divergenceUnknown("")
        default: self
        }
    }
}

extension DCSError {
    fileprivate var withoutMessage: DCSError { DCSError(kind, "") }
}

extension Decision {
    /// The reason for the agent's log, or nil if the decision is a query.
    package var reason: Reason? {
        switch self {
        case .fetch: nil
        case .act(_, let reason), .endCycle(let reason, _), .exitAgent(let reason),
            .exitLeavingPostgresUntouched(let reason):
            reason
        }
    }
}

// MARK: Defaults for fields that older records lack

extension RuleState: HasDefaults { package static var defaultValue: RuleState { RuleState() } }
extension ClusterSettings: HasDefaults { package static var defaultValue: ClusterSettings { ClusterSettings() } }
extension Cluster: HasDefaults { package static var defaultValue: Cluster { Cluster() } }
extension Member: HasDefaults { package static var defaultValue: Member { Member(name: "") } }
extension SyncState: HasDefaults { package static var defaultValue: SyncState { .none } }
extension ClusterStatus: HasDefaults { package static var defaultValue: ClusterStatus { ClusterStatus() } }
extension SealedFailoverView: HasDefaults {
    package static var defaultValue: SealedFailoverView { SealedFailoverView() }
}
extension PeerResponse: HasDefaults {
    package static var defaultValue: PeerResponse { PeerResponse(isInRecovery: true, position: nil, timeline: nil) }
}
extension Observation: HasDefaults {
    package static var defaultValue: Observation {
        Observation(
            now: Moment(nanoseconds: 0), wallTime: WallTime(microseconds: 0), me: "",
            dcs: .unreachable(DCSError(.unreachable, "")), dataDirectory: .empty, server: .stopped)
    }
}
extension ShutdownRecord: HasDefaults {
    package static var defaultValue: ShutdownRecord { ShutdownRecord(.defaultValue) }
}
