// A cascading replica gets WAL from the leader if its upstream member lacks that WAL.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSupport

@Suite struct CascadeBypassTests {
    static let followsLeader: @Sendable (inout RuleState) -> Void = { $0.configuredUpstream = .member("alpha") }

    static func cascading(at own: UInt64, upstreamAt published: UInt64) -> Observation {
        Observation.standby.server(.standby(at: own)).tagged("replicatefrom", "gamma").cluster { cluster in
            cluster.change("gamma") { $0.position = LSN(published) }
        }
    }

    static let rows: [Row] = [
        Row(
            "the upstream lacks the WAL", FollowingTests.withoutLog.tagged("replicatefrom", "gamma"),
            memory: FollowingTests.found(.none), world: { $0.upstream = .needsReload },
            fires: "following/change-upstream", then: .begins(.follow(.member("alpha"), restart: false))),
        Row(
            "the replica is still behind its upstream", cascading(at: 99, upstreamAt: 100), memory: followsLeader,
            world: { $0.upstream = .needsReload }, fires: "following/change-upstream",
            then: .begins(.follow(.member("alpha"), restart: false))),
        Row(
            "the replica cannot stream from the leader",
            cascading(at: 99, upstreamAt: 100).server(.standby(at: 99, streaming: false)),
            memory: {
                $0.found(.none)
                $0.configuredUpstream = .member("alpha")
            }, world: { $0.upstream = .needsReload }, fires: "following/change-upstream",
            then: .begins(.follow(.member("gamma"), restart: false))),
        Row(
            "the replica has caught up", cascading(at: 100, upstreamAt: 100), memory: followsLeader,
            world: { $0.upstream = .needsReload }, fires: "following/change-upstream",
            then: .begins(.follow(.member("gamma"), restart: false))),
        Row(
            "the upstream has failed", cascading(at: 100, upstreamAt: 100).with { $0.failedUpstream = "gamma" },
            memory: { $0.configuredUpstream = .member("gamma") }, world: { $0.upstream = .needsReload },
            fires: "following/change-upstream", then: .begins(.follow(.member("alpha"), restart: false))),
        Row(
            "lag alone is no reason for a bypass", cascading(at: 99, upstreamAt: 100),
            memory: { $0.configuredUpstream = .member("gamma") }, world: { $0.upstream = .needsReload },
            fires: "following/change-upstream", then: .begins(.follow(.member("gamma"), restart: false))),
        Row(
            "the data is not removed while the recovery settings still name the upstream",
            FollowingTests.withoutLog.settings(FollowingTests.mayRemove).tagged("replicatefrom", "gamma"),
            memory: {
                $0.found(.none)
                $0.recordJobStart(.follow(.member("alpha"), restart: false), at: .start)
            }, world: { $0.upstream = .needsReload }, fires: "following/not-streaming",
            then: .settles(.notStreaming(leader: "alpha", .walRemoved("segment 9")))),
    ]

    @Test(arguments: rows) func row(_ row: Row) { row.check() }
}
