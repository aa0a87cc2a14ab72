// A silent leader whose commits don't wait for standbys (`sealed_failover: always`).

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSupport

extension TakeoverList {
    fileprivate static let both = TakeoverList(
        of: "alpha", ["beta", "gamma"], after: .seconds(5), version: KeyVersion(5))
}

extension Seal {
    fileprivate static let against = Seal(leader: "alpha", takeoverListVersion: KeyVersion("successors 5"))
}

extension ClusterSettings {
    fileprivate static var always: ClusterSettings {
        var settings = ClusterSettings()
        settings.allowsAsyncSealedFailover = true
        return settings
    }
}

extension Observation {
    private var missingAlpha: Observation {
        settings { $0.allowsAsyncSealedFailover = true }.cluster { cluster in
            cluster.successors = .both
            cluster.change("alpha") { $0.sealedFailoverStatus = SealedFailoverStatus() }
            for name in ["beta", "gamma"] as [MemberName] {
                cluster.change(name) { $0.sealedFailoverStatus = SealedFailoverStatus(unreachableLeader: "alpha") }
            }
        }
    }

    /// beta, which like gamma hears nothing of alpha.
    fileprivate static var deserted: Observation {
        standby.missingAlpha.with { now in
            now.sealedFailover.unreachableLeader = "alpha"
            now.sealedFailover.haveAllStandbysHadTimeToDetectFailure = true
            now.sealedFailover.maySeal = true
        }
    }

    /// beta has sealed, alone.
    fileprivate static var sealed: Observation {
        deserted.with { ($0.sealedFailover.seal, $0.sealedFailover.isSealed) = (.against, true) }
    }

    /// alpha, the leader, which no member answers.
    fileprivate static var unheard: Observation {
        primary.missingAlpha
    }
}

@Suite("An asynchronous leader is silent") struct SuccessorsTests {
    private static func gamma(isPrimary: Bool = false, at position: UInt64) -> [PeerStatus] {
        [
            PeerStatus(
                name: "gamma",
                response: PeerResponse(isInRecovery: !isPrimary, position: LSN(position), timeline: Timeline(1)))
        ]
    }

    static let rows: [Row] = [
        Row(
            "no member hears the leader", .deserted, fires: "sealed-failover/seal",
            doing: [.sealAgainstLeader(.against)],
            then: .settles(.sealed(against: "alpha"))),
        Row(
            "one seal is enough", .sealed, fires: "sealed-failover/take-over", doing: [.takeOverInSealedFailover],
            then: .begins(.promote)
        ),
        Row(
            "more than maximum_lag_on_failover is missing", .sealed.cluster { $0.status.leaderLSN = LSN(2_000_100) },
            fires: "sealed-failover/too-far-behind", then: .settles(.tooFarBehind(ByteCount(2_000_000)))),
        Row(
            "gamma has more", .sealed, world: { $0.peers = gamma(at: 200) },
            fires: "sealed-failover/peer-is-ahead", then: .settles(.peerIsAhead("gamma"))),
        Row(
            "gamma is a primary", .sealed, world: { $0.peers = gamma(isPrimary: true, at: 100) },
            fires: "sealed-failover/primary-alive", then: .settles(.primaryStillAlive("gamma"))),
        Row(
            "a leader that no replica reaches keeps its primary", .unheard, fires: "holding-the-lock/no-action",
            then: .settles(.leading)),
        Row(
            "beta has replaced it in the list, and the leader key is still alpha's",
            .unheard.cluster { $0.successors = TakeoverList(of: "beta", [], after: .seconds(5)) },
            fires: "unheard-leader/replaced", then: .begins(.demote(.immediate))),
    ]

    @Test(arguments: rows) func decides(_ row: Row) { row.check() }

    @Test(arguments: [
        ("it is only for synchronous clusters", Observation.deserted.settings { $0.allowsAsyncSealedFailover = false }),
        ("maintenance mode is on", .deserted.settings { $0.isPaused = true }),
        ("a member can't take part", .deserted.cluster { $0.change("gamma") { $0.sealedFailoverStatus = nil } }),
        (
            "the list doesn't name it",
            .deserted.cluster { $0.successors = TakeoverList(of: "alpha", ["gamma"], after: .zero) }
        ),
        (
            "the list is another leader's",
            .deserted.cluster { $0.successors = TakeoverList(of: "gamma", ["beta"], after: .zero) }
        ),
        ("commits wait since it sealed", .sealed.settings { $0.synchronousMode = .on }),
        (
            "the list has changed since it sealed",
            .sealed.cluster { $0.successors = .noSuccessors.withVersion(KeyVersion(6)) }
        ),
    ]) func `no standby takes over when`(_ why: String, _ now: Observation) {
        let path = Transcript.of(now).path
        #expect(!path.contains { $0.hasPrefix("sealed-failover/") }, "\(why): \(path)")
    }

    @Test func `a seal on sync is none on successors of the same version`() {
        var cluster = Cluster()
        cluster.successors = .both
        #expect(Seal.against.applies(to: cluster))
        #expect(!Seal(leader: "alpha", takeoverListVersion: KeyVersion(5)).applies(to: cluster))
    }

