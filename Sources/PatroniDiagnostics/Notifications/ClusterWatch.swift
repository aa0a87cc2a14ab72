// Detects events that operators should be notified of, and reports each one once.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

/// Every member runs this monitor, but only the leader sends notifications. A new leader therefore does not repeat what
/// its predecessor reported. A newly started agent has no such state, so it reports ongoing problems again when it
/// becomes the leader.
package struct ClusterWatch: Sendable, Hashable {
    private struct Trouble: Sendable, Hashable {
        var since: Moment
        var isTold = false
    }

    private var leader: MemberName?
    private var members: Set<MemberName> = []
    private var troubled: [MemberName: Trouble] = [:]
    private var alone: Trouble?
    /// Set while writes on the leader are blocked. Only the leader itself checks this.
    private var blocked: Trouble?

    package init() {}

    /// How long a problem must last before it is reported, so that a restart, a switchover or a lost packet does not
    /// alert an operator.
    package static func patience(_ settings: ClusterSettings) -> Duration { settings.ttl * 2 }

    /// Returns the notifications for changes since the last check. Problems are not reported in maintenance mode,
    /// because an operator is already involved.
    package mutating func look(at cluster: Cluster, _ settings: ClusterSettings, at now: Moment) -> [Notice] {
        guard let leading = cluster.leaderMember, !cluster.isUnlocked,
            leading.role == .primary || leading.role == .standbyLeader
        else { return [] }
        var notices: [Notice] = []
        if let leader, leader != leading.name {
            notices.append(Notice(.leaderChanged, leading.name, "\(leading.name) leads after \(leader)"))
            blocked = nil
        }
        leader = leading.name
        members.formUnion(cluster.members.map(\.name))
        if settings.isPaused {
            troubled = troubled.filter(\.value.isTold)
            if alone?.isTold == false { alone = nil }
            if blocked?.isTold == false { blocked = nil }
            return notices
        }
        let patience = Self.patience(settings)
        for name in members.sorted() {
            let problem = name == leading.name ? nil : Self.problem(name, cluster)
            notices += note(problem, of: name, at: now, patience)
        }
        notices += noteSuccessors(of: leading.name, cluster, settings, at: now, patience)
        return notices
    }

    /// Whether writes are blocked, in which case they should be probed again soon.
    package var seesBlockedWrites: Bool { blocked != nil }

    /// Returns the notifications for changes since the leader's last write probe.
    package mutating func look(
        at writes: WriteReport, of leader: MemberName, _ settings: ClusterSettings, at now: Moment
    ) -> [Notice] {
        // An unknown result neither starts nor ends a problem.
        guard !settings.isPaused, let isBlocked = writes.isBlocked else { return [] }
        guard isBlocked else {
            defer { blocked = nil }
            return blocked?.isTold == true
                ? [Notice(.writesWorkAgain, leader, "writes on \(leader) get through again")] : []
        }
        let trouble = blocked ?? Trouble(since: now)
        blocked = trouble
        if trouble.isTold || now - trouble.since < Self.patience(settings) { return [] }
        blocked?.isTold = true
        let why = writes.obstacle.map { ": \($0)" } ?? ""
        return [Notice(.writesBlocked, leader, "writes on \(leader) don't get through\(why)")]
    }

    private mutating func note(
        _ problem: String?, of name: MemberName, at now: Moment, _ patience: Duration
    ) -> [Notice] {
        guard let problem else {
            guard let trouble = troubled.removeValue(forKey: name), trouble.isTold else { return [] }
            return [Notice(.memberFollowsAgain, name, "\(name) is in order again")]
        }
        let trouble = troubled[name] ?? Trouble(since: now)
        troubled[name] = trouble
        if trouble.isTold || now - trouble.since < patience { return [] }
        troubled[name]?.isTold = true
        return [Notice(.memberCannotFollow, name, "\(name) \(problem)")]
    }

    private mutating func noteSuccessors(
        of leader: MemberName, _ cluster: Cluster, _ settings: ClusterSettings, at now: Moment, _ patience: Duration
    ) -> [Notice] {
        // A single-member cluster never had redundancy to lose.
        if members.count < 2 { return [] }
        let candidacy = Candidacy(cluster, settings)
        let isReplaceable = cluster.members.contains { member in
            member.name != leader && Self.problem(member.name, cluster) == nil
                && candidacy.obstacle(for: member.name, member.tags) == nil
        }
        if isReplaceable {
            defer { alone = nil }
            return alone?.isTold == true
                ? [Notice(.redundancyRestored, leader, "\(leader) could be replaced again if it failed")] : []
        }
        let trouble = alone ?? Trouble(since: now)
        alone = trouble
        if trouble.isTold || now - trouble.since < patience { return [] }
        alone?.isTold = true
        return [Notice(.redundancyLost, leader, "no standby could replace \(leader) if it failed")]
    }

    /// Returns the member's problem, or nil if it is replicating or still being created.
    private static func problem(_ name: MemberName, _ cluster: Cluster) -> String? {
        guard let member = cluster.member(name) else { return "is gone" }
        switch member.state {
        case .creatingReplica, .initializing, .runningCustomBootstrap: return nil
        case .running: break
        default: return "doesn't run: \(member.state?.rawValue ?? "its state is unknown")"
        }
        if member.replicationState == nil { return "runs and receives nothing" }
        return nil
    }
}
