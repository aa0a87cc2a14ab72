// The WAL files in an archive, and the sequence of segments that leads to a timeline.

import PatroniClusterModel
import PatroniPostgres
import PatroniSupport

/// The files in one database's WAL archive.
package struct ArchivedWAL: Sendable {
    /// The complete segments.
    package private(set) var segments = WALSegmentSet()
    /// The timelines that have a history file.
    package private(set) var historyFiles: Set<Timeline> = []

    /// Adds an entry of `pgbackrest repo-ls`.
    mutating func add(_ path: String) {
        let name = path.split(separator: "/").last ?? ""
        if name.hasSuffix(".history"), let number = UInt32(name.prefix(8), radix: 16) {
            historyFiles.insert(Timeline(number))
        } else if let segment = WALSegmentName(archivedAs: name) {
            segments.insert(segment)
        }
    }
}

extension WALSegmentName {
    /// Returns nil unless the file is a complete segment, whose name pgBackRest follows with a checksum.
    init?(archivedAs fileName: some StringProtocol) {
        guard !fileName.hasSuffix(".tmp") else { return nil }
        self.init(fileName.prefix { $0 != "-" })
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
        while archive.segments.contains(segment(next)) { next += 1 }
        return next == number(of: first) ? nil : segment(next - 1)
    }
}
