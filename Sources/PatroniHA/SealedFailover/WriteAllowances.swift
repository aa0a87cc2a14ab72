// Combines the write deadlines for the two DCS keys on which a sealed failover can be based, `/sync` and `successors`.
// A primary accepts writes only until the earlier deadline.

import PatroniClusterModel
import PatroniSupport

/// The write deadlines for both takeover lists, `/sync` and `successors`. The settings determine which list the
/// heartbeats carry, but a standby might still use older settings. So any list that a heartbeat has carried limits
/// writes until the DCS has stored a newer version of that list.
package struct WriteAllowances: Sendable, Hashable {
    package private(set) var sync = WriteAllowance(.sync)
    package private(set) var successors = WriteAllowance(.successors)

    package init() {}

    package var isEarlyTakeoverPossible: Bool { sync.isEarlyTakeoverPossible || successors.isEarlyTakeoverPossible }
    package func isReplaced(_ me: MemberName) -> Bool { sync.isReplaced(me) || successors.isReplaced(me) }

    // MARK: List updates

    /// Records the `/sync` and `successors` keys from a DCS read. `requestedAt` is when the read started.
    package mutating func observe(
        _ cluster: Cluster, requestedAt: Moment, receivedAt: Moment, by me: MemberName, isPrimary: Bool,
        _ settings: ClusterSettings
    ) {
        sync.observe(
            TakeoverList(cluster.sync), requestedAt: requestedAt, receivedAt: receivedAt, by: me, isPrimary: isPrimary,
            mayInherit: settings.allowsSealedFailover && !settings.isPaused)
        successors.observe(
            cluster.successors, requestedAt: requestedAt, receivedAt: receivedAt, by: me, isPrimary: isPrimary,
            mayInherit: !cluster.successors.standbys.isEmpty)
    }

    package mutating func recordWrite(_ list: TakeoverList, _ outcome: WriteOutcome, receivedAt now: Moment) {
        switch list.key {
        case .sync: sync.recordWrite(list, outcome, receivedAt: now)
        case .successors: successors.recordWrite(list, outcome, receivedAt: now)
        }
    }

    package mutating func recordLockHeld(at requestedAt: Moment) {
        sync.recordLockHeld(at: requestedAt)
        successors.recordLockHeld(at: requestedAt)
    }

    // MARK: Heartbeats

    package mutating func beginHeartbeatRound(_ key: TakeoverList.Key, at now: Moment, by me: MemberName) -> KeyVersion?
    {
        sync.expectResponses(from: now)
        return key == .sync
            ? sync.beginHeartbeatRound(at: now, by: me) : successors.beginHeartbeatRound(at: now, by: me)
    }

    package mutating func recordPromise(by name: MemberName, for span: Duration, sent: Moment) {
        sync.recordPromise(by: name, for: span, sent: sent)
        if successors.list.leader != nil { successors.recordPromise(by: name, for: span, sent: sent) }
    }

    /// Records that a member rejected a heartbeat. Returns true if that member's promise not to take over has not
    /// expired yet by the local clock.
    package mutating func recordRefusal(by name: MemberName, sent: Moment, at now: Moment) -> Bool {
        let revoked = [
            sync.recordRefusal(by: name, sent: sent, at: now), successors.recordRefusal(by: name, sent: sent, at: now),
        ]
        return revoked.contains(true)
    }

    package mutating func stopHeartbeats() {
        sync.stopHeartbeats()
        successors.stopHeartbeats()
    }

    package var reachableUntil: Moment? { sync.reachableUntil }
    package func isReachable(at now: Moment) -> Bool { sync.isReachable(at: now) }

    // MARK: Deadlines

    package func writeDeadline(for me: MemberName) -> Moment? {
        Self.earlier(sync.writeDeadline(for: me), successors.writeDeadline(for: me))
    }

    package func earliestTakeover(from me: MemberName) -> Moment? {
        Self.earlier(sync.earliestTakeover(from: me), successors.earliestTakeover(from: me))
    }

    package func mustSuspend(at now: Moment, _ me: MemberName) -> Bool {
        sync.step(at: now, me) == .suspend || successors.step(at: now, me) == .suspend
    }

    package func nextStep(after now: Moment, _ me: MemberName) -> Moment? {
        Self.earlier(sync.nextStep(after: now, me), successors.nextStep(after: now, me))
    }

    private static func earlier(_ one: Moment?, _ other: Moment?) -> Moment? {
        one.map { min($0, other ?? $0) } ?? other
    }
}
