// Pure functions that determine whether this server has WAL that the leader never had. The check runs before the server
// follows the leader.

import PatroniClusterModel

/// The end of the local WAL, as used for the divergence check (HA-235).
package enum LocalWALEnd: Sendable, Hashable, CustomStringConvertible {
    /// A running or stopped replica that has replayed up to this LSN.
    case standby(Timeline, replayed: LSN)
    /// A stopped or crashed primary whose last complete record ends at this LSN.
    case formerPrimary(Timeline, end: LSN)

    package var timeline: Timeline {
        switch self {
        case .standby(let timeline, _), .formerPrimary(let timeline, _): timeline
        }
    }

    package var lsn: LSN {
        switch self {
        case .standby(_, let lsn), .formerPrimary(_, let lsn): lsn
        }
    }

    package var isOfPrimary: Bool { if case .standby = self { false } else { true } }
    package var description: String { "timeline=\(timeline) lsn=\(lsn)" }

    /// Reads the position of a running replica. Returns nil for a primary or if the timeline is unknown.
    package init?(_ running: RunningServer) {
        guard let standby = running.standby, let timeline = running.timeline else { return nil }
        self = .standby(timeline, replayed: standby.replayed)
    }

    /// Reads the position of a stopped server. Returns nil after a crash, because the end of its WAL is then unknown
    /// (HA-077). For a primary, the result is a lower bound: it includes only the first byte of the shutdown checkpoint.
    package init?(_ control: ControlData) {
        switch control.state {
        case .shutDownInRecovery, .inArchiveRecovery:
            if let end = control.minimumRecoveryEnd, end != .zero, let timeline = control.minimumRecoveryTimeline {
                self = .standby(timeline, replayed: end)
                return
            }
            // A server without a minimum recovery point has not replayed any WAL yet, so treat it as a former primary.
            fallthrough
        case .shutDown:
            guard let timeline = control.timeline, let checkpoint = control.checkpoint else { return nil }
            self = .formerPrimary(timeline, end: LSN(checkpoint.rawValue + 1))
        case .startingUp, .shuttingDown, .inCrashRecovery, .inProduction: return nil
        }
    }
}

/// The result of checking whether the local WAL has diverged from the leader's history.
package enum DivergenceVerdict: Sendable, Hashable {
    /// All local WAL is part of the leader's history.
    case notDiverged
    case diverged(because: String)
    /// Two members were promoted to timelines with the same ID. Neither pg_rewind nor a WAL sender detects the
    /// difference, so the member must be reinitialized.
    case conflictingTimeline(because: String)
    case unknown(String)
}

/// A range of WAL on one timeline that should be identical on both servers.
package struct TimelineRange: Sendable, Hashable {
    package var timeline: Timeline
    package var begin: LSN
    package var end: LSN

    package init(timeline: Timeline, begin: LSN, end: LSN) {
        self.timeline = timeline
        self.begin = begin
        self.end = end
    }

    /// The part of the range that holds the first WAL record of the timeline. That record contains the timeline's
    /// creation time, and the part is too short to include a commit.
    package var firstRecord: TimelineRange {
        TimelineRange(timeline: timeline, begin: begin, end: min(end, LSN(begin.rawValue + 80)))
    }
}

/// The result of comparing the WAL bytes of two servers.
package enum WALComparison: Sendable, Hashable {
    /// The end of the range matches, and so does every other sample.
    case equal
    /// The two servers have different WAL in the range that starts at this LSN, although the timeline ID is the same.
    case different(at: LSN)
    /// The WAL no longer exists or cannot be read.
    case unknown(String)
}

