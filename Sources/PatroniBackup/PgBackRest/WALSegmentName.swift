// The names of WAL segments, and a compact set of them.

import PatroniClusterModel
import PatroniPostgres
import PatroniSupport

/// The name of a WAL segment file. Names are ordered by timeline, and then by position.
package struct WALSegmentName: Sendable, Hashable, Comparable, CustomStringConvertible {
    package let timeline: Timeline
    fileprivate let high: UInt32
    fileprivate var low: UInt32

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

    package static func < (one: Self, other: Self) -> Bool {
        (one.timeline, one.high, one.low) < (other.timeline, other.high, other.low)
    }
}

/// Stores each run of consecutive names as one entry, which covers up to 4 GB of WAL. Iteration starts with the highest name.
package struct WALSegmentSet: Sendable, Sequence {
    private struct Run {
        let first: WALSegmentName
        var last: WALSegmentName
    }

    /// Disjoint, and in ascending order.
    private var runs: [Run] = []

    package var isEmpty: Bool { runs.isEmpty }
    package var highest: WALSegmentName? { runs.last?.last }
    package var timelines: Set<Timeline> { Set(runs.lazy.map(\.first.timeline)) }

    package func contains(_ segment: WALSegmentName) -> Bool {
        let index = indexOfFirstRun(after: segment)
        return index > 0 && segment <= runs[index - 1].last
    }

    mutating func insert(_ segment: WALSegmentName) {
        if contains(segment) { return }
        let index = indexOfFirstRun(after: segment)
        if index > 0, case let last = runs[index - 1].last,
            (last.timeline, last.high) == (segment.timeline, segment.high), last.low == segment.low - 1
        {
            runs[index - 1].last = segment
        } else {
            runs.insert(Run(first: segment, last: segment), at: index)
        }
    }

    package func makeIterator() -> some IteratorProtocol<WALSegmentName> {
        runs.reversed().lazy.flatMap { run in
            (run.first.low...run.last.low).reversed().lazy.map { low in
                var segment = run.first
                segment.low = low
                return segment
            }
        }.makeIterator()
    }

    private func indexOfFirstRun(after segment: WALSegmentName) -> Int {
        var (start, end) = (0, runs.count)
        while start < end {
            let middle = (start + end) / 2
            if runs[middle].first <= segment { start = middle + 1 } else { end = middle }
        }
        return start
    }
}
