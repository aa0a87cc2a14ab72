// Which turns the agent's log mentions: Patroni's line every loop_wait, whatever has started turns in between.

import PatroniSupport

/// Remembers the last line.
struct TurnLog: Sendable {
    private var last: (text: String, at: Moment)?

    /// False when `text` need not be said: it was just now, or it is a heartbeat like the one before and those are to be
    /// left out (CFG-065, CFG-336).
    mutating func takes(_ text: String, at now: Moment, loopWait: Duration, leavesOutRepeated: Bool) -> Bool {
        if let last, last.text == text {
            let isHeartbeat = text.hasPrefix("no action. ") || text.hasPrefix("PAUSE: no action")
            if isHeartbeat && leavesOutRepeated || now - last.at < loopWait / 2 { return false }
        }
        last = (text, now)
        return true
    }
}
