// The model of a server's WAL, which records the promotion that produced each LSN range.

import PatroniClusterModel

/// The unique ID of a promotion, used to label the WAL that the new primary writes. Timeline IDs are not unique,
/// because two promotions can choose the same one.
package struct ModelPromotionID: Sendable, Hashable {
    package let number: Int
    package init(_ number: Int) { self.number = number }
}

/// A server's WAL as a sequence of branches, which are LSN ranges written by one primary. Bootstrapping creates the
/// first branch, and each promotion adds one.
package struct ModelWAL: Sendable, Hashable {
    package struct Branch: Sendable, Hashable {
        package var promotionID: ModelPromotionID
        package var timeline: Timeline
        package var start: LSN
        package var end: LSN
    }

    /// The branches. There is at least one, and each starts where the previous one ends.
    package private(set) var branches: [Branch]

    package init(promotionID: ModelPromotionID, start: LSN) {
        branches = [Branch(promotionID: promotionID, timeline: Timeline(1), start: start, end: start)]
    }

    private var lastBranchIndex: Int { branches.count - 1 }
    package var currentBranch: Branch { branches[lastBranchIndex] }
    package var end: LSN { branches[lastBranchIndex].end }
    package var timeline: Timeline { branches[lastBranchIndex].timeline }
    package var promotionID: ModelPromotionID { branches[lastBranchIndex].promotionID }

    mutating func extend(to position: LSN) {
        if position > branches[lastBranchIndex].end { branches[lastBranchIndex].end = position }
    }

    mutating func beginBranch(_ writer: ModelPromotionID, _ timeline: Timeline) {
        branches.append(Branch(promotionID: writer, timeline: timeline, start: end, end: end))
    }

    /// Copies the WAL of `other` up to `position`, which must not precede the end of this WAL.
    mutating func copyWAL(from other: ModelWAL, upTo position: LSN) {
        if other.branches.count == branches.count {
            extend(to: min(position, other.end))
            return
        }
        self = other.upTo(position)
    }

    /// Returns the WAL before `position`. A branch that starts exactly at `position` is excluded.
    func upTo(_ position: LSN) -> ModelWAL {
        var cut = self
        while cut.branches.count > 1, cut.currentBranch.start >= position { cut.branches.removeLast() }
        if position < cut.end { cut.branches[cut.lastBranchIndex].end = max(position, cut.currentBranch.start) }
        return cut
    }

    /// Returns the WAL without the timelines after `timeline`.
    func upTo(_ timeline: Timeline) -> ModelWAL {
        var cut = self
        while cut.branches.count > 1, cut.timeline > timeline { cut.branches.removeLast() }
        return cut
    }

    /// Returns whether `other` contains all of this WAL at the same LSNs.
    func isPrefix(of other: ModelWAL) -> Bool {
        guard branches.count <= other.branches.count else { return false }
        for index in branches.indices {
            let (mine, theirs) = (branches[index], other.branches[index])
            guard mine.promotionID == theirs.promotionID else { return false }
            if index == lastBranchIndex { return mine.end <= theirs.end }
            guard mine.end == theirs.end else { return false }
        }
        return true
    }

    /// Returns whether this WAL differs from `other` only in the first record of its newest timeline. That record
    /// contains nothing but the time of the promotion.
    func differsOnlyInFirstRecord(from other: ModelWAL, firstRecord: UInt64) -> Bool {
        guard branches.count <= other.branches.count, branches.count > 1 else { return false }
        let theirs = other.branches[lastBranchIndex]
        return branches[lastBranchIndex - 1].promotionID == other.branches[lastBranchIndex - 1].promotionID
            && currentBranch.timeline == theirs.timeline
            && currentBranch.start == theirs.start && end <= theirs.end
            && end.rawValue <= currentBranch.start.rawValue + firstRecord
    }

    /// Returns the LSN up to which this WAL and `other` are identical.
    func commonEnd(with other: ModelWAL) -> LSN {
        var common = LSN.zero
        for (mine, theirs) in zip(branches, other.branches) {
            guard mine.promotionID == theirs.promotionID else { break }
            common = min(mine.end, theirs.end)
            if mine.end != theirs.end { break }
        }
        return common
    }

    /// Like `commonEnd`, but based only on timeline IDs and LSNs, which is all that pg_rewind compares.
    func commonEndByTimelineIDs(with other: ModelWAL) -> LSN {
        var common = LSN.zero
        for (mine, theirs) in zip(branches, other.branches) {
            guard mine.timeline == theirs.timeline, mine.start == theirs.start else { break }
            common = min(mine.end, theirs.end)
        }
        return common
    }

    /// Returns whether the same promotion started `timeline` in this WAL and in `other`.
    func sharesPromotion(with other: ModelWAL, on timeline: Timeline) -> Bool {
        branches.last { $0.timeline == timeline }?.promotionID
            == other.branches.last { $0.timeline == timeline }?.promotionID
    }

    /// Returns whether this WAL contains everything up to `position` that the primary with this promotion ID wrote.
    package func contains(_ writer: ModelPromotionID, upTo position: LSN) -> Bool {
        for branch in branches.reversed() where branch.promotionID == writer { return branch.end >= position }
        return false
    }

    package func contains(_ writer: ModelPromotionID) -> Bool { branches.contains { $0.promotionID == writer } }

    /// The contents of PostgreSQL's timeline history file: the LSN at which each earlier timeline ended. The last row
    /// also has a promotion time, which is unique for each promotion.
    package var history: TimelineHistory {
        var rows = branches.dropLast().map {
            TimelineHistory.Row(timeline: $0.timeline, switchpoint: $0.end, reason: "no recovery target specified")
        }
        if !rows.isEmpty { rows[rows.count - 1].time = "promotion \(promotionID.number)" }
        return TimelineHistory(rows: rows)
    }

    /// Returns whether PostgreSQL would let a replica with this WAL stream from `upstream`. PostgreSQL compares only
    /// timeline IDs and LSNs, so it cannot distinguish two promotions that chose the same timeline ID.
    func isPrefixByTimelineIDs(of upstream: ModelWAL) -> Bool {
        guard let row = upstream.branches.last(where: { $0.timeline == timeline }) else { return false }
        return end <= row.end
    }
}
