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
    /// If true, non-leaders renew their session only every second HA cycle and use a session TTL that is one cycle
    /// longer. They therefore still tolerate the same number of failed renewals before their keys are deleted.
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

    /// The session age at which renewal is due. HA cycles are not exactly `loop_wait` apart, and renewing slightly
    /// early is better than renewing one cycle late.
    private var ageWhenRenewalIsDue: Duration { renewalInterval * 9 / 10 }

    private var extendedTTL: Duration { followersRenewEverySecondCycle ? timings.ttl + timings.loopWait : timings.ttl }

    package enum Step: Sendable, Hashable {
        case useWithoutRenewal(ID)
        case renew(ID)
        case create(ttl: Duration)
    }

    /// Returns whether to use, renew or create the session for a call that requires a valid one. `isForced` is true for
    /// the leader key, whose session is always renewed and must not last longer than `ttl`. `follows` is true if
    /// another member holds the leader lock.
    package func nextStep(isForced: Bool, follows: Bool = false, at now: Moment) -> Step {
        let desired = follows && !isForced ? extendedTTL : timings.ttl
        guard let id else { return .create(ttl: desired) }
        if isForced { return hasExtendedTTL ? .create(ttl: desired) : .renew(id) }
        guard renewedAt.map({ now - $0 >= ageWhenRenewalIsDue }) ?? true else { return .useWithoutRenewal(id) }
        return desired > timings.ttl && !hasExtendedTTL ? .create(ttl: desired) : .renew(id)
    }

    /// Records a renewal. `sent` is the time just before the request, because the DCS cannot start its own timer any
    /// earlier.
    package mutating func recordRenewal(_ id: ID, sent: Moment, validity: Duration) {
        guard self.id == id else { return }
        (renewedAt, self.grantedTTL) = (sent, validity)
    }

    /// Records a new session. `ttl` is the requested TTL. If the settings have changed in the meantime, the session is
    /// used for one call only and the next call creates another.
    package mutating func recordCreation(_ id: ID, ttl: Duration, sent: Moment, validity: Duration) {
        guard ttl == timings.ttl || ttl == extendedTTL else { return markLost() }
        (self.id, renewedAt, self.grantedTTL) = (id, sent, validity)
        hasExtendedTTL = ttl != timings.ttl
    }

    package mutating func markLost() { (id, renewedAt, hasExtendedTTL) = (nil, nil, false) }

    /// Applies new timings. Most DCS types cannot change the TTL of an existing session, so the keys move to a new
    /// session and the old one expires (DCS-096).
    package mutating func applyTimings(_ timings: DCSTimings, keepsSession: Bool = false) {
        let ttlChanged = timings.ttl != self.timings.ttl || hasExtendedTTL && timings.loopWait != self.timings.loopWait
        if ttlChanged { if keepsSession { renewedAt = nil } else { markLost() } }
        self.timings = timings
    }
}
