// Turns changes in the list of problems into notifications.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport

/// Only the leader sends notifications, but every member runs a monitor, so that a new leader neither repeats its
/// predecessor's notifications about replicas nor omits their end.
package struct ProblemEventMonitor: Sendable {
    /// What a pair of notifications is about. Several codes can share one topic, so a change of the cause is no event.
    private enum Topic: Hashable {
        case writes
        case redundancy
        case replication(of: MemberName)
        case other(ProblemCode, MemberName?)

        var startEvent: OperatorNotification.Event {
            switch self {
            case .writes: .writesBlocked
            case .redundancy: .redundancyLost
            case .replication: .memberCannotFollow
            case .other: .problem
            }
        }

        var isTrackedByReplicas: Bool {
            switch self {
            case .redundancy, .replication: true
            case .writes, .other: false
            }
        }

        func endNotification(leader: MemberName) -> OperatorNotification {
            switch self {
            case .writes: .init(.writesWorkAgain, leader, "writes on \(leader) have resumed")
            case .redundancy:
                .init(.redundancyRestored, leader, "redundancy restored: a replica can be promoted if \(leader) fails")
            case .replication(let name): .init(.memberFollowsAgain, name, "\(name) is replicating again")
            case .other(let code, let name):
                .init(.problemResolved, name ?? leader, "resolved: \(code.rawValue)" + (name.map { " on \($0)" } ?? ""))
            }
        }
    }

    private struct State {
        var since: Moment
        /// Nil until the problem has been reported.
        var reportedCode: ProblemCode?
    }

    private var ongoing: [Topic: State] = [:]

    package init() {}

    /// Reports each problem once it has lasted for twice the `ttl`, and again when it has ended. Nothing is reported in
    /// maintenance mode, because an operator is already involved.
    package mutating func check(_ assessment: Assessment, as me: MemberName, at now: Moment) -> [OperatorNotification] {
        guard let leader = assessment.leader?.name else { return [] }
        if assessment.settings.isPaused {
            ongoing = ongoing.filter { $0.value.reportedCode != nil }
            return []
        }
        var (notifications, previous) = ([OperatorNotification](), ongoing)
        ongoing = [:]
        for problem in assessment.problems where problem.severity != .info {
            let topic = Self.topic(of: problem, in: assessment)
            guard ongoing[topic] == nil, leader == me || topic.isTrackedByReplicas else { continue }
            var state = previous.removeValue(forKey: topic) ?? State(since: now)
            if state.reportedCode == nil, now - state.since >= assessment.settings.ttl * 2 {
                let text = problem.text.hasSuffix(".") ? String(problem.text.dropLast()) : problem.text
                notifications.append(.init(topic.startEvent, problem.member ?? leader, text, code: problem.code))
                state.reportedCode = problem.code
            }
            ongoing[topic] = state
        }
        for (topic, state) in previous where leader == me || topic.isTrackedByReplicas {
            if !Self.hasEnded(topic, in: assessment) {
                ongoing[topic] = state
            } else if let code = state.reportedCode {
                var notification = topic.endNotification(leader: leader)
                notification.code = code
                notifications.append(notification)
            }
        }
        return leader == me ? notifications : []
    }

    private static func topic(of problem: ClusterProblem, in assessment: Assessment) -> Topic {
        if problem.code.isWriteFailureOfRunningPrimary { return .writes }
        if problem.code == .noFailoverCandidate { return .redundancy }
        if let member = assessment.members.first(where: { $0.problem == problem }), !member.isReplicating,
            problem.code != .replicaRebuilding
        {
            return .replication(of: member.name)
        }
        return .other(problem.code, problem.member)
    }

    /// Whether a topic that is not in the list has really ended, and is not just hidden by another problem.
    private static func hasEnded(_ topic: Topic, in assessment: Assessment) -> Bool {
        switch topic {
        case .writes: assessment.outage.map { $0.headline.level == .warning } ?? true
        case .redundancy: !assessment.failoverCandidates.isEmpty || assessment.members.count == 1
        case .replication(let name):
            !assessment.members.contains { $0.name == name && $0.problem != nil && !$0.isReplicating }
        case .other: true
        }
    }
}

extension Assessment.Member {
    fileprivate var isReplicating: Bool { ["streaming", "in archive recovery"].contains(overviewRow?.state) }
}
