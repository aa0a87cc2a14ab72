// When a session is renewed, and when another one is made.
// Facts: DCS-096.

import PatroniPorts
import PatroniSupport
import Testing

@testable import PatroniDCSCore

@Suite("Sessions") struct KeySessionTests {
    private func at(_ seconds: Double) -> Moment { Moment(nanoseconds: 0) + .seconds(seconds) }
    private let timings = DCSTimings(ttl: .seconds(30), loopWait: .seconds(10), retryTimeout: .seconds(10))

    @Test func `it is renewed once a loop, or when a leader asks for it`() {
        var session = KeySession<Int>(timings)
        #expect(session.nextStep(isForced: false, at: at(0)) == .create(ttl: .seconds(30)))
        session.recordCreation(7, ttl: .seconds(30), sent: at(0), validity: .seconds(30))
        #expect(session.nextStep(isForced: false, at: at(8)) == .useWithoutRenewal(7))
        #expect(session.nextStep(isForced: true, at: at(8)) == .renew(7))
        // No turn is exactly ten seconds after the last one.
        #expect(session.nextStep(isForced: false, at: at(9.5)) == .renew(7))
        session.recordRenewal(7, sent: at(9.5), validity: .seconds(12))
        #expect(session.nextStep(isForced: false, at: at(18)) == .useWithoutRenewal(7))
        #expect(session.grantedTTL == .seconds(12))
        // An answer about a session that was lost meanwhile brings nothing back.
        session.markLost()
        session.recordRenewal(7, sent: at(20), validity: .seconds(30))
        #expect(session.nextStep(isForced: false, at: at(20)) == .create(ttl: .seconds(30)))
    }

    @Test func `who follows renews half as often, in a session that lasts a turn longer`() {
        var session = KeySession<Int>(timings, followersRenewEverySecondCycle: true)
        #expect(session.nextStep(isForced: false, isFollower: true, at: at(0)) == .create(ttl: .seconds(40)))
        session.recordCreation(7, ttl: .seconds(40), sent: at(0), validity: .seconds(40))
        #expect(session.renewalInterval == .seconds(20))
        #expect(session.nextStep(isForced: false, isFollower: true, at: at(10)) == .useWithoutRenewal(7))
        #expect(session.nextStep(isForced: false, isFollower: true, at: at(19)) == .renew(7))
        // Without a leader it serves as it is.
        #expect(session.nextStep(isForced: false, at: at(10)) == .useWithoutRenewal(7))
        // A leader key goes a ttl after the last renewal, and not later.
        #expect(session.nextStep(isForced: true, at: at(10)) == .create(ttl: .seconds(30)))
        session.recordCreation(8, ttl: .seconds(30), sent: at(10), validity: .seconds(30))
        #expect(session.renewalInterval == .seconds(10))
        #expect(session.nextStep(isForced: true, at: at(12)) == .renew(8))
        #expect(session.nextStep(isForced: false, isFollower: true, at: at(15)) == .useWithoutRenewal(8))
        #expect(session.nextStep(isForced: false, isFollower: true, at: at(20)) == .create(ttl: .seconds(40)))
        session.recordCreation(9, ttl: .seconds(40), sent: at(20), validity: .seconds(40))
        var other = timings
        other.loopWait = .seconds(20)
        session.applyTimings(other)
        #expect(session.nextStep(isForced: false, isFollower: true, at: at(21)) == .create(ttl: .seconds(50)))
    }

    @Test func `another ttl needs another session, where the store can't change it`() {
        var session = KeySession<Int>(timings)
        session.recordCreation(7, ttl: .seconds(30), sent: at(0), validity: .seconds(30))
        var other = timings
        other.ttl = .seconds(60)
        var sparing = session
        session.applyTimings(other)
        #expect(session.nextStep(isForced: false, at: at(1)) == .create(ttl: .seconds(60)))
        // The one that was on its way is too short already.
        session.recordCreation(8, ttl: .seconds(30), sent: at(1), validity: .seconds(30))
        #expect(session.nextStep(isForced: false, at: at(2)) == .create(ttl: .seconds(60)))
        sparing.applyTimings(other, keepsSession: true)
        #expect(sparing.nextStep(isForced: false, at: at(1)) == .renew(7))
    }
}
