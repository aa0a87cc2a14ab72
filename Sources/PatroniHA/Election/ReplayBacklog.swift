// The WAL that a replica must replay before its promotion can complete.

import PatroniClusterModel

/// The order of magnitude of the unreplayed WAL. Backlogs below 16 MB are equal, because replaying them takes less time
/// than waiting for another member.
struct ReplayBacklog: Comparable {
    private let magnitude: Int

    init(position: LSN, replayed: LSN) {
        let segments = position < replayed ? 0 : (position.rawValue - replayed.rawValue) >> 24
        magnitude = UInt64.bitWidth - segments.leadingZeroBitCount
    }

    static func < (left: Self, right: Self) -> Bool { left.magnitude < right.magnitude }
}

extension Situation {
    var replayBacklog: ReplayBacklog {
        ReplayBacklog(position: ownLSN, replayed: runningServer?.standby?.replayed ?? ownLSN)
    }

    /// Returns the backlog of a member that has this member's LSN. An unknown backlog counts as equal.
    func replayBacklog(ofMemberThatReplayed replayed: LSN?) -> ReplayBacklog {
        replayed.map { ReplayBacklog(position: ownLSN, replayed: $0) } ?? replayBacklog
    }
}
