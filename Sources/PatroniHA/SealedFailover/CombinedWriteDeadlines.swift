// Computes how long the primary can accept writes. A sealed failover can be based on either `/sync` or `successors`, so
// each key yields a deadline and the earlier one applies.

import PatroniClusterModel
import PatroniSupport

/// Tracks when the primary must stop accepting writes, separately for the takeover lists in `/sync` and `successors`.
/// Both lists matter, because a standby with outdated settings might still act on the list that is no longer
/// configured. Once announced in a heartbeat, a list limits writes until the DCS stores a newer version of it.
package struct CombinedWriteDeadlines: Sendable, Hashable {
    package private(set) var forSyncKey = PrimaryWriteDeadline(.sync)
    package private(set) var forSuccessorsKey = PrimaryWriteDeadline(.successors)

    package init() {}

    package var isEarlyTakeoverPossible: Bool {
        forSyncKey.isEarlyTakeoverPossible || forSuccessorsKey.isEarlyTakeoverPossible
    }
    package func isReplacedAsLeader(_ me: MemberName) -> Bool {
        forSyncKey.isReplacedAsLeader(me) || forSuccessorsKey.isReplacedAsLeader(me)
    }

    // MARK: List updates

    /// Records the `/sync` and `successors` keys from a DCS read. `requestedAt` is when the read started.
    package mutating func observe(
        _ cluster: Cluster, requestedAt: Moment, receivedAt: Moment, by me: MemberName, isPrimary: Bool,
        _ settings: ClusterSettings
    ) {
        forSyncKey.observe(
            TakeoverList(cluster.sync), requestedAt: requestedAt, receivedAt: receivedAt, by: me, isPrimary: isPrimary,
            mayInherit: settings.allowsSealedFailover && !settings.isPaused)
        forSuccessorsKey.observe(
            cluster.successors, requestedAt: requestedAt, receivedAt: receivedAt, by: me, isPrimary: isPrimary,
            mayInherit: !cluster.successors.standbys.isEmpty)
    }

    package mutating func recordListWrite(_ list: TakeoverList, _ outcome: WriteOutcome, receivedAt now: Moment) {
        switch list.key {
        case .sync: forSyncKey.recordListWrite(list, outcome, receivedAt: now)
        case .successors: forSuccessorsKey.recordListWrite(list, outcome, receivedAt: now)
        }
    }

    package mutating func recordLockHeld(at requestedAt: Moment) {
        forSyncKey.recordLockHeld(at: requestedAt)
        forSuccessorsKey.recordLockHeld(at: requestedAt)
    }

    /// The key `successors` needs no withdrawal, because it is deleted if it cannot be written.
    package mutating func recordFullDCS(at now: Moment) { forSyncKey.withdrawVersion(at: now) }

    // MARK: Heartbeats

    package mutating func beginHeartbeatRound(_ key: TakeoverList.DCSKey, at now: Moment, by me: MemberName)
        -> KeyVersion?
    {
        key == .sync
            ? forSyncKey.beginHeartbeatRound(at: now, by: me) : forSuccessorsKey.beginHeartbeatRound(at: now, by: me)
    }

    package mutating func recordNoTakeoverPromise(by name: MemberName, for span: Duration, heartbeatSentAt sent: Moment)
    {
        forSyncKey.recordNoTakeoverPromise(by: name, for: span, heartbeatSentAt: sent)
        if forSuccessorsKey.takeoverList.leader != nil {
            forSuccessorsKey.recordNoTakeoverPromise(by: name, for: span, heartbeatSentAt: sent)
        }
    }

    /// Records that a member rejected a heartbeat. Returns true if the local clock still shows that member's
    /// no-takeover promise as valid, which suggests that the clock was stopped.
    package mutating func recordHeartbeatRefusal(by name: MemberName, heartbeatSentAt sent: Moment, at now: Moment)
        -> Bool
    {
        let revoked = [
            forSyncKey.recordHeartbeatRefusal(by: name, heartbeatSentAt: sent, at: now),
            forSuccessorsKey.recordHeartbeatRefusal(by: name, heartbeatSentAt: sent, at: now),
        ]
        return revoked.contains(true)
    }

    package mutating func stopHeartbeats() {
        forSyncKey.stopHeartbeats()
        forSuccessorsKey.stopHeartbeats()
    }

    // MARK: Deadlines

    package func writeDeadline(for me: MemberName) -> Moment? {
        Self.earlier(forSyncKey.writeDeadline(for: me), forSuccessorsKey.writeDeadline(for: me))
    }

    package func mustSuspendWrites(at now: Moment, me: MemberName) -> Bool {
        forSyncKey.requiredStep(at: now, me: me) == .suspendWrites
            || forSuccessorsKey.requiredStep(at: now, me: me) == .suspendWrites
    }

    package func nextStepChangeTime(after now: Moment, me: MemberName) -> Moment? {
        Self.earlier(
            forSyncKey.nextStepChangeTime(after: now, me: me), forSuccessorsKey.nextStepChangeTime(after: now, me: me))
    }

    private static func earlier(_ one: Moment?, _ other: Moment?) -> Moment? {
        one.map { min($0, other ?? $0) } ?? other
    }
}
