// Limits Patroni's cycle log line to about one per `loop_wait`, however many cycles events start in between.

import PatroniSupport

struct CycleLogFilter {
    private var last: (line: String, at: Moment)?

    /// Returns true, and remembers the line, if it should be logged. With `deduplicates`, a routine line is never repeated
    /// (CFG-065, CFG-336).
    mutating func admit(_ line: String, isRoutine: Bool, at now: Moment, loopWait: Duration, deduplicates: Bool) -> Bool
    {
        if let last, last.line == line, isRoutine && deduplicates || now - last.at < loopWait / 2 { return false }
        last = (line, now)
        return true
    }
}
