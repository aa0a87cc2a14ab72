// The field `fallback` of `/sync`: its format, and the elections that it allows.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSupport

@Suite("Sync fallback") struct SyncFallbackTests {
    private static let old = SyncState(leader: "alpha", quorum: 1, standbys: ["beta", "gamma"])

    private func valueWritten(after old: SyncState) -> SyncState {
        var settings = ClusterSettings()
        settings.synchronousMode = .quorum
        return Promotion.SynchronousReplicationInputs(
            me: "beta", settings: settings, sync: old, supportsQuorumCommit: true
        )
        .syncValueToWrite
    }

    @Test func `the field is stored as a string, and is ignored in another leader's key`() {
        let text = valueWritten(after: Self.old).json.text()
        #expect(
            text == #"{"leader":"beta","quorum":0,"sync_standby":null,"fallback":"#
                + #""{\"from\":\"alpha\",\"to\":\"beta\",\"quorum\":1,\"standbys\":[\"gamma\"]}"}"#)
        #expect(SyncState(stored: text, version: nil) == valueWritten(after: Self.old))
        let rewritten = text.replacing(#""leader":"beta""#, with: #""leader":"gamma""#)
        #expect(SyncState(stored: rewritten, version: nil).fallback == nil)
    }

    @Test func `a promotion writes none unless its first commits wait for a standby`() {
        #expect(valueWritten(after: Self.old.safeToPublish(isFirstCommitSynchronous: false)).fallback == nil)
        #expect(valueWritten(after: SyncState(leader: "alpha", standbys: ["beta"])).fallback == nil)
    }

    /// A replica that is replaying timeline 1, and whose last record is on `received`. It is unknown if that is nil.
    private func replica(_ name: MemberName, at lsn: UInt64, received: UInt32? = 1) -> PeerStatus {
        PeerStatus.standby(name, at: lsn, timeline: 1).with {
            $0.replayedPosition = LSN(10)
            $0.lastRecord = received.map { LastWALRecord(timeline: Timeline($0), end: LSN(lsn)) }
        }
    }

    /// The winner after beta has written `sync`, reserved timeline 2 and failed.
    private func winner(
        by sync: SyncState, _ mode: SynchronousMode = .quorum, hasHistory: Bool = false, among statuses: PeerStatus...
    ) -> MemberName? {
        var (cluster, settings) = (Cluster(), ClusterSettings())
        (settings.synchronousMode, cluster.sync, cluster.newestReservedTimeline) = (mode, sync, Timeline(2))
        if hasHistory {
            cluster.history = TimelineHistory(rows: [.init(timeline: Timeline(1), switchpoint: LSN(50), reason: "")])
        }
        return Election(cluster, settings, statuses: statuses, request: nil, elapsed: nil).winner
    }

    private func strictValue(after old: SyncState, _ mode: SynchronousMode, members: MemberName...) -> SyncState {
        var settings = ClusterSettings()
        (settings.synchronousMode, settings.isSynchronousModeStrict) = (mode, true)
        return Promotion.SynchronousReplicationInputs(
            me: "beta", members: members.map(Member.replica), settings: settings, sync: old, supportsQuorumCommit: true
        ).syncValueToWrite
    }

    @Test func `quorum voters that have not followed the last promotion elect a leader`() {
        let sync = SyncState(leader: "beta", quorum: 1, standbys: ["alpha", "gamma"])
        let alpha = replica("alpha", at: 200)
        #expect(winner(by: sync, hasHistory: true, among: alpha, replica("gamma", at: 100)) == "alpha")
        #expect(winner(by: sync, hasHistory: true, among: alpha) == nil)
        for received in [2, nil] as [UInt32?] {
            let gamma = replica("gamma", at: 100, received: received)
            #expect(winner(by: sync, hasHistory: true, among: alpha, gamma) != "alpha")
        }
        #expect(winner(by: SyncState(leader: "beta", standbys: ["alpha"]), .on, hasHistory: true, among: alpha) == nil)
    }

    @Test func `a timeline that was only reserved disqualifies nobody`() {
        let sync = valueWritten(after: Self.old)
        #expect(winner(by: sync, among: replica("alpha", at: 200), replica("gamma", at: 100)) == "alpha")
        #expect(winner(by: sync, among: replica("alpha", at: 100), replica("gamma", at: 150)) == "gamma")
        #expect(winner(by: sync, among: replica("gamma", at: 100)) == nil)
    }

    @Test func `a voter with WAL of the new timeline wins, even if the former leader has a higher LSN`() {
        let (sync, alpha) = (valueWritten(after: Self.old), replica("alpha", at: 200))
        #expect(winner(by: sync, among: alpha, replica("gamma", at: 100, received: 2)) == "gamma")
        #expect(winner(by: sync, among: alpha, replica("gamma", at: 100, received: nil)) == nil)
    }

    @Test func `without a fallback, a voter's unreplayed timeline counts too`() {
        let (sync, alpha) = (SyncState(leader: "beta", standbys: ["gamma"]), replica("alpha", at: 200))
        #expect(winner(by: sync, among: alpha, replica("gamma", at: 100, received: 2)) == "gamma")
        #expect(winner(by: sync, among: alpha, replica("gamma", at: 100, received: nil)) == "gamma")
    }

    @Test(arguments: [SynchronousMode.on, .quorum], [true, false])
    func `in strict mode, only the former leader can confirm the first commits, and so needs no vote`(
        mode: SynchronousMode, hasHistory: Bool
    ) {
        let (old, alpha) = (SyncState(leader: "alpha", standbys: ["beta"]), replica("alpha", at: 200))
        let pair = strictValue(after: old, mode, members: "beta")
        #expect(winner(by: pair, mode, hasHistory: hasHistory, among: alpha) == "alpha")
        let trio = strictValue(after: old, mode, members: "beta", "gamma")
        #expect(trio.fallback?.standbys == [])
        #expect(winner(by: trio, mode, hasHistory: hasHistory, among: alpha) == "alpha")
        #expect(winner(by: trio, mode, hasHistory: hasHistory, among: replica("gamma", at: 100)) == nil)
        #expect(winner(by: trio, mode, hasHistory: hasHistory, among: alpha, replica("gamma", at: 100)) == "alpha")
        var stored = trio
        stored.fallback = SyncFallback(formerLeader: "alpha", newLeader: "beta", confirming: ["gamma"])
        let confirming = replica("gamma", at: 100, received: 2)
        #expect(winner(by: stored, mode, hasHistory: hasHistory, among: alpha) == nil)
        #expect(winner(by: stored, mode, hasHistory: hasHistory, among: alpha, confirming) != "alpha")
    }

    @Test func `the former leader of a strict pair waits for its promoted successor`() {
        var (cluster, settings) = (Cluster(), ClusterSettings())
        settings.synchronousMode = .on
        cluster.sync = strictValue(after: SyncState(leader: "alpha", standbys: ["beta"]), .on, members: "beta")
        func outcome(after elapsed: Duration = .seconds(1), with others: PeerStatus...) -> Election.Outcome {
            Election(cluster, settings, statuses: [replica("alpha", at: 50)] + others, request: nil, elapsed: elapsed)
                .outcome
        }
        #expect(outcome() == .winner("alpha"))
        cluster.history = TimelineHistory(rows: [.init(timeline: Timeline(1), switchpoint: LSN(50), reason: "")])
        #expect(outcome() == .wait(.awaitingOnlyStandby("beta")))
        #expect(outcome(with: .standby("beta", at: 60, timeline: 2)) == .winner("beta"))
        #expect(outcome(with: replica("gamma", at: 50)) == .winner("alpha"))
        cluster.members = [Member.replica("gamma").tagged("nosync")]
        #expect(outcome(with: replica("gamma", at: 50)) == .wait(.awaitingOnlyStandby("beta")))
        #expect(outcome(after: settings.primaryStartTimeout) == .winner("alpha"))
    }

    @Test func `the standby of a strict pair that has started without a leader waits for the last one`() {
        var (cluster, settings) = (Cluster(), ClusterSettings())
        (settings.synchronousMode, cluster.sync) = (.on, SyncState(leader: "alpha", standbys: ["beta"]))
        func reason(with others: PeerStatus..., waits: Bool = true) -> Reason? {
            var election = Election(
                cluster, settings, statuses: [replica("beta", at: 50)] + others, request: nil, elapsed: .seconds(1))
            election.waitsForLastLeader = waits
            return election.reason(against: election.own)
        }
        #expect(reason() == .awaitingOnlyStandby("alpha"))
        #expect(reason(with: replica("alpha", at: 60)) == .awaitingOnlyStandby("alpha"))
        #expect(reason(waits: false) == nil)
        #expect(reason(with: replica("gamma", at: 50)) == nil)
        cluster.members = [Member.replica("alpha").tagged("nofailover")]
        #expect(reason(with: replica("alpha", at: 60)) == nil)
    }

    @Test func `a replica that might be ahead of the new primary confirms no first commit`() {
        var settings = ClusterSettings()
        (settings.synchronousMode, settings.isSynchronousModeStrict) = (.on, true)
        let inputs = Promotion.SynchronousReplicationInputs(
            me: "beta", members: [.replica("alpha"), .replica("gamma")], settings: settings,
            sync: SyncState(leader: "alpha", standbys: ["beta"]), supportsQuorumCommit: true)
        #expect(inputs.standbyNames.names == ["alpha"])
    }

    @Test func `a member without data is no voter`() {
        var settings = ClusterSettings()
        (settings.synchronousMode, settings.isSynchronousModeStrict) = (.on, true)
        var empty = Member.replica("delta")
        empty.state = .creatingReplica
        let inputs = Promotion.SynchronousReplicationInputs(
            me: "beta", members: [.replica("gamma"), empty], settings: settings,
            sync: SyncState(leader: "alpha", standbys: ["beta"]), supportsQuorumCommit: true)
        let (alpha, gamma) = (replica("alpha", at: 100), replica("gamma", at: 100))
        #expect(winner(by: inputs.syncValueToWrite, .on, among: alpha, gamma) == "alpha")
    }

    @Test func `a second synchronous standby needs no vote of the former leader`() {
        let old = SyncState(leader: "alpha", standbys: ["beta", "gamma"])
        let sync = strictValue(after: old, .on, members: "alpha", "gamma", "delta")
        let (gamma, delta) = (replica("gamma", at: 100), replica("delta", at: 90))
        #expect(winner(by: sync, .on, among: gamma, delta) == "gamma")
        #expect(winner(by: sync, .on, among: delta) == nil)
    }

    @Test func `a leader that succeeds itself keeps a standby that has every commit`() {
        let sync = strictValue(after: SyncState(leader: "beta", standbys: ["alpha"]), .on, members: "gamma")
        let (alpha, gamma) = (replica("alpha", at: 100), replica("gamma", at: 150))
        #expect(winner(by: sync, .on, hasHistory: true, among: alpha, gamma) == "alpha")
    }

    @Test func `in strict mode, the fallback is kept until a member streams or is rebuilt`() {
        func isKept(streams: [StandbyStream] = [], members: [Member] = [], names: SynchronousNames = .placeholder())
            -> Bool
        {
            var input = SynchronousReplication.StepInput.make(streams: streams, members: members) {
                $0.isSynchronousModeStrict = true
            }
            input.sync.fallback = SyncFallback(formerLeader: "beta", newLeader: "alpha", confirming: [])
            input.status.standbyNames = names.settingValue ?? ""
            var replication = SynchronousReplication()
            _ = replication.nextStep(input)
            return replication.keepsFallback
        }
        #expect(isKept())
        #expect(!isKept(names: .noStandby))
        #expect(!isKept(streams: [.of("gamma")], members: [.replica("gamma")]))
        #expect(!isKept(members: [Member.replica("beta").tagged("nosync")]))
    }
}
