// Detects that the clones for which a backup is waiting have stopped making progress.

import PatroniClusterModel
import PatroniSupport

struct CloneProgressTracker: Sendable {
    /// A clone of a few terabytes advances by one percent within this time.
    static let timeout = Duration.seconds(900)

    /// A clone that fails and starts again makes no progress until it passes its earlier percentage.
    private var highestPercentage = 0
    private var advancedAt: Moment

    init(at now: Moment) { advancedAt = now }

    /// Records the members' progress, and returns whether a clone is running and has advanced recently.
    mutating func isAdvancing(_ members: [Member], at now: Moment) -> Bool {
        let clones = members.filter { $0.state == .creatingReplica }
        if let percentage = clones.compactMap(\.rebuild?.percentage).max(), percentage > highestPercentage {
            (highestPercentage, advancedAt) = (percentage, now)
        }
        return !clones.isEmpty && now < advancedAt + Self.timeout
    }
}
