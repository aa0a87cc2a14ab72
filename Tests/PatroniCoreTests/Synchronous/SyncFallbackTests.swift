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

    @Test(
        arguments: [
            (alpha: 100, gamma: 100, isReserved: true, winner: "gamma"),
            (alpha: 200, gamma: 100, isReserved: false, winner: "alpha"),
            (alpha: 200, gamma: 100, isReserved: true, winner: nil),
            (alpha: nil, gamma: 100, isReserved: false, winner: nil),
        ] as [(alpha: UInt64?, gamma: UInt64, isReserved: Bool, winner: MemberName?)])
    func `the former leader votes, and wins only if its successor cannot have been promoted`(
        _ row: (alpha: UInt64?, gamma: UInt64, isReserved: Bool, winner: MemberName?)
    ) {
        var (cluster, settings) = (Cluster(), ClusterSettings())
        settings.synchronousMode = .quorum
        (cluster.sync, cluster.newestReservedTimeline) = (
            valueWritten(after: Self.old), row.isReserved ? Timeline(2) : nil
        )
        let statuses: [PeerStatus] = [
            row.alpha.map { .standby("alpha", at: $0, timeline: 1) } ?? .silent("alpha"), .silent("beta"),
            .standby("gamma", at: row.gamma, timeline: 1),
        ]
        #expect(Election(cluster, settings, statuses: statuses, request: nil, elapsed: nil).winner == row.winner)
    }
}
