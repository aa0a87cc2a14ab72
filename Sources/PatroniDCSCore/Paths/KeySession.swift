// Decides when a session must be renewed or replaced. The logic is shared by every DCS that has sessions.

import PatroniPorts
import PatroniSupport

/// An etcd lease, or a Consul or ZooKeeper session. When it expires, the keys attached to it are deleted.
package struct KeySession<ID: Sendable & Hashable>: Sendable, Hashable {
    /// The session ID. It is nil before the first session is created and after a session is lost.
    package private(set) var id: ID?
    /// When the last successful renewal was sent.
    package private(set) var renewedAt: Moment?
    /// How long the DCS keeps the session without a renewal. This is the granted TTL, not the requested one.
    package private(set) var grantedTTL: Duration
    package private(set) var timings: DCSTimings
    /// If true, non-leaders renew their session only in every second HA cycle. Their session TTL is one cycle longer to
    /// compensate, so that they tolerate the same number of failed renewals.
    private let followersRenewEverySecondCycle: Bool
    /// Whether the current session lasts one HA cycle longer than `ttl`.
    private var hasExtendedTTL = false

    package init(_ timings: DCSTimings, followersRenewEverySecondCycle: Bool = false) {
        self.timings = timings
        self.followersRenewEverySecondCycle = followersRenewEverySecondCycle
        grantedTTL = timings.ttl
    }

    /// The time between two renewals.
    package var renewalInterval: Duration { hasExtendedTTL ? timings.loopWait * 2 : timings.loopWait }

    /// The time after the last renewal at which the next renewal is due. It is 90% of the renewal interval, so that an
    /// HA cycle that starts slightly early does not skip the renewal.
    private var ageWhenRenewalIsDue: Duration { renewalInterval * 9 / 10 }

    private var extendedTTL: Duration { followersRenewEverySecondCycle ? timings.ttl + timings.loopWait : timings.ttl }

    package enum Step: Sendable, Hashable {
        case useWithoutRenewal(ID)
        case renew(ID)
        case create(ttl: Duration)
    }

    /// Returns whether the session can be used as it is, must be renewed, or must be created. Pass `isForced` for
    /// leader lock operations, which always renew the session and require a TTL of at most `ttl`. `isFollower` is true
    /// if another member holds the leader lock.
    package func nextStep(isForced: Bool, isFollower: Bool = false, at now: Moment) -> Step {
        let desired = isFollower && !isForced ? extendedTTL : timings.ttl
        guard let id else { return .create(ttl: desired) }
        if isForced { return hasExtendedTTL ? .create(ttl: desired) : .renew(id) }
        guard renewedAt.map({ now - $0 >= ageWhenRenewalIsDue }) ?? true else { return .useWithoutRenewal(id) }
        return desired > timings.ttl && !hasExtendedTTL ? .create(ttl: desired) : .renew(id)
    }

    /// Records a session renewal. The TTL is measured from `sent`, the time just before the request was sent. This is
    /// safe, because the DCS cannot restart the TTL any earlier.
    package mutating func recordRenewal(_ id: ID, sent: Moment, validity: Duration) {
        guard self.id == id else { return }
        (renewedAt, self.grantedTTL) = (sent, validity)
    }

    /// Records a new session that was requested with `ttl`. If the configured TTL changed during the request, the
    /// session is not recorded, so the next call creates another session.
    package mutating func recordCreation(_ id: ID, ttl: Duration, sent: Moment, validity: Duration) {
        guard ttl == timings.ttl || ttl == extendedTTL else { return markLost() }
        (self.id, renewedAt, self.grantedTTL) = (id, sent, validity)
        hasExtendedTTL = ttl != timings.ttl
    }

    package mutating func markLost() { (id, renewedAt, hasExtendedTTL) = (nil, nil, false) }

    /// Applies new timings. If the TTL changes, the next call creates a new session, because most DCS types cannot
    /// change the TTL of an existing session. The keys move to the new session, and the old session expires (DCS-096).
    package mutating func applyTimings(_ timings: DCSTimings, keepsSession: Bool = false) {
        let ttlChanged = timings.ttl != self.timings.ttl || hasExtendedTTL && timings.loopWait != self.timings.loopWait
        if ttlChanged { if keepsSession { renewedAt = nil } else { markLost() } }
        self.timings = timings
    }
}
