// Does this server hold WAL that the leader never had? The check before it may follow, as a pure function.

import PatroniClusterModel

/// Where the local WAL ends, as far as that decides about following (HA-235).
package enum LocalPosition: Sendable, Hashable, CustomStringConvertible {
    /// A standby, running or stopped: it has replayed so far.
    case standby(Timeline, replayed: LSN)
    /// A cleanly stopped primary: its last checkpoint begins here.
    case formerPrimary(Timeline, checkpoint: LSN)

    package var timeline: Timeline {
        switch self {
        case .standby(let timeline, _), .formerPrimary(let timeline, _): timeline
        }
    }

    package var description: String {
        switch self {
        case .standby(let timeline, let position), .formerPrimary(let timeline, let position):
            "timeline=\(timeline) lsn=\(position)"
        }
    }

    /// Of a running standby; nil for a primary, and when the timeline isn't known.
    package init?(_ running: RunningServer) {
        guard let standby = running.standby, let timeline = running.timeline else { return nil }
        self = .standby(timeline, replayed: standby.replayed)
    }

    /// Of a stopped server; nil when it has crashed, as the end of its WAL is unknown then (HA-077).
    package init?(_ control: ControlData) {
        switch control.state {
        case .shutDownInRecovery, .inArchiveRecovery:
            if let end = control.minimumRecoveryEnd, end != .zero, let timeline = control.minimumRecoveryTimeline {
                self = .standby(timeline, replayed: end)
                return
            }
            // Nothing recovered yet: it was a primary before.
            fallthrough
        case .shutDown:
            guard let timeline = control.timeline, let checkpoint = control.checkpoint else { return nil }
            self = .formerPrimary(timeline, checkpoint: checkpoint)
        case .startingUp, .shuttingDown, .inCrashRecovery, .inProduction: return nil
        }
    }
}

/// The result of the check.
package enum DivergenceVerdict: Sendable, Hashable {
    /// Everything here is part of the leader's history.
    case same
    case diverged(because: String)
    /// Two members were promoted to timelines of the same number: pg_rewind sees no difference, nor does a walsender. Only a
    /// new copy helps.
    case forked(because: String)
    /// The former primary's last record must end exactly here, or it has diverged.
    case dependsOnCheckpointEnd(switchpoint: LSN)
    case unknown(String)
}

/// A part of one timeline that the WAL of both servers should have in common.
package struct SharedLog: Sendable, Hashable {
    package var timeline: Timeline
    package var begin: LSN
    package var end: LSN

    package init(timeline: Timeline, begin: LSN, end: LSN) {
        self.timeline = timeline
        self.begin = begin
        self.end = end
    }
}

/// Whether the WAL of two servers agrees where it should.
package enum LogComparison: Sendable, Hashable {
    case equal
    /// Two pieces of WAL with the same timeline number differ in the part that begins here.
    case different(at: LSN)
    /// The bytes no longer exist, or may not be read.
    case unknown(String)
}

