// What the agent tells people: its log's line of a turn, the flight record, notices.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniSupport

struct Journal: Sendable {
    /// The last changes, for `patronictl why`.
    var flight = FlightLog()
    /// Which events of the cluster are worth a notice, and which have been reported.
    var watch = ClusterWatch()
    /// The reason with which the last turn ended.
    private(set) var lastReason: Reason?
    /// What this member had alone when its data were last thrown away.
    var loss: LostTail?
    private var lines = TurnLog()
    /// When a look at this leader's writes last began.
    private var lookedAtWrites: Moment?

    /// True when the agent's log is to say `line`.
    mutating func turnEnded(
        _ reason: Reason, _ line: String, at now: Moment, loopWait: Duration, leavesOutRepeated: Bool
    ) -> Bool {
        lastReason = reason
        return lines.takes(line, at: now, loopWait: loopWait, leavesOutRepeated: leavesOutRepeated)
    }

    /// True when a look at the writes is to begin now.
    mutating func isWriteTrialDue(at now: Moment, every pause: Duration) -> Bool {
        if let lookedAtWrites, now - lookedAtWrites < pause { return false }
        lookedAtWrites = now
        return true
    }
}
