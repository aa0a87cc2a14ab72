// The history of a standby's WAL receiver over consecutive status queries.

import PatroniClusterModel
import PatroniSupport

/// Tracks whether a standby's WAL receiver is streaming or stalled. A receiver that connects and then fails appears to
/// be streaming for a moment, so a stall ends only after streaming has lasted for `minimumStreamingTime`.
struct WALReceiverState {
    /// How many times the agent prompts a stalled WAL receiver to reconnect. After that, PostgreSQL retries at its own
    /// interval.
    static let maximumWakeUps = 12
    /// How long a receiver must stream before a stall counts as over. A receiver that connects and then fails never
    /// streams for this long.
    static let minimumStreamingTime: Duration = .seconds(1)

    /// The time at which the standby stopped streaming. Nil while it is streaming, and on a server that is not a
    /// standby.
    private(set) var stalledSince: Moment?
    private var streamingSince: Moment?
    /// A replica can need WAL from its upstream server before it accepts connections.
    private var startingSince: Moment?
    private var remainingWakeUps = 0
    /// Why the upstream server sends no WAL, according to the last diagnosis.
    private(set) var streamingObstacle: StreamingFailure?
    private var diagnosedAt: Moment?

    /// Resets the state after a start of the standby.
    mutating func recordStart() {
        self = WALReceiverState()
        remainingWakeUps = Self.maximumWakeUps
    }

    /// Discards the diagnosis, including one that is in progress, because it concerns the previous upstream server.
    mutating func recordUpstreamChange() {
        (streamingObstacle, diagnosedAt) = (nil, nil)
    }

    mutating func observe(_ status: ServerStatus, at now: Moment) {
        startingSince = status == .starting ? startingSince ?? now : nil
        switch status {
        // The state of the receiver is unknown.
        case .starting, .unresponsive: return
        case .running(let server) where !server.isPrimary:
            // A diagnosis from before the replica accepted connections no longer applies.
            if stalledSince == nil { (streamingObstacle, diagnosedAt) = (nil, nil) }
        case .running, .stopped:
            self = WALReceiverState()
            return
        }
        guard status.running?.isStreaming == true else {
            streamingSince = nil
            stalledSince = stalledSince ?? now
            return
        }
        let since = streamingSince ?? now
        streamingSince = since
        if stalledSince == nil || now - since >= Self.minimumStreamingTime {
            (stalledSince, streamingObstacle) = (nil, nil)
            remainingWakeUps = Self.maximumWakeUps
        }
    }

    /// Returns true, and counts the attempt, if the receiver should be woken now.
    mutating func beginWakeUpIfNeeded() -> Bool {
        guard stalledSince != nil, streamingSince == nil, remainingWakeUps > 0 else { return false }
        remainingWakeUps -= 1
        return true
    }

    /// Returns true if it is time to diagnose the stall, and records the attempt. A diagnosis is due once the stall has
    /// lasted for `interval` and there has been no recent diagnosis.
    mutating func beginDiagnosisIfDue(at now: Moment, every interval: Duration) -> Bool {
        // Diagnose less often if the required WAL has been removed. That WAL does not come back, and the upstream
        // server logs every attempt.
        let retryInterval = if case .walRemoved = streamingObstacle { max(interval, .seconds(60)) } else { interval }
        guard let since = stalledSince ?? startingSince, now - since >= interval,
            diagnosedAt.map({ now - $0 >= retryInterval }) ?? true
        else { return false }
        diagnosedAt = now
        return true
    }

    /// Records why the receiver is stalled. Returns true if the cause has changed.
    mutating func recordDiagnosis(_ result: StreamingFailure?) -> Bool {
        guard stalledSince ?? startingSince != nil, diagnosedAt != nil, result != streamingObstacle else {
            return false
        }
        streamingObstacle = result
        // The obstacle has been removed, so the receiver should retry immediately.
        if result == nil { remainingWakeUps = max(remainingWakeUps, 1) }
        return true
    }
}
