// Turns changes in the list of problems into notifications.

import PatroniClusterModel
import PatroniSupport

package struct ProblemEventMonitor: Sendable {
    private struct Key: Hashable {
        var code: ProblemCode
        var member: MemberName?
    }

    /// ``ClusterEventMonitor`` reports these under event names of their own.
    private static let codesWithOwnEvents: Set<ProblemCode> = [
        .connectionsRefused, .readOnly, .commitsBlocked, .noFailoverCandidate, .memberMissing, .replicaDown,
        .needsReinit, .notStreaming,
    ]

    private var ongoing: [Key: (since: Moment, notification: OperatorNotification?)] = [:]

    package init() {}

    /// Reports each problem once it has lasted for `delay`, and again when it has ended.
    package mutating func check(_ problems: [ClusterProblem], leader: MemberName, delay: Duration, at now: Moment)
        -> [OperatorNotification]
    {
        var (notifications, previous) = ([OperatorNotification](), ongoing)
        ongoing = [:]
        for problem in problems where problem.severity != .info && !Self.codesWithOwnEvents.contains(problem.code) {
            let key = Key(code: problem.code, member: problem.member)
            if ongoing[key] != nil { continue }
            var state = previous.removeValue(forKey: key) ?? (now, nil)
            if state.notification == nil, now - state.since >= delay {
                let text = problem.text.hasSuffix(".") ? String(problem.text.dropLast()) : problem.text
                var notification = OperatorNotification(.problem, problem.member ?? leader, text)
                notification.code = problem.code
                state.notification = notification
                notifications.append(notification)
            }
            ongoing[key] = state
        }
        for (key, state) in previous {
            guard var ended = state.notification else { continue }
            ended.event = .problemResolved
            ended.text = "resolved: \(key.code.rawValue)" + (key.member.map { " on \($0)" } ?? "")
            notifications.append(ended)
        }
        return notifications
    }
}
