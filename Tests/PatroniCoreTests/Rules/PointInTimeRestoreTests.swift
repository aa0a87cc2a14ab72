// A member that was restored to an earlier point in time can become leader, although its LSN is far behind.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA

@Suite struct PointInTimeRestoreTests {
    private static func restored(_ reason: String) -> Observation {
        Observation.standby.unlocked.server(.standby(timeline: 2, streaming: false)).begun(at: 50)
            .cluster { $0.status.leaderLSN = LSN(9_000_100) }
            .with {
                $0.lastTimelineSwitch?.reason = reason
                $0.lastClusterWithLeader = nil
            }
    }

    private static func written(upTo end: UInt64) -> Observation {
        restored("no recovery target specified").with {
            guard var running = $0.server.running, var progress = running.standby else { return }
            progress.endOfWrittenWAL = LSN(end)
            running.recovery = .standby(progress)
            ($0.server, $0.lastClusterWithLeader) = (
                .running(running), Observation.standby.unlocked.lastClusterWithLeader
            )
        }
    }

    private static func refused(_ sentence: String, _ observation: Observation) -> Row {
        Row(
            sentence, observation, fires: "leader-race/too-far-behind",
            then: .settles(.tooFarBehind(ByteCount(9_000_000))))
    }

    static let rows: [Row] = [
        Row(
            "the timeline began at a recovery target", restored("before 2026-12-17 03:14:00+00"),
            fires: "leader-race/healthiest", doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "the published LSN lies inside the last record that a former primary has begun", written(upTo: 9_000_100),
            fires: "leader-race/healthiest", doing: [.acquireLeaderLock], then: .begins(.promote)),
        refused("a snapshot of the primary ends before the published LSN", written(upTo: 9_000_000)),
        refused("the timeline began with a plain promotion", restored("no recovery target specified")),
        refused("a leader has recorded the timeline", restored("before LSN 0/32").history(2)),
        refused(
            "another member has been the leader since",
            restored("before LSN 0/32").with { $0.lastClusterWithLeader = .healthy }),
    ]

    @Test(arguments: rows) func row(_ row: Row) { row.check() }
}
