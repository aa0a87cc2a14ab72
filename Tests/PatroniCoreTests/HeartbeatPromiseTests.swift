// How refused heartbeats and `sealed_failover_silence` change what a leader and its standbys can rely on.

import Testing

@testable import PatroniAssessment
@testable import PatroniClusterModel
@testable import PatroniDiagnostics
@testable import PatroniHA
@testable import PatroniSupport

@Suite("Heartbeat promises") struct HeartbeatPromiseTests {
    private static let sync = SyncState(
        leader: "alpha", quorum: 1, standbys: ["beta", "gamma"], version: KeyVersion(5))

    private func after(_ milliseconds: Int) -> Moment { .start + .milliseconds(milliseconds) }

    /// Both standbys have promised for `span`, and a heartbeat has carried the version of the list.
    private func exposed(_ list: TakeoverList = TakeoverList(sync), span: Duration = .seconds(2))
        -> PrimaryWriteDeadline
    {
        var allowance = PrimaryWriteDeadline(list.key)
        allowance.recordListWrite(list, .written(KeyVersion(5)), receivedAt: .start)
        for name in list.standbys { allowance.recordNoTakeoverPromise(by: name, for: span, heartbeatSentAt: .start) }
        #expect(allowance.beginHeartbeatRound(at: .start, by: "alpha") != nil)
        return allowance
    }

    @Test(arguments: [TakeoverList(sync), TakeoverList(of: "alpha", ["beta", "gamma"], after: .seconds(15))])
    func `a refusal during a promise suspends writes at once`(_ list: TakeoverList) {
        var allowance = exposed(list)
        #expect(allowance.requiredStep(at: after(510), me: "alpha") == .allowWrites)
        let isRevoked = allowance.recordHeartbeatRefusal(by: "beta", heartbeatSentAt: after(500), at: after(510))
        #expect(isRevoked && allowance.requiredStep(at: after(510), me: "alpha") == .suspendWrites)
        // This response was sent before the pause.
        allowance.recordNoTakeoverPromise(by: "gamma", for: .seconds(2), heartbeatSentAt: after(1))
        #expect(allowance.requiredStep(at: after(520), me: "alpha") == .suspendWrites)
        allowance.recordListWrite(list, .written(KeyVersion(6)), receivedAt: after(530))
        #expect(allowance.requiredStep(at: after(530), me: "alpha") == .allowWrites)
    }

    @Test func `a standby that was paused counts the silence again`() {
        var detector = LeaderFailureDetector()
        func observe(from first: Int, through last: Int) {
            for time in stride(from: first, through: last, by: 500) {
                detector.recordObserverRunning(at: after(time))
                detector.recordProbe(isServerAlive: false, at: after(time))
            }
        }
        detector.recordHeartbeat(from: "alpha", takeoverListVersion: KeyVersion(5), at: .start, ClusterSettings())
        observe(from: 0, through: 2000)
        #expect(detector.unreachableLeader(at: after(9000)) == nil)
        observe(from: 9000, through: 13500)
        #expect(detector.unreachableLeader(at: after(13500)) == nil)
        observe(from: 14000, through: 14000)
        #expect(detector.unreachableLeader(at: after(14000)) == "alpha")
    }

    @Test func `a fresh quorum outweighs a member that keeps refusing`() {
        var allowance = exposed()
        allowance.recordNoTakeoverPromise(by: "gamma", for: .seconds(2), heartbeatSentAt: after(500))
        let first = allowance.recordHeartbeatRefusal(by: "beta", heartbeatSentAt: after(500), at: after(510))
        let second = allowance.recordHeartbeatRefusal(by: "beta", heartbeatSentAt: after(1000), at: after(1010))
        #expect(first && !second)
        #expect(allowance.writeDeadline(for: "alpha") == after(2500))
    }

    @Test func `a late refusal does not revoke a newer promise`() {
        var allowance = exposed()
        allowance.recordNoTakeoverPromise(by: "beta", for: .seconds(2), heartbeatSentAt: after(1000))
        let isRevoked = allowance.recordHeartbeatRefusal(by: "beta", heartbeatSentAt: after(500), at: after(1010))
        #expect(!isRevoked && allowance.writeDeadline(for: "alpha") == after(3000))
    }