    @Test func `the key reads as it was written, and rubbish names no standby`() {
        let text = TakeoverList.both.json.text()
        #expect(text == #"{"leader":"alpha","standbys":["beta","gamma"],"silence":5}"#)
        #expect(TakeoverList(stored: text, version: KeyVersion(5)) == .both)
        for text in [
            "", "{}", "[1]", #"{"leader":"alpha","standbys":["beta"]}"#,
            #"{"leader":"a","silence":9223372036854775807}"#,
        ] {
            #expect(
                TakeoverList(stored: text, version: KeyVersion(7)) == .noSuccessors.withVersion(KeyVersion(7)),
                "\(text)")
        }
    }
}

@Suite("Until when an asynchronous primary may write") struct SuccessorsAllowanceTests {
    private func after(_ milliseconds: Int) -> Moment { .start + .milliseconds(milliseconds) }

    /// Both standbys have answered at the start, and since then heartbeats carry the list.
    private var exposed: CombinedWriteDeadlines {
        var allowances = CombinedWriteDeadlines()
        allowances.recordListWrite(.both, .written(KeyVersion(5)), receivedAt: .start)
        for name in TakeoverList.both.standbys {
            allowances.recordNoTakeoverPromise(by: name, for: .seconds(2), heartbeatSentAt: .start)
        }
        #expect(
            allowances.beginHeartbeatRound(.successors, at: .start, by: "alpha") == Seal.against.takeoverListVersion)
        return allowances
    }

    @Test func `each standby of the list has to promise`() {
        var allowances = exposed
        allowances.recordNoTakeoverPromise(by: "beta", for: .seconds(2), heartbeatSentAt: after(3000))
        #expect(allowances.writeDeadline(for: "alpha") == after(4900))
        #expect(
            !allowances.mustSuspendWrites(at: after(4500), me: "alpha")
                && allowances.mustSuspendWrites(at: after(4600), me: "alpha"))
        allowances.recordNoTakeoverPromise(by: "gamma", for: .seconds(2), heartbeatSentAt: after(2000))
        #expect(allowances.writeDeadline(for: "alpha") == after(6900))
    }

    @Test func `a silent standby leaves the list long before the hold, and returns with a fresh promise`() {
        var allowances = exposed
        let all = TakeoverList.both.standbys
        allowances.recordNoTakeoverPromise(by: "beta", for: .seconds(2), heartbeatSentAt: after(2000))
        #expect(allowances.forSuccessorsKey.standbysEligibleForTakeoverList(among: all, at: after(2300)) == all)
        #expect(allowances.forSuccessorsKey.standbysEligibleForTakeoverList(among: all, at: after(2400)) == ["beta"])
        allowances.recordListWrite(
            TakeoverList(of: "alpha", ["beta"], after: .seconds(5)), .written(KeyVersion(6)), receivedAt: after(2500))
        #expect(allowances.writeDeadline(for: "alpha") == nil)
        allowances.recordNoTakeoverPromise(by: "gamma", for: .seconds(2), heartbeatSentAt: after(1500))
        #expect(allowances.forSuccessorsKey.standbysEligibleForTakeoverList(among: all, at: after(3000)) == ["beta"])
        allowances.recordNoTakeoverPromise(by: "gamma", for: .seconds(2), heartbeatSentAt: after(2900))
        #expect(allowances.forSuccessorsKey.standbysEligibleForTakeoverList(among: all, at: after(3000)) == all)
    }

    @Test func `a write of sync doesn't end what successors allows`() {
        var allowances = exposed
        allowances.recordListWrite(
            TakeoverList(SyncState(leader: "alpha", standbys: [])), .written(KeyVersion(9)), receivedAt: after(10))
        #expect(allowances.writeDeadline(for: "alpha") == after(4900))
    }

    @Test func `a standby waits as long as the list says, whatever its settings say`() {
        var (silence, settings) = (LeaderFailureDetector(), ClusterSettings.always)
        settings.sealedFailoverSilence = .seconds(2)
        silence.recordHeartbeat(
            from: "alpha", takeoverListVersion: Seal.against.takeoverListVersion, at: .start, settings)
        silence.recordProbe(isServerAlive: false, at: after(1100))
        #expect(silence.unreachableLeader(at: after(2000)) == "alpha")
        #expect(!silence.maySeal(on: .both, at: after(4999)) && silence.maySeal(on: .both, at: after(5000)))
    }

    @Test func `a PostgreSQL without an agent is asked until its fencer has struck`() {
        var silence = LeaderFailureDetector()
        silence.recordHeartbeat(
            from: "alpha", takeoverListVersion: Seal.against.takeoverListVersion, at: .start, .always)
        silence.recordProbe(isServerAlive: true, at: after(4500))
        #expect(silence.unreachableLeader(at: after(5000)) == nil && silence.nextPostgresProbeAt == after(5000))
        #expect(silence.postgresSilentSince == after(4500), "earlier WAL is no sign of life for the next probe")
        var survivor = silence
        silence.recordProbe(isServerAlive: false, at: after(5100))
        #expect(silence.maySeal(on: .both, at: after(5100)))
        survivor.recordProbe(isServerAlive: true, at: after(7000))
        #expect(survivor.nextPostgresProbeAt == nil)
    }
}
