// What the rules would do to a live cluster, and what that would cost.

import Testing

@testable import PatroniAssessment
@testable import PatroniClusterModel
@testable import PatroniDiagnostics
@testable import PatroniHA
@testable import PatroniSupport

@Suite("What if") struct ForecastTests {
    private func pause(_ forecast: Forecast) -> ClosedRange<Duration>? {
        if case .pause(let span) = forecast.writes { span } else { nil }
    }

    // MARK: the leader dies

    @Test func `the leader dies: any standby that streams, after the lease`() throws {
        let forecast = LiveCluster.healthy.forecast(.hostFailure("alpha"))
        #expect(forecast.possibleNextLeaders == ["beta", "gamma"])
        #expect(forecast.ineligibleMembers.isEmpty)
        #expect(forecast.loss == .unreplicatedWAL(now: .zero, limit: ByteCount(1_048_576)))
        let span = try #require(pause(forecast))
        // The key was renewed up to loop_wait ago.
        #expect(span.lowerBound >= .seconds(20) && span.lowerBound < .seconds(21), "\(span)")
        #expect(span.upperBound >= .seconds(30) && span.upperBound <= .seconds(36), "\(span)")
    }

    @Test(arguments: [1, 2, 5, 10])
    func `whose turn comes first by chance is no matter`(_ loopWait: Int) {
        let live = LiveCluster.healthy.settings { ($0.ttl, $0.loopWait) = (.seconds(20), .seconds(loopWait)) }
        #expect(live.forecast(.hostFailure("alpha")).possibleNextLeaders == ["beta", "gamma"])
    }

    @Test func `who can't lead is named with the reason`() {
        let live = LiveCluster.healthy.tagged("beta", "nofailover")
        #expect(live.forecast(.hostFailure("alpha")).possibleNextLeaders == ["gamma"])
        #expect(live.forecast(.hostFailure("alpha")).ineligibleMembers == [.init("beta", .taggedNoFailover)])
        let behind = LiveCluster.healthy.with { live in
            live.cluster.status.leaderLSN = LSN(90_000_000)
            live.reports["alpha"] = MemberReport(server: .primary(LSN(90_000_000)))
            live.reports["gamma"] = MemberReport(server: .standby(LSN(90_000_000), isStreaming: true))
        }.forecast(.hostFailure("alpha"))
        #expect(behind.possibleNextLeaders == ["gamma"])
        #expect(behind.ineligibleMembers == [.init("beta", .tooFarBehind(ByteCount(89_999_900)))])
    }

    @Test func `the operator's priority decides between equals, and more log before that`() {
        let forecast = LiveCluster.healthy.tagged("gamma", "failover_priority", 5).forecast(.hostFailure("alpha"))
        #expect(forecast.possibleNextLeaders == ["gamma"])
        #expect(forecast.leadersIfTheyHadMoreWAL == ["beta"])
        let preferred = LiveCluster.healthy.tagged("gamma", "failover_priority", 5).with { live in
            live.reports["beta"] = MemberReport(server: .standby(LSN(100), isStreaming: false))
        }.forecast(.hostFailure("alpha"))
        #expect(preferred.ineligibleMembers == [.init("beta", .lowerPriority(than: "gamma", theirs: 5, ours: 1))])
    }

    @Test func `nobody is left, or nobody may`() {
        let alone = LiveCluster.healthy.with { live in
            live.cluster.members.removeAll { $0.name != "alpha" }
            live.reports = ["alpha": live.reports["alpha"]].compactMapValues { $0 }
        }
        #expect(alone.forecast(.hostFailure("alpha")).possibleNextLeaders.isEmpty)
        #expect(alone.forecast(.hostFailure("alpha")).maximumDowntime == nil)
        let paused = LiveCluster.healthy.settings { $0.isPaused = true }.forecast(.hostFailure("alpha"))
        #expect(paused.possibleNextLeaders.isEmpty)
        #expect(paused.ineligibleMembers.map(\.obstacle) == [.maintenanceMode, .maintenanceMode])
    }

