// A primary whose disk is dead goes on answering from memory. It shows in WAL that is not written any more.

import PatroniClusterModel
import PatroniSupport

/// Notices WAL that waits for the disk while nothing reaches it.
struct WriteWatch: Sendable {
    private var flushed: LSN?
    private var since: Moment?

    /// For how long WAL has been waiting without any of it being flushed; nil: none waits.
    mutating func look(flushed: LSN, inserted: LSN, at now: Moment) -> Duration? {
        // A page's header counts as inserted before anything is written behind it.
        guard inserted.rawValue > flushed.rawValue + 64 else {
            (self.flushed, since) = (nil, nil)
            return nil
        }
        if let since, self.flushed == flushed { return now - since }
        (self.flushed, since) = (flushed, now)
        return .zero
    }

    /// The WAL may wait because nothing needs it on the disk yet: a transaction that is still open, a writer that sleeps.
    mutating func wasHarmless() { (flushed, since) = (nil, nil) }

    /// Longer than any healthy disk takes; then one small write shows how it is.
    static let patience: Duration = .seconds(5)
}