package enum DivergenceCheck {
    /// Compares the end of the local WAL with the leader's timeline history. `leaderHistory` lists where the leader's
    /// earlier timelines ended, oldest first, and is required if the leader's timeline is newer (HA-237). `ownHistory`
    /// is the same list for this server, or nil if the history file is missing. `leaderEnd` is the end of the leader's
    /// WAL, queried after the end of the local WAL was read. `hasEqualWAL` is whether the bytes of the last common range are
    /// known to match.
    package static func evaluate(
        _ local: LocalWALEnd, leaderTimeline: Timeline, leaderHistory: TimelineHistory?,
        ownHistory: TimelineHistory? = nil, leaderEnd: LSN? = nil, hasEqualWAL: Bool = false
    ) -> DivergenceVerdict {
        let own = local.timeline
        if own > leaderTimeline {
            return .diverged(because: "local timeline \(own) is newer than the leader's timeline \(leaderTimeline)")
        }
        if own == leaderTimeline {
            return evidenceOfConflictingTimeline(
                of: local, leaderHistory: leaderHistory, ownHistory: ownHistory, leaderEnd: leaderEnd,
                hasEqualWAL: hasEqualWAL
            )
            .map { .conflictingTimeline(because: $0) } ?? .notDiverged
        }
        guard let leaderHistory, !leaderHistory.rows.isEmpty else {
            return .unknown("the leader has no history file for timeline \(leaderTimeline)")
        }
        guard let row = leaderHistory.rows.first(where: { $0.timeline == own }) else {
            return .diverged(because: "local timeline \(own) is not in the leader's timeline history")
        }
        if let ownHistory,
            let difference = describeHistoryDifference(own: ownHistory, leader: leaderHistory, before: own)
        {
            return .diverged(because: difference)
        }
        let switchpoint = row.switchpoint
        switch local {
        case .standby(_, let replayed):
            return replayed > switchpoint
                ? .diverged(
                    because:
                        """
                        WAL was replayed up to \(replayed), but the leader forked from timeline \(own) at \
                        \(switchpoint)
                        """
                ) : .notDiverged
        case .formerPrimary(_, let end):
            return end > switchpoint
                ? .diverged(
                    because: "local WAL ends at \(end), but the leader forked from timeline \(own) at \(switchpoint)")
                : .notDiverged
        }
    }

    /// Returns the last WAL range that both servers should have in common according to their timeline histories, or nil
    /// if there is none. The caller must verify that the bytes in this range match, because pg_rewind assumes so. The
    /// parameters have the same meaning as in `evaluate`.
    package static func lastCommonRange(
        _ local: LocalWALEnd, leaderTimeline: Timeline, history: TimelineHistory?,
        ownHistory: TimelineHistory? = nil, leaderEnd: LSN? = nil
    ) -> TimelineRange? {
        let end = local.lsn
        // If one server's timeline history is missing, use the other server's history for both.
        let ours = (ownHistory ?? history).walRanges(through: local.timeline, endingAt: end)
        let theirs = (history ?? ownHistory).walRanges(through: leaderTimeline, endingAt: leaderEnd ?? end)
        var common: TimelineRange?
        for (mine, their) in zip(ours, theirs) {
            guard mine.timeline == their.timeline, mine.begin == their.begin else { break }
            // A server can be promoted from a timeline that it has selected without having any of its WAL.
            let isEmptyAncestor =
                mine.begin == mine.end && mine != ours.last || their.begin == their.end && their != theirs.last
            if isEmptyAncestor { continue }
            common = TimelineRange(timeline: mine.timeline, begin: mine.begin, end: min(mine.end, their.end))
        }
        return common.flatMap { $0.begin < $0.end ? $0 : nil }
    }

    /// Returns the WAL ranges to compare for timelines that a stopped server has received but not yet replayed. These
    /// timelines are newer than the one in `pg_control`, and the server switches to them when it starts. Returns nil if
    /// the leader's history does not contain them.
    package static func unreplayedTimelineRanges(
        after local: LocalWALEnd, newestLocalTimeline: Timeline, ownHistory own: TimelineHistory,
        leaderTimeline: Timeline,
        leaderHistory: TimelineHistory?
    ) -> [TimelineRange]? {
        let theirs = leaderHistory.walRanges(through: leaderTimeline, endingAt: LSN(.max))
        var pieces: [TimelineRange] = []
        for mine in TimelineHistory?.some(own).walRanges(through: newestLocalTimeline, endingAt: LSN(.max))
        where mine.timeline > local.timeline {
            guard theirs.contains(where: { $0.timeline == mine.timeline && $0.begin == mine.begin }) else { return nil }
            pieces.append(TimelineRange(timeline: mine.timeline, begin: mine.begin, end: LSN(.max)).firstRecord)
        }
        return pieces
    }

    /// Refines a verdict with the result of comparing the WAL bytes in
    /// ``lastCommonRange(_:leaderTimeline:history:ownHistory:leaderEnd:)``. Only the bytes can distinguish two
    /// promotions that have the same timeline ID and LSN. pg_rewind does not detect that case, and would keep WAL that
    /// the leader never had.
    package static func refine(
        _ verdict: DivergenceVerdict, withByteComparison: WALComparison, of part: TimelineRange
    ) -> DivergenceVerdict {
        guard case .different(let place) = withByteComparison else { return verdict }
        if case .conflictingTimeline = verdict { return verdict }
        return .conflictingTimeline(
            because:
                """
                this server and the leader have different timelines with the same ID \(part.timeline): the WAL differs \
                at \(place)
                """
        )
    }

    /// Returns evidence that this server's timeline differs from the leader's timeline with the same ID, or nil if
    /// there is none. This can happen if members in different network partitions choose the same timeline ID for their
    /// promotions.
    private static func evidenceOfConflictingTimeline(
        of local: LocalWALEnd, leaderHistory: TimelineHistory?, ownHistory: TimelineHistory?, leaderEnd: LSN?,
        hasEqualWAL: Bool
    ) -> String? {
        let own = local.timeline
        if let leaderHistory, let ownHistory,
            let difference = describeHistoryDifference(own: ownHistory, leader: leaderHistory, before: own)
        {
            return difference
        }
        // Every promotion creates a timeline, so two primaries share one only if one of them runs on a copy of the other's
        // files, such as a storage snapshot. No promotion has created timeline 1.
        if local.isOfPrimary, own > Timeline(1), !hasEqualWAL {
            return "both this server and the leader have been a primary on timeline \(own)"
        }
        return conflictMessage(ifLeaderEnd: leaderEnd, isBehind: local.lsn, on: own)
    }

    /// Returns a description of the conflict if this server's LSN is beyond the end of the leader's WAL on the same
    /// timeline. A primary sends only WAL that it has written, so the extra WAL must have come from another server.
    private static func conflictMessage(ifLeaderEnd leaderEnd: LSN?, isBehind position: LSN, on timeline: Timeline)
        -> String?
    {
        guard let leaderEnd, position > leaderEnd else { return nil }
        return "local LSN \(position) is ahead of the leader's LSN \(leaderEnd) on timeline \(timeline)"
    }

    /// Describes how two histories differ before `timeline`, or returns nil if they match.
    private static func describeHistoryDifference(
        own: TimelineHistory, leader: TimelineHistory, before timeline: Timeline
    ) -> String? {
        let (ours, theirs) = (own.rows.filter { $0.timeline < timeline }, leader.rows.filter { $0.timeline < timeline })
        func parts(_ rows: [TimelineHistory.Row]) -> String {
            rows.map { "timeline \($0.timeline) ended at \($0.switchpoint)" }.joined(separator: ", ")
        }
        guard parts(ours) != parts(theirs) else { return nil }
        return
            """
            this server and the leader have different timelines with the same ID \(timeline) (local history: \
            \(parts(ours)); leader's history: \(parts(theirs)))
            """
    }
}

extension TimelineHistory? {
    /// Returns the complete WAL of a server on `timeline`, as one range per timeline.
    fileprivate func walRanges(through timeline: Timeline, endingAt end: LSN) -> [TimelineRange] {
        var parts: [TimelineRange] = []
        for row in self?.rows ?? [] where row.timeline < timeline {
            parts.append(TimelineRange(timeline: row.timeline, begin: parts.last?.end ?? .zero, end: row.switchpoint))
        }
        return parts + [TimelineRange(timeline: timeline, begin: parts.last?.end ?? .zero, end: end)]
    }
}
