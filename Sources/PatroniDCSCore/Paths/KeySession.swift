// When a session has to be renewed, and when another one is needed: the same for every store that has sessions.

import PatroniPorts
import PatroniSupport

/// What etcd calls a lease, and Consul and ZooKeeper a session: when it ends, the keys that hang on it are deleted.
package struct KeySession<ID: Sendable & Hashable>: Sendable, Hashable {
    /// Nil before the first one and after a loss.
    package private(set) var id: ID?
    /// When the last successful renewal was sent.
    package private(set) var renewedAt: Moment?
    /// How long the store keeps it without a renewal: what it granted, not what was asked for.
    package private(set) var validity: Duration
    package private(set) var timings: StoreTimings
    /// Members that don't lead renew at every second turn, in a session that lasts one turn longer: as many renewals may fail
    /// as elsewhere before their keys are deleted.
    private let isSparing: Bool
    /// The session lasts one turn longer than the ttl.
    private var isLong = false

    package init(_ timings: StoreTimings, isSparing: Bool = false) {
        self.timings = timings
        self.isSparing = isSparing
        validity = timings.ttl
    }

    /// The time between two renewals.
    package var interval: Duration { isLong ? timings.loopWait * 2 : timings.loopWait }

    /// The age from which on the session is renewed. Turns are not exactly `loop_wait` apart: a little early is better than
    /// one turn late.
    private var renewalAge: Duration { interval * 9 / 10 }

    private var longTTL: Duration { isSparing ? timings.ttl + timings.loopWait : timings.ttl }

    package enum Step: Sendable, Hashable {
        case use(ID)
        case renew(ID)
        case make(ttl: Duration)
    }

    /// The first step of a call that needs a living session. `isForced`: for the leader key, which lasts for the ttl and no
    /// longer. `follows`: another member has the leader key.
    package func next(isForced: Bool, follows: Bool = false, at now: Moment) -> Step {
        let wanted = follows && !isForced ? longTTL : timings.ttl
        guard let id else { return .make(ttl: wanted) }
        if isForced { return isLong ? .make(ttl: wanted) : .renew(id) }
        guard renewedAt.map({ now - $0 >= renewalAge }) ?? true else { return .use(id) }
        return wanted > timings.ttl && !isLong ? .make(ttl: wanted) : .renew(id)
    }

    /// `sent`: the moment before the request, because the store's own count can only begin later.
    package mutating func renewed(_ id: ID, sent: Moment, validity: Duration) {
        guard self.id == id else { return }
        (renewedAt, self.validity) = (sent, validity)
    }

    /// `ttl`: the one that was asked for. If the settings have changed meanwhile, this session serves one call only, and the
    /// next call makes another.
    package mutating func made(_ id: ID, ttl: Duration, sent: Moment, validity: Duration) {
        guard ttl == timings.ttl || ttl == longTTL else { return lost() }
        (self.id, renewedAt, self.validity) = (id, sent, validity)
        isLong = ttl != timings.ttl
    }

    package mutating func lost() { (id, renewedAt, isLong) = (nil, nil, false) }

    /// Most stores can't change the ttl of an existing session: keys move to a new one, and the old one expires (DCS-096).
    package mutating func use(_ timings: StoreTimings, keepsSession: Bool = false) {
        let isOther = timings.ttl != self.timings.ttl || isLong && timings.loopWait != self.timings.loopWait
        if isOther { if keepsSession { renewedAt = nil } else { lost() } }
        self.timings = timings
    }
}
