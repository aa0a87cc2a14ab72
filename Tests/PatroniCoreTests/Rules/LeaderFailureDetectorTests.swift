// When a standby considers the leader unreachable.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSupport

@Suite("What is heard of the leader") struct LeaderSilenceTests {
    private func after(_ milliseconds: Int) -> Moment { .start + .milliseconds(milliseconds) }

    private func list(_ version: KeyVersion?) -> TakeoverList {
        TakeoverList(SyncState(leader: "alpha", standbys: ["beta"], version: version))
    }

    private static var settings: ClusterSettings {
        var settings = ClusterSettings()
        settings.sealedFailoverSilence = .seconds(2)
        return settings
    }

    private var heard: LeaderFailureDetector {
        var silence = LeaderFailureDetector()
        silence.recordHeartbeat(from: "alpha", takeoverListVersion: KeyVersion(5), at: .start, Self.settings)
        return silence
    }

    @Test func `whoever was never heard is not missed`() {
        var silence = LeaderFailureDetector()
        silence.recordProbe(isServerAlive: false, at: after(5000))
        #expect(silence.unreachableLeader(at: after(9000)) == nil)
    }

    @Test func `it is missed after two seconds, if its PostgreSQL is silent too`() {
        var silence = heard
        #expect(silence.nextPostgresProbeAt == after(1000))
        silence.recordProbe(isServerAlive: false, at: after(1100))
        #expect(silence.unreachableLeader(at: after(1900)) == nil)
        #expect(silence.unreachableLeader(at: after(2000)) == "alpha")
    }

    @Test func `an agent that is dead beside a living PostgreSQL is no reason`() {
        var silence = heard
        silence.recordProbe(isServerAlive: true, at: after(1100))
        // Whatever comes later: such an agent can't hold the writes.
        silence.recordProbe(isServerAlive: false, at: after(9000))
        #expect(silence.unreachableLeader(at: after(9000)) == nil)
        #expect(silence.nextPostgresProbeAt == nil)
    }

    @Test func `it comes back with the next heartbeat`() {
        var silence = heard
        silence.recordProbe(isServerAlive: false, at: after(1100))
        silence.recordHeartbeat(from: "alpha", takeoverListVersion: KeyVersion(5), at: after(3000), Self.settings)
        #expect(silence.unreachableLeader(at: after(3100)) == nil)
    }

    @Test func `a leader that has written sync since its last heartbeat is missed, and not given up`() {
        var silence = heard
        silence.recordProbe(isServerAlive: false, at: after(1100))
        #expect(!silence.maySeal(on: list(KeyVersion(5)), at: after(1900)))
        #expect(silence.maySeal(on: list(KeyVersion(5)), at: after(2000)))
        #expect(silence.unreachableLeader(at: after(2500)) == "alpha")
        #expect(!silence.maySeal(on: list(KeyVersion(6)), at: after(9000)))
        #expect(!silence.maySeal(on: list(nil), at: after(9000)))
    }

    @Test func `who only asks for promises can't be replaced by seals`() {
        var silence = LeaderFailureDetector()
        silence.recordHeartbeat(from: "alpha", takeoverListVersion: nil, at: .start, Self.settings)
        silence.recordProbe(isServerAlive: false, at: after(1100))
        #expect(silence.unreachableLeader(at: after(2000)) == "alpha")
        #expect(!silence.maySeal(on: list(nil), at: after(9000)))
    }
}
