// Detects a primary whose storage has failed. Such a server still responds from memory, but its WAL is no longer
// flushed.

import PatroniClusterModel
import PatroniSupport

/// Measures how long pending WAL has gone without any flush progress.
struct FlushStallDetector: Sendable {
    private var flushed: LSN?
    private var stalledSince: Moment?

    /// Records a sample. Returns how long WAL has been pending without flush progress, or nil if none is pending.
    mutating func record(flushed: LSN, inserted: LSN, at now: Moment) -> Duration? {
        // Ignore a small difference between the insert and flush LSNs. At the start of a WAL page, the insert LSN is
        // already past the page header even though no record is waiting to be flushed.
        guard inserted.rawValue > flushed.rawValue + 64 else {
            (self.flushed, stalledSince) = (nil, nil)
            return nil
        }
        if let stalledSince, self.flushed == flushed { return now - stalledSince }
        (self.flushed, stalledSince) = (flushed, now)
        return .zero
    }

    /// Restarts the measurement after a harmless stall. WAL can stay unflushed because a transaction is still open or
    /// the WAL writer is sleeping.
    mutating func reset() { (flushed, stalledSince) = (nil, nil) }

    /// How long WAL can stay unflushed before the agent tests the storage with a small write. A healthy disk flushes in
    /// less time.
    static let stallDurationBeforeWriteTest: Duration = .seconds(5)
}