    @Test(arguments: [SynchronousMode.on, .quorum])
    func `synchronous standbys take over within seconds, and nothing is lost`(_ mode: SynchronousMode) throws {
        let standbys: [MemberName] = mode == .on ? ["beta"] : ["beta", "gamma"]
        let forecast = LiveCluster.synchronous(mode, standbys).forecast(.hostFailure("alpha"))
        // Of equals the first by name.
        #expect(forecast.possibleNextLeaders == ["beta"])
        #expect(forecast.leadersIfTheyHadMoreWAL == (mode == .on ? [] : ["gamma"]))
        #expect(forecast.loss == .nothing)
        let span = try #require(pause(forecast))
        // With quorum commit the first commit waits for the other standby, which has to find its new leader.
        #expect(span.lowerBound >= .seconds(1) && span.upperBound <= .seconds(mode == .on ? 7 : 12), "\(span)")
        if mode == .on { #expect(forecast.ineligibleMembers == [.init("gamma", .notSynchronous)]) }
    }

    @Test func `with nobody to confirm it, no commit gets through in strict mode`() {
        let strict = LiveCluster.synchronous().settings { $0.isSynchronousModeStrict = true }
        #expect(strict.forecast(.hostFailure("alpha")).maximumDowntime != nil)
        let last = strict.tagged("gamma", "nosync").forecast(.hostFailure("alpha"))
        #expect(last.possibleNextLeaders == ["beta"])
        #expect(last.maximumDowntime == nil)
    }

    @Test func `a cascading replica confirms no commits in strict mode`() throws {
        var live = LiveCluster.synchronous().settings { $0.isSynchronousModeStrict = true }.tagged("gamma", "nosync")
        live.cluster.members.append(.replica("delta"))
        live.cluster.change("delta") { $0.sealedFailoverStatus = SealedFailoverStatus() }
        live.reports["delta"] = live.reports["gamma"]
        func downtime(without name: MemberName, upstream: String) -> Duration? {
            var live = live
            live.cluster.change("delta") { $0 = $0.tagged("replicatefrom", .string(upstream)) }
            return live.forecast(.hostFailure(name)).maximumDowntime
        }
        #expect(downtime(without: "alpha", upstream: "gamma") == nil)
        #expect(downtime(without: "beta", upstream: "gamma") == nil)
        #expect(try #require(downtime(without: "alpha", upstream: "beta")) < live.settings.ttl)
        #expect(try #require(downtime(without: "alpha", upstream: "alpha")) > live.settings.ttl)
    }

    @Test func `without sealed failover a synchronous standby waits for the lease`() throws {
        let forecast = LiveCluster.synchronous().settings { $0.allowsSealedFailover = false }.forecast(
            .hostFailure("alpha"))
        #expect(forecast.possibleNextLeaders == ["beta"])
        #expect(try #require(pause(forecast)).lowerBound >= .seconds(20))
        #expect(forecast.loss == .nothing)
    }

    @Test func `with sealed_failover always an asynchronous standby waits for the silence`() throws {
        let live = LiveCluster.synchronous()
        var settings = live.settings
        (settings.synchronousMode, settings.allowsAsyncSealedFailover) = (.off, true)
        settings.sealedFailoverSilence = .seconds(5)
        let forecast = live.with(settings).forecast(.hostFailure("alpha"))
        #expect(forecast.possibleNextLeaders == ["beta", "gamma"])
        let span = try #require(pause(forecast))
        #expect(span.lowerBound >= .seconds(4) && span.upperBound <= .seconds(10), "\(span)")
        #expect(forecast.loss != .nothing)
    }

    @Test func `a leader that is cut off stops before its lease ends`() throws {
        let forecast = LiveCluster.healthy.forecast(.networkPartition("alpha"))
        #expect(forecast.possibleNextLeaders == ["beta", "gamma"])
        let orphaned = try #require(forecast.lostWriteWindow)
        #expect(orphaned.upperBound < .seconds(30), "\(orphaned)")
        #expect(try #require(pause(forecast)).lowerBound > orphaned.lowerBound)
    }

    // MARK: a standby dies

    @Test func `a standby's death costs nothing but redundancy`() {
        let forecast = LiveCluster.healthy.forecast(.hostFailure("beta"))
        #expect(forecast.writes == .uninterrupted)
        #expect(forecast.possibleNextLeaders == ["alpha"])
        #expect(forecast.remainingFailoverCandidates == ["gamma"])
    }

    @Test func `commits wait for a synchronous standby until it is given up`() {
        #expect(LiveCluster.synchronous().forecast(.hostFailure("beta")).maximumDowntime == .seconds(6))
        let withoutHeartbeats = LiveCluster.synchronous().settings { $0.allowsSealedFailover = false }
        for live in [withoutHeartbeats, LiveCluster.synchronous().tagged("gamma", "nosync")] {
            #expect(live.forecast(.hostFailure("beta")).maximumDowntime == .seconds(16))
        }
        #expect(LiveCluster.synchronous().forecast(.hostFailure("gamma")).writes == .uninterrupted)
        #expect(
            LiveCluster.synchronous(.quorum, ["beta", "gamma"]).forecast(.hostFailure("beta")).writes == .uninterrupted)
        let strict = LiveCluster.synchronous().settings { $0.isSynchronousModeStrict = true }
        #expect(strict.forecast(.hostFailure("beta")).maximumDowntime == .seconds(6), "gamma takes its place")
        let last = strict.tagged("gamma", "nosync").forecast(.hostFailure("beta"))
        #expect(last.maximumDowntime == nil)
    }

