// The timelines in a WAL archive, and which of them continue each other.

import PatroniClusterModel

/// A failover continues a timeline. A point-in-time recovery starts a new branch and abandons the rest of the old one.
struct TimelineTree: Sendable {
    /// The timelines that have segments in the archive, oldest first. A recovery can follow only these: without a
    /// timeline's first segment, PostgreSQL would replay the parent timeline's segment past the fork.
    let timelines: [Timeline]
    private let histories: [Timeline: TimelineHistory]

    /// The reason that PostgreSQL writes to a history file when a standby is promoted.
    static let promotionReason = "no recovery target specified"

    init(histories: [Timeline: TimelineHistory]) {
        self.histories = histories
        timelines = histories.keys.sorted()
    }

    func history(of timeline: Timeline) -> TimelineHistory? { histories[timeline] }

    /// Returns the newest timeline that descends from `timeline` through promotions only.
    func tip(from timeline: Timeline) -> Timeline? {
        timelines.last { candidate in
            let forks = histories[candidate]?.rows.drop { $0.timeline != timeline } ?? []
            return candidate == timeline || !forks.isEmpty && forks.allSatisfy { $0.reason == Self.promotionReason }
        }
    }

    /// The runs of consecutive timelines that have the same tip, oldest first. Each run is a period during which the
    /// cluster stayed on one branch.
    var periods: [[Timeline]] {
        var periods: [[Timeline]] = []
        for timeline in timelines {
            if let previous = periods.last?.last, tip(from: previous) == tip(from: timeline) {
                periods[periods.count - 1].append(timeline)
            } else {
                periods.append([timeline])
            }
        }
        return periods
    }
}
