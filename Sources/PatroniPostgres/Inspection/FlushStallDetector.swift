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
        // The insert LSN includes a page header before any record follows it, so a small difference is ignored.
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

    /// A delay longer than any healthy disk needs. After it, a small test write checks the storage.
    static let threshold: Duration = .seconds(5)
}
