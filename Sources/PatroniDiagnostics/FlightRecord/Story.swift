// Groups a member's flight record into transitions from one steady state to the next.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

/// A member's role when no transition is in progress.
package enum Standing: Sendable, Hashable {
    case leading
    case following(MemberName)
}

extension TurnRecord {
    /// The member's steady state, or nil while a transition is in progress or the leader is unknown.
    package var standing: Standing? {
        guard case .settled = end?.decision, observation.job == nil, !beginsJob, let cluster, !cluster.isUnlocked,
            let leader = cluster.leader?.name, let running = observation.server.running
        else { return nil }
        if leader != observation.me {
            // A member that cannot reach the leader is in transition to a new one.
            return running.isPrimary || observation.sealing.missed == leader ? nil : .following(leader)
        }
        let mayLead = running.isPrimary || observation.settings.isStandbyCluster
        return mayLead && renewal == .held && !deeds.contains(.releaseLeaderKey) ? .leading : nil
    }

    private var renewal: LeaderKeyOutcome? {
        for case .leaderKey(_, let outcome, _)? in steps.reversed().map(\.learned) { return outcome }
        return nil
    }
}

/// Describes how a member moved from one steady state to the next, or why it has not reached one yet.
package struct Story: Sendable, Hashable {
    package struct Line: Sendable, Hashable {
        package enum Kind: String, Sendable, Hashable {
            case operatorRequest = "operator_request"
            case other
        }

        package var at: WallTime
        package var text: String
        package var took: Duration?
        /// The full name (`table/rule`) of the rule that made this decision, if any.
        package var rule: String?
        /// The rule's explanation.
        package var because: String?
        package var kind = Kind.other
        /// The members that were queried in this step and did not respond.
        package var unreachable: [MemberName] = []
    }

    package var member: MemberName
    package var before: Standing?
    /// The resulting state, or nil if the transition is still in progress.
    package var after: Standing?
    package var began: WallTime
    package var ended: WallTime
    package var lines: [Line]
    /// PostgreSQL's timeline at the end, which distinguishes one leader change from the next.
    package var timeline: Timeline?

    /// Whether the transition ended with a different leader.
    package var isLeaderChange: Bool { leader(after) != nil && leader(after) != leader(before) }
    /// The leader at the end of the transition, as seen by this member.
    package var newLeader: MemberName? { leader(after) }
    /// Whether this member became the leader.
    package var isTakeover: Bool { after == .leading && before != .leading }

    private func leader(_ standing: Standing?) -> MemberName? {
        switch standing {
        case .leading: member
        case .following(let other): other
        case nil: nil
        }
    }

    /// A one-sentence summary without a full stop.
    package var title: String {
        switch (before, after) {
        case (nil, .leading): "\(member) came up as the leader"
        case (.following(let old), .leading): "\(member) became the leader after \(old)"
        case (.leading, .leading): "\(member) is the leader again"
        case (nil, .following(let new)): "\(member) came up and follows \(new)"
        case (.leading, .following(let new)): "\(member) led before and follows \(new) now"
        case (.following(let old), .following(let new)) where old == new: "\(member) follows \(new) again"
        case (.following(let old), .following(let new)): "\(member) follows \(new) after \(old)"
        case (.leading, nil): "\(member) led before, and has not settled yet"
        case (.following(let old), nil): "\(member) followed \(old), and has not settled yet"
        case (nil, nil): "\(member) has not settled yet"
        }
    }
}

extension FlightLog {
    /// The transitions, oldest first. The last one might still be in progress. Minor repairs within a steady state are
    /// omitted.
    package var stories: [Story] {
        var stories: [Story] = []
        var standing: Standing?
        var run: [FlightEntry] = []
        var previous: TurnRecord?
        for entry in entries {
            run.append(entry)
            guard let turn = entry.turn, let now = turn.standing else { continue }
            if now != standing || run.contains(where: \.isWeighty) {
                stories.append(Self.story(run, after: previous, from: standing, to: now))
            }
            (standing, run, previous) = (now, [], turn)
        }
        if run.contains(where: { $0.turn != nil }) {
            stories.append(Self.story(run, after: previous, from: standing, to: nil))
        }
        return stories
    }

    private static func story(
        _ run: [FlightEntry], after previous: TurnRecord?, from before: Standing?, to after: Standing?
    ) -> Story {
        var lines: [Story.Line] = []
        // An operator's earlier request belongs to the report, even if an uneventful HA cycle saw it first.
        var previous = previous?.withoutRequest
        for entry in run {
            lines += entry.lines(after: previous)
            previous = entry.turn ?? previous
        }
        let ends = run.map(\.at)
        return Story(
            member: run.last?.member ?? "", before: before, after: after, began: lines.first?.at ?? ends[0],
            ended: ends.max() ?? ends[0], lines: lines, timeline: previous?.observation.server.running?.timeline)
    }
}

extension TurnRecord {
    fileprivate var withoutRequest: TurnRecord {
        guard case .cluster(var cluster) = observation.store else { return self }
        cluster.failover = nil
        var record = self
        record.observation.store = .cluster(cluster)
        return record
    }
}

extension FlightEntry {
    /// Whether the entry is worth reporting even if the member ends up in the same state.
    fileprivate var isWeighty: Bool {
        guard case .ended(let job, _, took: _) = event else { return false }
        switch job {
        case .follow, .checkDivergence: return false
        default: return true
        }
    }
}
