// The WAL files in an archive, and the sequence of segments that leads to a timeline.

import PatroniClusterModel
import PatroniPostgres
import PatroniSupport

/// The name of a WAL segment file.
package struct WALSegmentName: Sendable, Hashable, CustomStringConvertible {
    package let timeline: Timeline
    private let high: UInt32
    private let low: UInt32

    package init?(_ name: some StringProtocol) {
        guard name.utf8.count == 24, let timeline = UInt32(name.prefix(8), radix: 16),
            let high = UInt32(name.dropFirst(8).prefix(8), radix: 16), let low = UInt32(name.suffix(8), radix: 16)
        else { return nil }
        (self.timeline, self.high, self.low) = (Timeline(timeline), high, low)
    }

    package init(_ timeline: Timeline, number: UInt64, segmentSize: UInt64) {
        let (high, low) = number.quotientAndRemainder(dividingBy: (1 << 32) / segmentSize)
        (self.timeline, self.high, self.low) = (timeline, UInt32(clamping: high), UInt32(low))
    }

    /// Returns the segment's position in the WAL, counted in segments.
    package func number(segmentSize: UInt64) -> UInt64 { UInt64(high) * ((1 << 32) / segmentSize) + UInt64(low) }

    package var description: String { [timeline.rawValue, high, low].map(\.walFileNameComponent).joined() }
}

/// The files in one database's WAL archive.
package struct ArchivedWAL: Sendable, Hashable {
    /// The complete segments, each with the time at which it was archived.
    package var segments: [WALSegmentName: WallTime] = [:]
    /// The timelines that have a history file.
    package var historyFiles: Set<Timeline> = []

    /// Parses the output of `pgbackrest repo-ls --recurse --output=json`.
    init(listing: JSON) {
        for (path, entry) in listing.object?.pairs ?? [] where entry["type"] == "file" {
            let name = path.split(separator: "/").last ?? ""
            if name.hasSuffix(".history"), let number = UInt32(name.prefix(8), radix: 16) {
                historyFiles.insert(Timeline(number))
            } else if !name.hasSuffix(".tmp"), let segment = WALSegmentName(name.prefix { $0 != "-" }) {
                segments[segment] = WallTime(secondsSince1970: entry["time"]?.int ?? 0)
            }
        }
    }
}

/// A timeline with its ancestors. It determines which segment files a recovery to that timeline reads.
package struct WALLineage: Sendable, Hashable {
    package let timeline: Timeline
    /// The ancestors of the timeline, with ascending switchpoints.
    package let history: TimelineHistory
    package let segmentSize: UInt64

    package init(timeline: Timeline, history: TimelineHistory, segmentSize: UInt64) {
        (self.timeline, self.history, self.segmentSize) = (timeline, history.withoutUnreachedTimelines, segmentSize)
    }

    /// Returns the file that holds segment `number`. The segment in which a timeline ends is read from its successor.
    package func segment(_ number: UInt64) -> WALSegmentName {
        let owner = history.rows.first { number < $0.switchpoint.rawValue / segmentSize }?.timeline ?? timeline
        return WALSegmentName(owner, number: number, segmentSize: segmentSize)
    }

    /// Returns the timelines on which a replica requests segment `number`, in order.
    package func timelines(inSegment number: UInt64) -> [Timeline] {
        history.rows.filter { $0.switchpoint.rawValue / segmentSize == number }.map(\.timeline) + [
            segment(number).timeline
        ]
    }

    package func number(of segment: WALSegmentName) -> UInt64 { segment.number(segmentSize: segmentSize) }

    /// Returns false for a segment of a timeline, or of the end of a timeline, that this lineage has abandoned.
    package func contains(_ segment: WALSegmentName) -> Bool { self.segment(number(of: segment)) == segment }

    /// Returns the last segment that a recovery from `first` reaches before a file is missing. Returns nil if `first`
    /// is missing.
    package func lastConsecutiveSegment(from first: WALSegmentName, in archive: ArchivedWAL) -> WALSegmentName? {
        var next = number(of: first)
        while archive.segments[segment(next)] != nil { next += 1 }
        return next == number(of: first) ? nil : segment(next - 1)
    }
}