package enum DivergenceCheck {
    /// `history`: where the timelines before the leader's ended, oldest first; needed when the leader's is newer
    /// (HA-237). `ownHistory`: those before this server's, nil when the file is lost. `leaderEnd`: where the leader's WAL ended
    /// when it was asked, after the local position was known.
    package static func judge(
        _ local: LocalPosition, leaderTimeline: Timeline, history: TimelineHistory?,
        ownHistory: TimelineHistory? = nil, leaderEnd: LSN? = nil
    ) -> DivergenceVerdict {
        let own = local.timeline
        if own > leaderTimeline {
            return .diverged(because: "our timeline \(own) is newer than the leader's \(leaderTimeline)")
        }
        if own == leaderTimeline {
            return fork(of: local, history: history, ownHistory: ownHistory, leaderEnd: leaderEnd)
                .map { .forked(because: $0) } ?? .same
        }
        guard let history, !history.rows.isEmpty else {
            return .unknown("the leader has no history of its timeline \(leaderTimeline)")
        }
        guard let row = history.rows.first(where: { $0.timeline == own }) else {
            return .diverged(because: "our timeline \(own) is no part of the leader's history")
        }
        if let ownHistory, let difference = difference(ownHistory, history, before: own) {
            return .diverged(because: difference)
        }
        let switchpoint = row.switchpoint
        switch local {
        case .standby(_, let replayed):
            return replayed > switchpoint
                ? .diverged(because: "we replayed \(replayed), timeline \(own) ended at \(switchpoint)") : .same
        case .formerPrimary(_, let checkpoint):
            return checkpoint >= switchpoint
                ? .diverged(because: "our checkpoint is at \(checkpoint), timeline \(own) ended at \(switchpoint)")
                : .dependsOnCheckpointEnd(switchpoint: switchpoint)
        }
    }

    /// The last piece of WAL that both servers have in common by its timeline number, which is where pg_rewind would begin: its
    /// bytes are worth comparing. Nil when there is none. The parameters are those of
    /// ``judge(_:leaderTimeline:history:ownHistory:leaderEnd:)``.
    package static func shared(
        _ local: LocalPosition, leaderTimeline: Timeline, history: TimelineHistory?,
        ownHistory: TimelineHistory? = nil, leaderEnd: LSN? = nil
    ) -> SharedLog? {
        let end =
            switch local {
            case .standby(_, let replayed): replayed
            case .formerPrimary(_, let checkpoint): checkpoint
            }
        // Where one history is lost, the other has to do for both.
        let ours = (ownHistory ?? history).parts(until: local.timeline, end: end)
        let theirs = (history ?? ownHistory).parts(until: leaderTimeline, end: leaderEnd ?? end)
        var common: SharedLog?
        for (mine, their) in zip(ours, theirs) {
            guard mine.timeline == their.timeline, mine.begin == their.begin else { break }
            common = SharedLog(timeline: mine.timeline, begin: mine.begin, end: min(mine.end, their.end))
        }
        return common.flatMap { $0.begin < $0.end ? $0 : nil }
    }

    /// The files of a stopped server may know of later timelines than its control data: it has received them, and will follow
    /// them as soon as it starts. Returns what has to be compared before they can be taken for the leader's; nil: they are not.
    package static func unreplayed(
        after local: LocalPosition, newest: Timeline, _ own: TimelineHistory, leaderTimeline: Timeline,
        history: TimelineHistory?
    ) -> [SharedLog]? {
        let theirs = history.parts(until: leaderTimeline, end: LSN(.max))
        var pieces: [SharedLog] = []
        for mine in TimelineHistory?.some(own).parts(until: newest, end: LSN(.max))
        where mine.timeline > local.timeline {
            guard theirs.contains(where: { $0.timeline == mine.timeline && $0.begin == mine.begin }) else { return nil }
            // The first record of a timeline tells when it was begun, and no commit has room before its end.
            let end = LSN(mine.begin.rawValue + firstRecord)
            pieces.append(SharedLog(timeline: mine.timeline, begin: mine.begin, end: end))
        }
        return pieces
    }

    private static let firstRecord: UInt64 = 80

    /// Takes in what the bytes of ``shared(_:leaderTimeline:history:ownHistory:leaderEnd:)`` say. Numbers can't tell apart two
    /// promotions that began at the same position; neither can pg_rewind, which would keep WAL that the leader never had.
    package static func judge(
        _ verdict: DivergenceVerdict, bytes: LogComparison, of part: SharedLog
    ) -> DivergenceVerdict {
        guard case .different(let place) = bytes else { return verdict }
        if case .forked = verdict { return verdict }
        return .forked(
            because: "our timeline \(part.timeline) is another one than the leader's: the WAL differs at \(place)")
    }

    /// Members that are cut off from each other may give the same number to their promotions. Returns why this server's timeline
    /// is another one than the leader's of the same number; nil when nothing says so.
    private static func fork(
        of local: LocalPosition, history: TimelineHistory?, ownHistory: TimelineHistory?, leaderEnd: LSN?
    ) -> String? {
        let own = local.timeline
        if let history, let ownHistory, let difference = difference(ownHistory, history, before: own) {
            return difference
        }
        switch local {
        case .formerPrimary(_, let checkpoint):
            // A member that takes over begins a new timeline, so no other leader continues a former primary's own one.
            // Only timeline 1 is not begun by a promotion: a copy of a stopped primary's files belongs to it.
            if own > Timeline(1) { return "this server has written timeline \(own), and so has the leader" }
            return end(leaderEnd, isBehind: checkpoint, own)
        case .standby(_, let replayed): return end(leaderEnd, isBehind: replayed, own)
        }
    }

    /// A primary sends only WAL that it has written, so a position beyond its end comes from another server.
    private static func end(_ leaderEnd: LSN?, isBehind position: LSN, _ timeline: Timeline) -> String? {
        guard let leaderEnd, position > leaderEnd else { return nil }
        return "we are at \(position) of timeline \(timeline), the leader only at \(leaderEnd)"
    }

    /// Where two histories of the timelines before `timeline` differ; nil when they don't.
    private static func difference(
        _ own: TimelineHistory, _ leader: TimelineHistory, before timeline: Timeline
    ) -> String? {
        let (ours, theirs) = (own.rows.filter { $0.timeline < timeline }, leader.rows.filter { $0.timeline < timeline })
        func parts(_ rows: [TimelineHistory.Row]) -> String {
            rows.map { "\($0.timeline) ended at \($0.switchpoint)" }.joined(separator: ", ")
        }
        guard parts(ours) != parts(theirs) else { return nil }
        return "our timeline \(timeline) is another one than the leader's: before ours \(parts(ours)); "
            + "before theirs \(parts(theirs))"
    }

    /// The rest of ``DivergenceVerdict/dependsOnCheckpointEnd(switchpoint:)``. An end that can't be read is taken as
    /// diverged: following wrongly destroys the standby, rewinding needlessly costs a moment.
    package static func judge(checkpointEnd: LSN?, switchpoint: LSN) -> DivergenceVerdict {
        guard let checkpointEnd else { return .diverged(because: "the end of our last checkpoint can't be read") }
        return checkpointEnd == switchpoint
            ? .same : .diverged(because: "our WAL ends at \(checkpointEnd), the leader left it at \(switchpoint)")
    }
}

extension TimelineHistory? {
    /// The whole WAL of a server that is on `timeline`, piece by piece.
    fileprivate func parts(until timeline: Timeline, end: LSN) -> [SharedLog] {
        var parts: [SharedLog] = []
        for row in self?.rows ?? [] where row.timeline < timeline {
            parts.append(SharedLog(timeline: row.timeline, begin: parts.last?.end ?? .zero, end: row.switchpoint))
        }
        return parts + [SharedLog(timeline: timeline, begin: parts.last?.end ?? .zero, end: end)]
    }
}
