// The recent history of a server's end-of-WAL LSN. To model network latency, other servers read the LSN as it was one
// network delay earlier.

import PatroniClusterModel

/// LSNs over time, interpolated between samples. Only the last few seconds are kept.
struct ModelLSNHistory: Sendable {
    private struct Sample {
        var at: Int64
        var position: UInt64
    }

    private var samples: [Sample] = []
    private var oldestSampleIndex = 0

    private static let minimumSampleSpacingNanoseconds: Int64 = 20_000_000
    private static let retentionNanoseconds: Int64 = 4_000_000_000

    init(at: Int64, _ position: LSN) { reset(at: at, position) }

    /// Replaces all samples with one new sample. Call it when the WAL is replaced or the server restarts.
    mutating func reset(at: Int64, _ position: LSN) {
        samples.removeAll(keepingCapacity: true)
        oldestSampleIndex = 0
        samples.append(Sample(at: at, position: position.rawValue))
    }

    /// Repeats the last LSN as a sample at time `until`, so that the next change appears as a jump instead of a gradual
    /// increase.
    mutating func keepLSNConstant(until: Int64) {
        guard let last = samples.last, last.at < until else { return }
        record(at: until, LSN(last.position))
    }

    mutating func record(at: Int64, _ position: LSN) {
        let sample = Sample(at: at, position: position.rawValue)
        let count = samples.count
        if count - oldestSampleIndex >= 2, samples[count - 1].position == sample.position,
            samples[count - 2].position == sample.position
        {
            samples[count - 1].at = at
            return
        }
        // Merge samples that are close together, so that a burst of activity does not exhaust memory.
        if count - oldestSampleIndex >= 2, at - samples[count - 2].at < Self.minimumSampleSpacingNanoseconds {
            samples[count - 1] = sample
        } else {
            samples.append(sample)
        }
        while samples.count - oldestSampleIndex > 2, samples[oldestSampleIndex + 1].at < at - Self.retentionNanoseconds
        { oldestSampleIndex += 1 }
        if oldestSampleIndex > 64 {
            samples.removeFirst(oldestSampleIndex)
            oldestSampleIndex = 0
        }
    }

    func position(at: Int64) -> LSN {
        var index = samples.count - 1
        if at >= samples[index].at { return LSN(samples[index].position) }
        while index > oldestSampleIndex, samples[index - 1].at > at { index -= 1 }
        guard index > oldestSampleIndex else { return LSN(samples[oldestSampleIndex].position) }
        let (before, after) = (samples[index - 1], samples[index])
        let fraction = Double(at - before.at) / Double(after.at - before.at)
        return LSN(before.position + UInt64(Double(after.position - before.position) * fraction))
    }
}
