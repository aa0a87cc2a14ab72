// What becomes of a standby's WAL receiver, over several looks at the server.

import PatroniClusterModel
import PatroniSupport

/// A receiver that starts and fails looks for a moment like one that streams, so streaming has to be seen to last.
struct ReceiverWatch: Sendable {
    /// How often a receiver is reminded before it is left to its own patience.
    static let reminders = 12
    /// A receiver that fails never streams for this long.
    static let proof: Duration = .seconds(1)

    /// Since when no WAL comes from upstream; nil while it streams, and on a server that is no standby.
    private(set) var silentSince: Moment?
    private var streamingSince: Moment?
    private var remindersLeft = 0
    /// What upstream said when it was last asked.
    private(set) var obstacle: StreamObstacle?
    private var askedAt: Moment?

    /// The server or its upstream was started: now the receiver is worth reminding.
    mutating func begin() {
        self = ReceiverWatch()
        remindersLeft = Self.reminders
    }

    mutating func look(_ status: ServerStatus, at now: Moment) {
        switch status {
        // These states don't tell what the receiver is doing.
        case .starting, .unresponsive: return
        case .running(let server) where !server.isPrimary: break
        case .running, .stopped:
            self = ReceiverWatch()
            return
        }
        guard status.running?.isStreaming == true else {
            streamingSince = nil
            silentSince = silentSince ?? now
            return
        }
        let since = streamingSince ?? now
        streamingSince = since
        if silentSince == nil || now - since >= Self.proof {
            (silentSince, obstacle) = (nil, nil)
            remindersLeft = Self.reminders
        }
    }

    /// Returns true when the receiver is to be reminded now.
    mutating func takeReminder() -> Bool {
        guard silentSince != nil, streamingSince == nil, remindersLeft > 0 else { return false }
        remindersLeft -= 1
        return true
    }

    /// Returns true when the upstream is to be asked why no WAL comes: not before a while has passed, and not more often.
    mutating func takeQuestion(at now: Moment, every pause: Duration) -> Bool {
        // Each question leaves a line in the upstream server's log, and WAL that was removed does not come back.
        let again = if case .logRemoved = obstacle { max(pause, .seconds(60)) } else { pause }
        guard let silentSince, now - silentSince >= pause, askedAt.map({ now - $0 >= again }) ?? true else {
            return false
        }
        askedAt = now
        return true
    }

    /// Takes in the answer. True when it is news.
    mutating func learn(_ found: StreamObstacle?) -> Bool {
        guard silentSince != nil, found != obstacle else { return false }
        obstacle = found
        // The obstacle is gone, and the receiver doesn't know yet.
        if found == nil { remindersLeft = max(remindersLeft, 1) }
        return true
    }
}
