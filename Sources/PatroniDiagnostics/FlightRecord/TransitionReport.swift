// Groups a member's flight record into transitions from one steady state to the next.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

/// A member's stable role: it is the leader or follows one, and no failover or other operation is in progress.
package enum SteadyState: Sendable, Hashable {
    case leading
    case following(MemberName)
}

extension CycleRecord {
    /// The member's steady state, or nil while a transition is in progress or the leader is unknown.
    package var steadyState: SteadyState? {
        guard case .endCycle = finalVerdict?.decision, observation.job == nil, !beginsJob, let cluster,
            !cluster.isLeaderLockFree,
            let leader = cluster.leader?.name, let running = observation.server.running
        else { return nil }
        if leader != observation.me {
            // A replica that cannot reach the leader is not in a steady state, because a failover is about to begin.
            return running.isPrimary || observation.sealedFailover.unreachableLeader == leader
                ? nil : .following(leader)
        }
        let mayLead = running.isPrimary || observation.settings.isStandbyCluster
        return mayLead && lastLeaderLockOutcome == .held && !actions.contains(.releaseLeaderLock) ? .leading : nil
    }

    private var lastLeaderLockOutcome: LeaderLockOutcome? {
        for case .leaderLockOutcome(_, let outcome, _)? in steps.reversed().map(\.result) { return outcome }
        return nil
    }
}

/// Describes how a member moved from one steady state to the next, or why it has not reached one yet.
package struct TransitionReport: Sendable, Hashable {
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
        package var ruleExplanation: String?
        package var kind = Kind.other
        /// The members that were queried in this step and did not respond.
        package var unreachableMembers: [MemberName] = []
    }

    package var member: MemberName
    package var stateBefore: SteadyState?
    /// The resulting state, or nil if the transition is still in progress.
    package var stateAfter: SteadyState?
    package var began: WallTime
    package var ended: WallTime
    package var lines: [Line]
    /// PostgreSQL's timeline at the end, which distinguishes one leader change from the next.
    package var timeline: Timeline?

    /// Whether the transition ended with a different leader.
    package var isLeaderChange: Bool { leader(stateAfter) != nil && leader(stateAfter) != leader(stateBefore) }
    /// The leader at the end of the transition, as seen by this member.
    package var newLeader: MemberName? { leader(stateAfter) }
    /// Whether this member became the leader.
    package var didBecomeLeader: Bool { stateAfter == .leading && stateBefore != .leading }

    private func leader(_ standing: SteadyState?) -> MemberName? {
        switch standing {
        case .leading: member
        case .following(let other): other
        case nil: nil
        }
    }

    /// Returns this report preceded by the steps of the former leader, or nil unless that member has caused the failover
    /// itself. The result only explains, so a difference between the two clocks does no harm.
    package func includingCause(from reports: [TransitionReport]) -> TransitionReport? {
        guard case .following(let former)? = stateBefore, !lines.contains(where: { $0.kind == .operatorRequest }),
            let cause = reports.first(where: {
                $0.member == former && $0.stateBefore == .leading && $0.began < began && $0.ended >= began
            })
        else { return nil }
        var (extended, steps) = (self, cause.lines.filter { $0.at < began })
        for index in steps.indices { steps[index].text = "on \(former): \(steps[index].text)" }
        (extended.began, extended.lines) = (cause.began, steps + lines)
        return steps.isEmpty ? nil : extended
    }

    /// A one-sentence summary without a full stop.
    package var title: String {
        switch (stateBefore, stateAfter) {
        case (nil, .leading): "\(member) started as the leader"
        case (.following(let old), .leading): "\(member) replaced \(old) as the leader"
        case (.leading, .leading): "\(member) is the leader again"
        case (nil, .following(let new)): "\(member) started as a replica of \(new)"
        case (.leading, .following(let new)): "\(member) was demoted and is now following \(new)"
        case (.following(let old), .following(let new)) where old == new: "\(member) is following \(new) again"
        case (.following(let old), .following(let new)): "\(member) is now following \(new) instead of \(old)"
        case (.leading, nil): "\(member) was the leader and has not reached a stable state yet"
        case (.following(let old), nil): "\(member) was following \(old) and has not reached a stable state yet"
        case (nil, nil): "\(member) has not reached a stable state yet"
        }
    }
}

extension FlightLog {
    /// The member's state transitions in the flight record, oldest first. The last one might still be in progress.
    /// Minor operations that leave the state unchanged are omitted.
    package var transitions: [TransitionReport] {
        var stories: [TransitionReport] = []
        var standing: SteadyState?
        var run: [FlightEntry] = []
        var previous: CycleRecord?
        for entry in entries {
            run.append(entry)
            guard let cycle = entry.cycle, let now = cycle.steadyState else { continue }
            if now != standing || run.contains(where: \.isSignificant) {
                stories.append(Self.makeTransition(run, after: previous, from: standing, to: now))
            }
            (standing, run, previous) = (now, [], cycle)
        }
        if run.contains(where: { $0.cycle != nil }) {
            stories.append(Self.makeTransition(run, after: previous, from: standing, to: nil))
        }
        return stories
    }

    private static func makeTransition(
        _ run: [FlightEntry], after previous: CycleRecord?, from before: SteadyState?, to after: SteadyState?
    ) -> TransitionReport {
        var lines: [TransitionReport.Line] = []
        // Clear the failover request in the preceding cycle's record. The report lists only changes, and would
        // otherwise omit a request that the preceding cycle had already seen.
        var previous = previous?.withoutFailoverRequest
        for entry in run {
            lines += entry.reportLines(after: previous)
            previous = entry.cycle ?? previous
        }
        // In a completed transition, the start and the end of a job already show that the job was running in between.
        if after != nil { lines.removeAll { $0.rule == "job-in-progress/wait" } }
        // A job records its steps when it ends, after the HA cycles that ran at the same time.
        lines = lines.enumerated().sorted { ($0.element.at, $0.offset) < ($1.element.at, $1.offset) }.map(\.element)
        let ends = run.map(\.at)
        return TransitionReport(
            member: run.last?.member ?? "", stateBefore: before, stateAfter: after, began: lines.first?.at ?? ends[0],
            ended: ends.max() ?? ends[0], lines: lines, timeline: previous?.observation.server.running?.timeline)
    }
}

extension CycleRecord {
    fileprivate var withoutFailoverRequest: CycleRecord {
        guard case .cluster(var cluster) = observation.dcs else { return self }
        cluster.failover = nil
        var record = self
        record.observation.dcs = .cluster(cluster)
        return record
    }
}

extension FlightEntry {
    /// Whether this entry records the end of a job that belongs in a transition report even if the member's role and
    /// leader are unchanged.
    fileprivate var isSignificant: Bool {
        guard case .jobEnded(let job, _, took: _) = event else { return false }
        switch job {
        case .follow, .checkDivergence: return false
        default: return true
        }
    }
}
