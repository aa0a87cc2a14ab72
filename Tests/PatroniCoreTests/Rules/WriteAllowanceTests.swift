// How long a primary can accept writes when sealed failover is enabled.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSupport

@Suite("Until when a primary may write") struct WriteAllowanceTests {
    private static let quorum = SyncState(
        leader: "alpha", quorum: 1, standbys: ["beta", "gamma"], version: KeyVersion(5))
    private func after(_ milliseconds: Int) -> Moment { .start + .milliseconds(milliseconds) }

    /// It has written `/sync`, beta has answered, and since then heartbeats carry the version.
    private func exposed(_ sync: SyncState = quorum, answered names: [MemberName] = ["beta"]) -> PrimaryWriteDeadline {
        var allowance = PrimaryWriteDeadline(.sync)
        allowance.recordListWrite(TakeoverList(sync), .written(sync.version), receivedAt: .start)
        #expect(allowance.beginHeartbeatRound(at: .start, by: "alpha") == nil, "nobody has answered yet")
        for name in names { allowance.recordNoTakeoverPromise(by: name, for: .seconds(2), heartbeatSentAt: .start) }
        #expect(allowance.beginHeartbeatRound(at: after(10), by: "alpha") == sync.version)
        return allowance
    }

    private func seen(_ sync: SyncState, mayInherit: Bool = true, isPrimary: Bool = true) -> PrimaryWriteDeadline {
        var allowance = PrimaryWriteDeadline(.sync)
        allowance.observe(
            TakeoverList(sync), requestedAt: .start, receivedAt: .start, by: "alpha", isPrimary: isPrimary,
            mayInherit: mayInherit)
        return allowance
    }

    @Test func `a new agent counts nothing before it has written sync`() {
        var allowance = seen(Self.quorum)
        allowance.recordNoTakeoverPromise(by: "beta", for: .seconds(2), heartbeatSentAt: .start)
        #expect(allowance.requiredStep(at: .start, me: "alpha") == .suspendWrites)
        allowance.recordListWrite(TakeoverList(Self.quorum), .written(KeyVersion(6)), receivedAt: after(10))
        #expect(allowance.requiredStep(at: after(20), me: "alpha") == .allowWrites)
    }

    @Test func `it holds nothing where its predecessor can't have sent heartbeats`() {
        #expect(seen(Self.quorum, mayInherit: false).writeDeadline(for: "alpha") == nil)
        #expect(seen(.none).writeDeadline(for: "alpha") == nil)
        #expect(seen(SyncState(leader: "beta", standbys: [])).writeDeadline(for: "alpha") == nil)
    }

    @Test func `nobody can take over before a heartbeat has carried the version`() {
        var allowance = PrimaryWriteDeadline(.sync)
        allowance.recordListWrite(TakeoverList(Self.quorum), .written(KeyVersion(5)), receivedAt: .start)
        #expect(allowance.beginHeartbeatRound(at: .start, by: "alpha") == nil)
        #expect(allowance.writeDeadline(for: "alpha") == nil)
        allowance.recordNoTakeoverPromise(by: "beta", for: .seconds(2), heartbeatSentAt: .start)
        // A promise that is over is none.
        #expect(allowance.beginHeartbeatRound(at: after(2000), by: "alpha") == nil)
        #expect(!allowance.isEarlyTakeoverPossible)
    }

    @Test func `it ends two seconds after the first heartbeat when nobody answers`() {
        let allowance = exposed()
        #expect(allowance.writeDeadline(for: "alpha") == after(2010))
        #expect(allowance.requiredStep(at: after(500), me: "alpha") == .allowWrites)
        #expect(allowance.requiredStep(at: after(1100), me: "alpha") == .rewriteTakeoverList)
        #expect(allowance.requiredStep(at: after(1710), me: "alpha") == .suspendWrites)
    }

    @Test func `a promise counts from before the heartbeat was sent`() {
        var allowance = exposed()
        allowance.recordNoTakeoverPromise(by: "beta", for: .seconds(2), heartbeatSentAt: after(1000))
        #expect(allowance.writeDeadline(for: "alpha") == after(3000))
    }