    @Test func `the leader relies on the whole silence that the standbys have promised`() {
        #expect(exposed().writeDeadline(for: "alpha") == after(2000))
        let patient = exposed(span: .seconds(15))
        #expect(patient.writeDeadline(for: "alpha") == after(14_700))
        #expect(patient.requiredStep(at: after(7000), me: "alpha") == .allowWrites)
        #expect(patient.requiredStep(at: after(7500), me: "alpha") == .rewriteTakeoverList)
        #expect(patient.requiredStep(at: after(14_400), me: "alpha") == .suspendWrites)
        #expect(patient.remainingPromise(of: "beta", at: after(700)) == .seconds(14))
    }

    @Test func `one rewrite of the list is enough for a standby that has stopped responding`() {
        var deadline = exposed(span: .seconds(5))
        deadline.recordListWrite(TakeoverList(Self.sync), .written(KeyVersion(6)), receivedAt: after(2500))
        #expect(deadline.beginHeartbeatRound(at: after(2500), by: "alpha") == nil)
        #expect(deadline.requiredStep(at: after(2500), me: "alpha") == .allowWrites)
    }

    @Test func `a restarted standby keeps the promise on which the leader still relies`() {
        var settings = ClusterSettings()
        (settings.synchronousMode, settings.sealedFailoverSilence) = (.quorum, .seconds(2))
        var detector = LeaderFailureDetector()
        detector.recordHeartbeat(
            from: "alpha", takeoverListVersion: KeyVersion(5), remainingPromise: .seconds(10), at: .start, settings)
        detector.recordProbe(isServerAlive: false, at: after(2000))
        #expect(!detector.maySeal(on: TakeoverList(Self.sync), at: after(9999)))
        #expect(detector.maySeal(on: TakeoverList(Self.sync), at: after(10_000)))
    }

    @Test(arguments: [(2, 5), (25, 25), (60, 30)])
    func `a hung primary is not killed within the silence, unless ttl is shorter`(silence: Int, expected: Int) {
        let live = LiveCluster.synchronous()
        var settings = live.settings
        (settings.ttl, settings.sealedFailoverSilence) = (.seconds(30), .seconds(silence))
        #expect(settings.timeoutBeforeKillingPrimary(in: live.cluster) == .seconds(expected))
    }

    @Test func `a standby keeps its promise after the silence is lowered`() {
        var settings = ClusterSettings()
        (settings.synchronousMode, settings.sealedFailoverSilence) = (.quorum, .seconds(15))
        var silence = LeaderFailureDetector()
        silence.recordHeartbeat(from: "alpha", takeoverListVersion: KeyVersion(5), at: .start, settings)
        settings.sealedFailoverSilence = nil
        silence.recordHeartbeat(from: "alpha", takeoverListVersion: KeyVersion(5), at: after(500), settings)
        silence.recordProbe(isServerAlive: false, at: after(2000))
        #expect(!silence.maySeal(on: TakeoverList(Self.sync), at: after(14_000)))
        #expect(silence.maySeal(on: TakeoverList(Self.sync), at: after(15_000)))
    }

    private func cluster(_ mode: SynchronousMode, _ standbys: [MemberName], unanswered: [MemberName]) -> LiveCluster {
        LiveCluster.synchronous(mode, standbys).with { live in
            for index in live.cluster.members.indices where live.cluster.members[index].name == "alpha" {
                var member = live.cluster.members[index]
                member.sealedFailoverStatus?.unresponsiveMembers = unanswered
                live.cluster.members[index] = Member(name: member.name, stored: member.json.text())
            }
        }
    }

    @Test func `the forecast waits for the lease if heartbeats fail`() throws {
        let live = cluster(.on, ["beta"], unanswered: ["beta"])
        #expect(live.cluster.sealedFailoverObstacleForReports(live.settings) == .heartbeatsFailing(["beta"]))
        #expect(live.cluster.sealedFailoverObstacle(live.settings) == nil)
        let forecast = live.forecast(.hostFailure("alpha"))
        #expect(try #require(forecast.maximumDowntime) >= live.settings.ttl)
        #expect(forecast.remarks.contains { $0.contains("heartbeats") })
    }

    @Test func `failing heartbeats to an asynchronous replica are no obstacle`() {
        let live = cluster(.on, ["beta"], unanswered: ["gamma"])
        #expect(live.cluster.sealedFailoverObstacleForReports(live.settings) == nil)
    }
}
