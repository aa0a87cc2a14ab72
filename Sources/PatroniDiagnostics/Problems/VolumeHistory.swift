// Estimates when a volume will be full, and determines what fills it.

import PatroniClusterModel
import PatroniSupport

/// The space on one volume, in bytes. As in `df`, the blocks that are reserved for root do not count.
package struct VolumeUsage: Sendable, Hashable {
    package var used: Int64
    package var available: Int64

    package init(used: Int64, available: Int64) { (self.used, self.available) = (used, available) }

    package var size: Int64 { used + available }
    package var percentage: Int { Int((100 * Double(used) / Double(max(1, size))).rounded(.up)) }
}

/// What PostgreSQL stores on a volume.
package enum SpaceConsumer: Sendable, Hashable {
    /// The slot that retains the most WAL.
    case slot(String)
    case archive
    case tables
    case temporaryFiles

    var retainsWAL: Bool {
        switch self {
        case .slot, .archive: true
        case .tables, .temporaryFiles: false
        }
    }
}

package struct VolumeHistory: Sendable {
    private struct Sample {
        var used: Int64
        var consumers: [SpaceConsumer: Int64]
        let firstSeen: Moment
        /// The last time at which the usage was within one step of `used`.
        var lastSeen: Moment
    }

    /// Samples are taken by change and not by time, so that the same number of them covers any rate of growth.
    private var samples: [Sample] = []
    private static let capacity = 64

    package init() {}

    private static func step(_ usage: VolumeUsage) -> Int64 { max(usage.size / 400, 4 << 20) }
    /// The growth over which a rate is measured. WAL grows in whole segments, so it spans several of them.
    private static func span(_ usage: VolumeUsage) -> Int64 { max(usage.size / 50, 64 << 20) }

    /// Whether ``record(_:consumers:at:)`` needs the consumers' sizes, which are expensive to measure.
    package func hasChanged(to usage: VolumeUsage) -> Bool {
        samples.last.map { abs(usage.used - $0.used) >= Self.step(usage) } ?? false
    }

    package mutating func record(_ usage: VolumeUsage, consumers: [SpaceConsumer: Int64], at now: Moment) {
        if samples.isEmpty || hasChanged(to: usage) {
            samples.append(Sample(used: usage.used, consumers: consumers, firstSeen: now, lastSeen: now))
            samples = samples.suffix(Self.capacity)
        } else {
            samples[samples.count - 1].lastSeen = now
        }
    }

    /// `consumers` are the current sizes, as far as they are known.
    package func report(on path: String, _ usage: VolumeUsage, consumers: [SpaceConsumer: Int64], at now: Moment)
        -> VolumeReport
    {
        var report = VolumeReport(path: path, usage: usage)
        guard let start = startOfGrowth(to: usage, at: now) else {
            report.cause = Self.largest(consumers.filter { $0.key.retainsWAL && $0.value >= usage.size / 10 })
            return report
        }
        let growth = Double(usage.used - samples[start].used)
        report.timeUntilFull = (now - samples[start].lastSeen) * (Double(usage.available) / growth)
        let current = Sample(used: usage.used, consumers: consumers, firstSeen: now, lastSeen: now)
        let shares = Self.sharesOfGrowth(in: samples[start...] + [current])
        report.cause = Self.largest(shares.filter { $0.value >= 0.3 })
        return report
    }

    /// Returns the index of the sample from which to measure the rate, or nil if the usage is not growing.
    private func startOfGrowth(to usage: VolumeUsage, at now: Moment) -> Int? {
        let span = Self.span(usage)
        guard let start = samples.lastIndex(where: { $0.used <= usage.used - span }), let last = samples.last,
            samples[start...].allSatisfy({ $0.used < usage.used + span / 2 })
        else { return nil }
        let idle = hasChanged(to: usage) ? .zero : now - last.firstSeen
        return idle < max(.seconds(60), (last.firstSeen - samples[start].lastSeen) / 2) ? start : nil
    }

    /// A consumer that is missing from a sample was not measured, except that a slot might not have existed yet.
    private static func sharesOfGrowth(in samples: ArraySlice<Sample>) -> [SpaceConsumer: Double] {
        var shares: [SpaceConsumer: Double] = [:]
        guard let start = samples.first, let current = samples.last else { return shares }
        for consumer in Set(samples.flatMap(\.consumers.keys)) {
            var points = samples.compactMap { sample in sample.consumers[consumer].map { (sample.used, $0) } }
            if consumer.retainsWAL {
                points = [start, current].map { ($0.used, $0.consumers[consumer] ?? 0) }
            }
            guard let first = points.first, let last = points.last, last.0 > first.0 else { continue }
            shares[consumer] = Double(last.1 - first.1) / Double(last.0 - first.0)
        }
        return shares
    }

    private static func largest<Size: Comparable>(_ sizes: [SpaceConsumer: Size]) -> SpaceConsumer? {
        sizes.max { $0.value < $1.value }?.key
    }
}