    @Test func `as many must have promised as every commit waits for`() {
        var both = exposed(
            SyncState(leader: "alpha", quorum: 0, standbys: ["beta", "gamma"], version: KeyVersion(5)),
            answered: ["beta", "gamma"])
        both.recordNoTakeoverPromise(by: "beta", for: .seconds(2), heartbeatSentAt: after(1000))
        #expect(both.writeDeadline(for: "alpha") == after(2010))
        both.recordNoTakeoverPromise(by: "Gamma", for: .seconds(2), heartbeatSentAt: after(500))
        #expect(both.writeDeadline(for: "alpha") == after(2500))
    }

    @Test func `somebody who isn't synchronous counts for nothing`() {
        var allowance = exposed()
        allowance.recordNoTakeoverPromise(by: "delta", for: .seconds(2), heartbeatSentAt: after(1000))
        #expect(allowance.writeDeadline(for: "alpha") == after(2010))
    }

    @Test func `only a write that was confirmed ends the danger`() {
        var allowance = exposed()
        let lone = SyncState(leader: "alpha", quorum: 0, standbys: ["gamma"])
        allowance.recordListWrite(TakeoverList(lone), .unknown(.noAnswer), receivedAt: after(500))
        allowance.recordListWrite(TakeoverList(lone), .conflict, receivedAt: after(500))
        allowance.recordListWrite(TakeoverList(Self.quorum), .written(Self.quorum.version), receivedAt: after(500))
        #expect(allowance.writeDeadline(for: "alpha") == after(2010))
        allowance.recordListWrite(TakeoverList(lone), .written(KeyVersion(6)), receivedAt: after(1000))
        #expect(allowance.writeDeadline(for: "alpha") == nil)
        // What was asked before is older than the answer.
        allowance.observe(
            TakeoverList(Self.quorum), requestedAt: after(900), receivedAt: after(900), by: "alpha", isPrimary: true,
            mayInherit: true)
        #expect(allowance.takeoverList.version == KeyVersion(6))
    }

    @Test func `without synchronous standbys nobody can take over`() {
        var allowance = PrimaryWriteDeadline(.sync)
        allowance.recordListWrite(
            TakeoverList(SyncState(leader: "alpha", standbys: [])), .written(KeyVersion(6)), receivedAt: .start)
        allowance.recordNoTakeoverPromise(by: "beta", for: .seconds(2), heartbeatSentAt: .start)
        #expect(allowance.beginHeartbeatRound(at: .start, by: "alpha") == nil)
        #expect(allowance.writeDeadline(for: "alpha") == nil)
    }

    @Test func `who is replaced may write nothing more`() {
        var allowance = exposed()
        allowance.recordNoTakeoverPromise(by: "gamma", for: .seconds(2), heartbeatSentAt: after(1000))
        let other = SyncState(leader: "beta", standbys: ["gamma"], version: KeyVersion(6))
        allowance.observe(
            TakeoverList(other), requestedAt: after(1000), receivedAt: after(1000), by: "alpha", isPrimary: true,
            mayInherit: true)
        #expect(allowance.requiredStep(at: after(1000), me: "alpha") == .suspendWrites)
        // As a standby it starts anew.
        allowance.observe(
            TakeoverList(other), requestedAt: after(2000), receivedAt: after(2000), by: "alpha", isPrimary: false,
            mayInherit: true)
        #expect(allowance.writeDeadline(for: "alpha") == nil)
    }

    /// A successor could have done it, when commits wait for nobody any more.
    @Test func `when sync is gone only the leader key tells that nobody has taken over`() {
        var allowance = exposed()
        allowance.observe(
            TakeoverList(.none), requestedAt: after(1000), receivedAt: after(1000), by: "alpha", isPrimary: true,
            mayInherit: true)
        #expect(allowance.requiredStep(at: after(1000), me: "alpha") == .suspendWrites)
        allowance.recordLockHeld(at: after(1000))
        #expect(allowance.requiredStep(at: after(1100), me: "alpha") == .suspendWrites)
        allowance.recordLockHeld(at: after(1200))
        #expect(allowance.requiredStep(at: after(1300), me: "alpha") == .allowWrites)
    }
}
