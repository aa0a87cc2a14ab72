// Collects the cluster's recent events, with their reasons from the members' flight records.

import PatroniAssessment
import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport

struct ClusterEvent: Hashable {
    var at: WallTime
    var text: String
    var isFailure = false

    /// Returns all events, newest first.
    static func all(in facts: ClusterFacts) -> [ClusterEvent] {
        var events: Set<ClusterEvent> = []
        var takeovers: [TransitionReport] = []
        for (name, answer) in facts.responses {
            guard let why = answer.whyResponse else { continue }
            for story in [why["last_leader_change"], why["last_change"]].compactMap({ TransitionReport(json: $0) }) {
                events.insert(ClusterEvent(at: story.ended - answer.clockAhead, text: story.oneLineSummary))
                if story.didBecomeLeader { takeovers.append(story) }
            }
            if let failure = answer.diagnosis?.lastFailure, let task = failure.task, let at = failure.at {
                let reason = failure.reason ?? "reason unknown"
                events.insert(
                    ClusterEvent(
                        at: at - answer.clockAhead, text: "\(name): \(task) failed: \(reason)",
                        isFailure: true))
            }
        }
        let (history, restores) = (facts.cluster.history?.rows ?? [], facts.cluster.currentRestore?.switches ?? [])
        for restore in restores {
            events.insert(ClusterEvent(at: restore.time, text: "the cluster was restored to \(restore.request)"))
        }
        for (row, timeline) in TimelineHistory(rows: history).promotions.suffix(20)
        where !restores.contains(where: { $0.branches(at: row, in: history) }) {
            guard let leader = row.newLeader, let at = row.time.flatMap(WallTime.init(text:)) else { continue }
            let isAlreadyListed = takeovers.contains { story in
                story.timeline.map { $0 == timeline } ?? (abs((at - story.ended).wholeSeconds) < 120)
            }
            if !isAlreadyListed {
                events.insert(
                    ClusterEvent(at: at, text: "\(leader) became the leader on timeline \(timeline)"))
            }
        }
        return events.sorted { ($0.at, $0.text) > ($1.at, $1.text) }
    }
}

extension TransitionReport {
    /// A one-line summary of the member's role change and its cause. `patronictl why` shows the individual steps.
    fileprivate var oneLineSummary: String {
        // If this member was a replica before and after the change, show no reason. Only the new leader's record shows
        // why the leader changed.
        if case .following? = stateBefore, case .following? = stateAfter { return title }
        if let request = lines.first(where: { $0.kind == .operatorRequest }) {
            return didBecomeLeader ? "\(title): \(request.text)" : title
        }
        if case .following(let former)? = stateBefore, didBecomeLeader,
            lines.contains(where: { $0.unreachableMembers.contains(former) })
        {
            return "\(title): \(former) lost the leader lock and was not responding"
        }
        return lines.first.map { "\(title): \($0.text)" } ?? title
    }
}
