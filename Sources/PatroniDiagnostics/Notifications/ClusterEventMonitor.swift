// Detects events that operators should be notified of, and reports each one once.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

/// Detects cluster events for notifications. Only the leader sends notifications, but every member runs this monitor,
/// so that a new leader does not repeat its predecessor's notifications. The monitor's state is lost when the agent
/// restarts, so ongoing problems can then be reported again.
package struct ClusterEventMonitor: Sendable, Hashable {
    private struct OngoingProblem: Sendable, Hashable {
        var since: Moment
        var isReported = false
    }

    private var leader: MemberName?
    private var members: Set<MemberName> = []
    private var memberProblems: [MemberName: OngoingProblem] = [:]
    private var redundancyProblem: OngoingProblem?
    /// The ongoing failure of writes on the leader, or nil if there is none. Only the leader's own agent tracks it.
    private var writeProblem: OngoingProblem?

    package init() {}

    /// How long a problem must last before it is reported, so that a restart, a switchover or a lost packet does not
    /// alert an operator.
    package static func reportDelay(_ settings: ClusterSettings) -> Duration { settings.ttl * 2 }

    /// Returns the notifications for changes since the last check. Problems are not reported in maintenance mode,
    /// because an operator is already involved.
    package mutating func check(_ cluster: Cluster, _ settings: ClusterSettings, at now: Moment)
        -> [OperatorNotification]
    {
        guard let leading = cluster.leaderMember, !cluster.isLeaderLockFree,
            leading.role == .primary || leading.role == .standbyLeader
        else { return [] }
        var notices: [OperatorNotification] = []
        if let leader, leader != leading.name {
            notices.append(
                OperatorNotification(
                    .leaderChanged, leading.name, "the leader changed from \(leader) to \(leading.name)"))
            writeProblem = nil
        }
        leader = leading.name
        members.formUnion(cluster.members.map(\.name))
        if settings.isPaused {
            memberProblems = memberProblems.filter(\.value.isReported)
            if redundancyProblem?.isReported == false { redundancyProblem = nil }
            if writeProblem?.isReported == false { writeProblem = nil }
            return notices
        }
        let delay = Self.reportDelay(settings)
        for name in members.sorted() {
            let problem = name == leading.name ? nil : Self.problem(name, cluster)
            notices += trackMemberProblem(problem, of: name, at: now, delay)
        }
        notices += checkRedundancy(of: leading.name, cluster, settings, at: now, delay)
        return notices
    }

    /// Whether the last write probe found writes blocked. If so, the caller should probe again soon.
    package var areWritesBlocked: Bool { writeProblem != nil }

    /// Returns the notifications for changes since the leader's last write probe.
    package mutating func check(
        _ writes: WriteReport, of leader: MemberName, _ settings: ClusterSettings, at now: Moment
    ) -> [OperatorNotification] {
        // If the write probe is inconclusive, leave the current write problem unchanged.
        guard !settings.isPaused, let isBlocked = writes.isBlocked else { return [] }
        guard isBlocked else {
            defer { writeProblem = nil }
            return writeProblem?.isReported == true
                ? [OperatorNotification(.writesWorkAgain, leader, "writes on \(leader) have resumed")] : []
        }
        let trouble = writeProblem ?? OngoingProblem(since: now)
        writeProblem = trouble
        if trouble.isReported || now - trouble.since < Self.reportDelay(settings) { return [] }
        writeProblem?.isReported = true
        let why = writes.blockedReason.map { ": \($0)" } ?? ""
        return [OperatorNotification(.writesBlocked, leader, "writes on \(leader) are blocked\(why)")]
    }

    private mutating func trackMemberProblem(
        _ problem: String?, of name: MemberName, at now: Moment, _ delay: Duration
    ) -> [OperatorNotification] {
        guard let problem else {
            guard let trouble = memberProblems.removeValue(forKey: name), trouble.isReported else { return [] }
            return [OperatorNotification(.memberFollowsAgain, name, "\(name) is healthy again")]
        }
        let trouble = memberProblems[name] ?? OngoingProblem(since: now)
        memberProblems[name] = trouble
        if trouble.isReported || now - trouble.since < delay { return [] }
        memberProblems[name]?.isReported = true
        return [OperatorNotification(.memberCannotFollow, name, "\(name) \(problem)")]
    }

    private mutating func checkRedundancy(
        of leader: MemberName, _ cluster: Cluster, _ settings: ClusterSettings, at now: Moment, _ delay: Duration
    ) -> [OperatorNotification] {
        // A single-member cluster never had redundancy to lose.
        if members.count < 2 { return [] }
        let candidacy = PromotionEligibility(cluster, settings)
        let isReplaceable = cluster.members.contains { member in
            member.name != leader && Self.problem(member.name, cluster) == nil
                && candidacy.promotionObstacle(for: member.name, tags: member.tags) == nil
        }
        if isReplaceable {
            defer { redundancyProblem = nil }
            return redundancyProblem?.isReported == true
                ? [
                    OperatorNotification(
                        .redundancyRestored, leader, "redundancy restored: a replica can be promoted if \(leader) fails"
                    )
                ]
                : []
        }
        let trouble = redundancyProblem ?? OngoingProblem(since: now)
        redundancyProblem = trouble
        if trouble.isReported || now - trouble.since < delay { return [] }
        redundancyProblem?.isReported = true
        return [
            OperatorNotification(
                .redundancyLost, leader, "redundancy lost: no replica can be promoted if \(leader) fails")
        ]
    }

    /// Returns the member's problem, or nil if it is replicating or still being created.
    private static func problem(_ name: MemberName, _ cluster: Cluster) -> String? {
        guard let member = cluster.member(name) else { return "is missing from the DCS" }
        switch member.state {
        case .creatingReplica, .initializing, .runningCustomBootstrap: return nil
        case .running: break
        default: return "is not running (state: \(member.state?.rawValue ?? "unknown"))"
        }
        if member.replicationState == nil { return "is running, but is not receiving WAL" }
        return nil
    }
}