    // MARK: the store

    @Test func `without the store the leader stops in time, and comes back with it`() throws {
        let forecast = LiveCluster.healthy.forecast(.dcsOutage)
        #expect(forecast.possibleNextLeaders.isEmpty)
        guard case .stop(let after) = forecast.writes else { return #expect(Bool(false), "\(forecast)") }
        #expect(after.lowerBound >= .seconds(10) && after.upperBound < .seconds(30), "\(after)")
        #expect(try #require(forecast.downtimeAfterDCSReturns).upperBound < .seconds(15))
    }

    @Test func `in failsafe mode it goes on while everybody agrees`() {
        let live = LiveCluster.healthy.settings { $0.isFailsafeModeEnabled = true }.with { live in
            live.cluster.failsafe = ["alpha": "http://a", "beta": "http://b", "gamma": "http://c"]
        }
        #expect(live.forecast(.dcsOutage).writes == .uninterrupted)
        #expect(live.silent("gamma").forecast(.dcsOutage).possibleNextLeaders.isEmpty)
    }

    // MARK: an operator's wish

    @Test func `a switchover takes a moment, or does not happen`() throws {
        let forecast = LiveCluster.healthy.forecast(.switchover(to: "gamma"))
        #expect(forecast.possibleNextLeaders == ["gamma"])
        #expect(try #require(pause(forecast)).upperBound < .seconds(12))
        let refused = LiveCluster.healthy.tagged("gamma", "nofailover").forecast(.switchover(to: "gamma"))
        #expect(refused.possibleNextLeaders == ["alpha"])
        #expect(refused.writes == .uninterrupted)
        #expect(refused.ineligibleMembers == [.init("gamma", .taggedNoFailover)])
        #expect(LiveCluster.healthy.forecast(.switchover(to: nil)).possibleNextLeaders == ["beta", "gamma"])
    }

    @Test func `other settings have other consequences`() {
        let live = LiveCluster.healthy
        var settings = live.settings
        #expect(live.predictedOperations(afterApplying: settings).isEmpty)
        settings.ttl = .seconds(20)
        #expect(live.with(settings).forecast(.hostFailure("alpha")).maximumDowntime ?? .zero < .seconds(26))
        settings.standbyCluster = StandbyClusterSource(["host": "elsewhere"])
        #expect(live.predictedOperations(afterApplying: settings).contains { $0.hasPrefix("alpha: ") })
        settings.standbyCluster = nil
        settings.synchronousMode = .on
        #expect(live.with(settings).forecast(.hostFailure("alpha")).loss == .nothing)
    }

    @Test func `times are rounded so that the truth stays inside`() {
        #expect((Duration.milliseconds(20_010)...(.milliseconds(35_200))).formatted == "20 to 36 s")
        #expect((Duration.milliseconds(1510)...(.milliseconds(4210))).formatted == "1.5 to 4.3 s")
        #expect((Duration.zero...(.seconds(16))).formatted == "up to 16 s")
    }
}
