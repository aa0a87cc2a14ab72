// The model of a server's WAL: the writer of each part, and where the parts meet.

import PatroniClusterModel

/// Distinguishes two promotions that chose the same timeline number; PostgreSQL itself can't.
package struct ModelWriter: Sendable, Hashable {
    package let number: Int
    package init(_ number: Int) { self.number = number }
}

/// Branches in order: the cluster's creation makes the first, every promotion the next.
package struct ModelLog: Sendable, Hashable {
    package struct Branch: Sendable, Hashable {
        package var writer: ModelWriter
        package var timeline: Timeline
        package var start: LSN
        package var end: LSN
    }

    /// Never empty; each branch begins where the one before it ends.
    package private(set) var branches: [Branch]

    package init(writer: ModelWriter, start: LSN) {
        branches = [Branch(writer: writer, timeline: Timeline(1), start: start, end: start)]
    }

    private var last: Int { branches.count - 1 }
    package var branch: Branch { branches[last] }
    package var end: LSN { branches[last].end }
    package var timeline: Timeline { branches[last].timeline }
    package var writer: ModelWriter { branches[last].writer }

    mutating func extend(to position: LSN) { if position > branches[last].end { branches[last].end = position } }

    mutating func begin(_ writer: ModelWriter, _ timeline: Timeline) {
        branches.append(Branch(writer: writer, timeline: timeline, start: end, end: end))
    }

    /// Takes over `other` up to `position`, which is never before this WAL's own end.
    mutating func take(_ other: ModelLog, upTo position: LSN) {
        if other.branches.count == branches.count {
            extend(to: min(position, other.end))
            return
        }
        self = other.upTo(position)
    }

    /// The part before `position`. A branch that begins exactly there is not part of it yet.
    func upTo(_ position: LSN) -> ModelLog {
        var cut = self
        while cut.branches.count > 1, cut.branch.start >= position { cut.branches.removeLast() }
        if position < cut.end { cut.branches[cut.last].end = max(position, cut.branch.start) }
        return cut
    }

    /// The WAL without the timelines after this one.
    func upTo(_ timeline: Timeline) -> ModelLog {
        var cut = self
        while cut.branches.count > 1, cut.timeline > timeline { cut.branches.removeLast() }
        return cut
    }

    /// Whether `other` contains all of this WAL at the same positions.
    func isBeginning(of other: ModelLog) -> Bool {
        guard branches.count <= other.branches.count else { return false }
        for index in branches.indices {
            let (mine, theirs) = (branches[index], other.branches[index])
            guard mine.writer == theirs.writer else { return false }
            if index == last { return mine.end <= theirs.end }
            guard mine.end == theirs.end else { return false }
        }
        return true
    }

    /// Whether the only difference is the first record of the newest timeline, which holds just the time of the promotion.
    func differsByBeginningOnly(from other: ModelLog, firstRecord: UInt64) -> Bool {
        guard branches.count <= other.branches.count, branches.count > 1 else { return false }
        let theirs = other.branches[last]
        return branches[last - 1].writer == other.branches[last - 1].writer && branch.timeline == theirs.timeline
            && branch.start == theirs.start && end <= theirs.end && end.rawValue <= branch.start.rawValue + firstRecord
    }

    /// The position up to which both are the same.
    func commonEnd(with other: ModelLog) -> LSN {
        var common = LSN.zero
        for (mine, theirs) in zip(branches, other.branches) {
            guard mine.writer == theirs.writer else { break }
            common = min(mine.end, theirs.end)
            if mine.end != theirs.end { break }
        }
        return common
    }

    /// The same by timeline numbers and positions alone, which is all that pg_rewind compares.
    func apparentCommonEnd(with other: ModelLog) -> LSN {
        var common = LSN.zero
        for (mine, theirs) in zip(branches, other.branches) {
            guard mine.timeline == theirs.timeline, mine.start == theirs.start else { break }
            common = min(mine.end, theirs.end)
        }
        return common
    }

    /// Whether the same writer began this timeline in both.
    func agrees(with other: ModelLog, on timeline: Timeline) -> Bool {
        branches.last { $0.timeline == timeline }?.writer == other.branches.last { $0.timeline == timeline }?.writer
    }

    /// Whether this WAL holds everything that `writer` wrote up to `position`.
    package func holds(_ writer: ModelWriter, upTo position: LSN) -> Bool {
        for branch in branches.reversed() where branch.writer == writer { return branch.end >= position }
        return false
    }

    package func holds(_ writer: ModelWriter) -> Bool { branches.contains { $0.writer == writer } }

    /// PostgreSQL's history file: where the timelines before the newest one ended, and when each row was written. No two
    /// promotions happen at the same time.
    package var history: TimelineHistory {
        var rows = branches.dropLast().map {
            TimelineHistory.Row(timeline: $0.timeline, switchpoint: $0.end, reason: "no recovery target specified")
        }
        if !rows.isEmpty { rows[rows.count - 1].time = "promotion \(writer.number)" }
        return TimelineHistory(rows: rows)
    }

    /// What PostgreSQL finds when a standby with this WAL asks `upstream` for more: it compares timeline numbers and
    /// positions, because it doesn't know the writers.
    func looksLikeBeginning(of upstream: ModelLog) -> Bool {
        guard let row = upstream.branches.last(where: { $0.timeline == timeline }) else { return false }
        return end <= row.end
    }
}
