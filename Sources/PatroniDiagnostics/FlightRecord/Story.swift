// The last changes at a member as stories: from one settled state to the next.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

/// What a member is, when nothing is under way.
package enum Standing: Sendable, Hashable {
    case leading
    case following(MemberName)
}

extension TurnRecord {
    /// Nil while something is under way, or while the leader is unknown.
    package var standing: Standing? {
        guard case .settled = end?.decision, observation.job == nil, !beginsJob, let cluster, !cluster.isUnlocked,
            let leader = cluster.leader?.name, let running = observation.server.running
        else { return nil }
        if leader != observation.me {
            // A member that misses the leader is on the way to another one.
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

/// How a member came from one settled state to the next, or why it has not arrived yet.
package struct Story: Sendable, Hashable {
    package struct Line: Sendable, Hashable {
        package enum Kind: String, Sendable, Hashable {
            case operatorRequest = "operator_request"
            case other
        }

        package var at: WallTime
        package var text: String
        package var took: Duration?
        /// `table/rule`, when a rule decided this.
        package var rule: String?
        /// The rule's sentence.
        package var because: String?
        package var kind = Kind.other
        /// The members that were queried in this step and did not respond.
        package var unreachable: [MemberName] = []
    }

    package var member: MemberName
    package var before: Standing?
    /// Nil: the story is not over.
    package var after: Standing?
    package var began: WallTime
    package var ended: WallTime
    package var lines: [Line]
    /// PostgreSQL's timeline at the end: it tells one change of leader from the next.
    package var timeline: Timeline?

    /// Another member leads than before.
    package var isLeaderChange: Bool { leader(after) != nil && leader(after) != leader(before) }
    /// Who leads at its end, as far as this member knows.
    package var newLeader: MemberName? { leader(after) }
    /// This member became the leader.
    package var isTakeover: Bool { after == .leading && before != .leading }

    private func leader(_ standing: Standing?) -> MemberName? {
        switch standing {
        case .leading: member
        case .following(let other): other
        case nil: nil
        }
    }

    /// What it is about, in one sentence without its full stop.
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
    /// From state to state, oldest first; the last one may not be over. Small repairs in between are none.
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
        // An operator's earlier request is part of the story, even if a quiet turn saw it first.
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
    /// An operator wants to know of this, even if all is as before afterwards.
    fileprivate var isWeighty: Bool {
        guard case .ended(let job, _, took: _) = event else { return false }
        switch job {
        case .follow, .checkDivergence: return false
        default: return true
        }
    }
}
