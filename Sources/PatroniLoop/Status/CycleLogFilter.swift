// Limits the HA cycle's log line to about one per `loop_wait`, even if events trigger many more cycles.

import PatroniSupport

struct CycleLogFilter {
    private var lastLogged: (line: String, at: Moment)?

    /// Returns true, and remembers the line, if it should be logged. With `deduplicates`, a routine line is never repeated
    /// (CFG-065, CFG-336).
    mutating func recordIfShouldLog(
        _ line: String, isRoutine: Bool, at now: Moment, loopWait: Duration, deduplicates: Bool
    ) -> Bool {
        if let lastLogged, lastLogged.line == line, isRoutine && deduplicates || now - lastLogged.at < loopWait / 2 {
            return false
        }
        lastLogged = (line, now)
        return true
    }
}
