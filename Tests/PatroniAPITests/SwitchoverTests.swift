// Switchover and failover by REST: every check in its order, and every way it can end.
// Facts: API-136, API-137, API-138, API-139, API-140, API-141, API-142, API-143, API-144, API-145, API-146, API-147,
// API-148, API-149, API-150, API-151, API-152, API-153, API-154, API-156, API-157, API-158, API-160, API-188.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import TestSupport
import Testing

@testable import PatroniAPI

@Suite("REST API: switchover", .fewAtATime) struct SwitchoverTests {
    /// Path, body, configuration → answer, before anything is written (API-136 to API-153).
    static let refused: [(String, String, JSONObject, Int, String)] = [
        ("/failover", #"{"leader": "p0"}"#, [:], 400, "Failover could be performed only to a specific candidate"),
        ("/failover", #"{"candidate": ""}"#, [:], 400, "Failover could be performed only to a specific candidate"),
        ("/switchover", #"{"x": 1}"#, [:], 400, "Switchover could be performed only from a specific leader"),
        (
            "/failover", #"{"candidate": "p1", "scheduled_at": "2101-01-01 12:00+00"}"#, [:], 400,
            "Failover can't be scheduled"
        ),
        (
            "/switchover", #"{"leader": "p0", "scheduled_at": "2101-01-01 12:00+00"}"#, ["pause": true], 400,
            "Can't schedule switchover in the paused state"
        ),
        (
            "/switchover", #"{"leader": "p0"}"#, ["pause": true], 400,
            "Switchover is possible only to a specific candidate in a paused state"
        ),
        (
            "/switchover", #"{"leader": "p0", "candidate": "p0"}"#, [:], 400,
            "Switchover target and source are the same"
        ),
        (
            "/failover", #"{"leader": "p0", "member": "p0"}"#, [:], 400,
            "Switchover target and source are the same"
        ),
        (
            "/switchover", #"{"leader": "p0", "scheduled_at": "2101-01-01"}"#, [:], 400,
            "Timezone information is mandatory for the scheduled switchover"
        ),
        (
            "/switchover", #"{"leader": "p0", "scheduled_at": "2001-01-01 00:00+00"}"#, [:], 422,
            "Cannot schedule switchover in the past"
        ),
        (
            "/switchover", #"{"leader": "p0", "scheduled_at": "xx"}"#, [:], 422,
            "Unable to parse scheduled timestamp. It should be in an unambiguous format, e.g. ISO 8601"
        ),
        ("/switchover", #"{"leader": "zz"}"#, [:], 412, "leader name does not match"),
        ("/switchover", #"{"leader": "p0", "candidate": "p7"}"#, [:], 412, "candidate does not exists"),
        ("/failover", #"{"candidate": "p7"}"#, [:], 412, "candidate does not exists"),
        (
            "/switchover", #"{"leader": "p0", "candidate": "p1"}"#, ["synchronous_mode": true], 412,
            "candidate name does not match with sync_standby"
        ),
        (
            "/switchover", #"{"leader": "p0"}"#, ["synchronous_mode": true], 412,
            "switchover is not possible: can not find sync_standby"
        ),
        (
            "/switchover", #"{"leader": "p0"}"#, [:], 412,
            "switchover is not possible: no good candidates have been found"
        ),
        (
            "/failover", #"{"candidate": "p1"}"#, ["synchronous_mode": true], 412,
            "failover is not possible: no good candidates have been found"
        ),
        ("/switchover", #"{"leader": 5}"#, [:], 412, "leader name does not match"),
    ]

    @Test(arguments: refused)
    func `what can't be done is refused before anything is written`(
        _ path: String, _ body: String, _ configuration: JSONObject, _ status: Int, _ text: String
    ) async throws {
        try await withAPI { rig in
            rig.backend.change { $0.cluster = .success(threeMembers(configuration)) }
            let answer = try await rig.ask(.post, path, body)
            #expect(answer == Answer(status: status, body: text))
            #expect(!rig.backend.calls.contains { $0.hasPrefix("failover") })
        }
    }

    /// The text stays Patroni's to the letter: there are clients that compare it as a whole.
    @Test func `who is refused for not being synchronous is told who would do`() async throws {
        try await withAPI { rig in
            var cluster = threeMembers(["synchronous_mode": true])
            cluster.sync = SyncState(leader: "p0", standbys: ["p2"])
            rig.backend.change { $0.cluster = .success(cluster) }
            let answer = try await rig.send(.post, "/switchover", #"{"leader": "p0", "candidate": "p1"}"#)
            #expect(answer.status == 412)
            #expect(answer.text == "candidate name does not match with sync_standby")
            #expect(answer.headers.first { $0.name.lowercased() == "patroni-candidates" }?.value == "p2")
        }
    }

    @Test func `a failover slot that the candidate lacks is a warning header, and the body stays the same`()
        async throws
    {
        try await withAPI { rig in
            var cluster = threeMembers()
            cluster.members[0].upgradeProtocolVersion = MajorUpgrade.protocolVersion
            rig.backend.change {
                ($0.cluster, $0.whyResponses) = (.success(cluster), ["p0": ["failover_slots": ["cdc"]]])
            }
            let body = #"{"leader": "p0", "candidate": "p1", "scheduled_at": "2101-01-01 12:00+00"}"#
            let answer = try await rig.send(.post, "/switchover", body)
            #expect(answer.status == 202 && answer.text == "Switchover scheduled")
            #expect(answer.header("X-Patroni-Warning")?.contains("cdc") == true)
        }
    }

    @Test func `a leader alone has nobody to hand over to`() async throws {
        try await withAPI { rig in
            var cluster = threeMembers()
            cluster.members.removeAll { $0.name != "p0" }
            rig.backend.change { $0.cluster = .success(cluster) }
            let answer = try await rig.ask(.post, "/switchover", #"{"leader": "p0"}"#)
            let text = "switchover is not possible: cluster does not have members except leader"
            #expect(answer == Answer(status: 412, body: text))
        }
    }

    @Test func `members that may not lead, have a broken watchdog or are silent are no candidates`() async throws {
        try await withAPI { rig in
            rig.backend.change {
                $0.cluster = .success(threeMembers())
                $0.peers = [
                    peer("p1", nofailover: true), peer("p2", watchdogFailed: true),
                    PeerStatus(name: "p3", response: nil),
                ]
            }
            let answer = try await rig.ask(.post, "/switchover", #"{"leader": "p0"}"#)
            #expect(answer.status == 412)
            #expect(rig.backend.calls == ["ask p1,p2"])
        }
    }

    @Test(arguments: [true, false])
    func `a member outside /failsafe is no candidate in failsafe mode`(_ isFailsafe: Bool) async throws {
        try await withAPI { rig in
            var cluster = threeMembers(["failsafe_mode": .bool(isFailsafe)])
            cluster.failsafe = ["p0": "http://p0:8008/patroni", "p2": "http://p2:8008/patroni"]
            rig.backend.change {
                $0.cluster = .success(cluster)
                $0.peers = []
            }
            let answer = try await rig.ask(.post, "/switchover", #"{"leader": "p0"}"#)
            #expect(answer.status == 412)
            #expect(rig.backend.calls == [isFailsafe ? "ask p2" : "ask p1,p2"])
        }
    }

    @Test func `a good switchover is written, the loop is woken, and the result is told`() async throws {
        try await withAPI { rig in
            rig.backend.change {
                $0.cluster = .success(threeMembers())
                $0.peers = [peer("p1")]
                $0.onWake = { cluster in
                    cluster.leader = Leader(name: "p1")
                    cluster.failover = nil
                }
            }
            let answer = try await rig.ask(.post, "/switchover", #"{"leader": "p0", "candidate": "p1"}"#)
            #expect(answer == Answer(status: 200, body: #"Successfully switched over to "p1""#))
            #expect(
                rig.backend.calls == ["ask p1", #"failover {"leader":"p0","member":"p1"} if any"#, "wake"])
        }
    }

    @Test func `a failover to somebody may end with somebody else`() async throws {
        try await withAPI { rig in
            rig.backend.change {
                $0.cluster = .success(threeMembers())
                $0.peers = [peer("p1")]
                $0.onWake = { $0.leader = Leader(name: "p2") }
            }
            let other = try await rig.ask(.post, "/failover", #"{"candidate": "p1"}"#)
            #expect(other == Answer(status: 200, body: #"Failed over to "p2" instead of "p1""#))
            rig.backend.change {
                $0.cluster = .success(threeMembers())
                $0.onWake = { $0.leader = Leader(name: "p1") }
            }
            let wanted = try await rig.ask(.post, "/failover", #"{"member": "p1"}"#)
            #expect(wanted == Answer(status: 200, body: #"Successfully failed over to "p1""#))
        }
    }

    @Test func `a request that is removed during the election has not failed yet`() async throws {
        try await withAPI { rig in
            rig.backend.change {
                $0.cluster = .success(threeMembers())
                $0.peers = [peer("p1")]
                $0.onWake = { ($0.failover, $0.leader) = (nil, nil) }
            }
            let response = try await rig.ask(.post, "/switchover", #"{"leader": "p0"}"#)
            #expect(response == Answer(status: 503, body: "Switchover status unknown"))
        }
    }

    @Test func `a wish that vanishes without a new leader has failed`() async throws {
        try await withAPI { rig in
            rig.backend.change {
                $0.cluster = .success(threeMembers())
                $0.peers = [peer("p1")]
                $0.onWake = { $0.failover = nil }
            }
            let switchover = try await rig.ask(.post, "/switchover", #"{"leader": "p0"}"#)
            #expect(switchover == Answer(status: 503, body: "Switchover failed"))
            let failover = try await rig.ask(.post, "/failover", #"{"candidate": "p1"}"#)
            #expect(failover == Answer(status: 503, body: "Failover failed"))
        }
    }

    @Test func `a cancelled switchover is reported with its reason`() async throws {
        try await withAPI { rig in
            rig.backend.change {
                $0.cluster = .success(threeMembers())
                $0.peers = [peer("p1")]
                $0.onWake = { [status = rig.status] cluster in
                    var snapshot = status.current
                    snapshot.lastCancelledSwitchover = CancelledSwitchover(reason: "p1 stalls", at: SystemClock().now)
                    status.publish(snapshot)
                    cluster.failover = nil
                }
            }
            let answer = try await rig.ask(.post, "/switchover", #"{"leader": "p0"}"#)
            #expect(
                answer == Answer(status: 503, body: "Switchover cancelled, because it could lose commits: p1 stalls"))
        }
    }

    @Test func `the response waits while the leader is stopping`() async throws {
        try await withAPI { rig in
            rig.backend.change {
                $0.cluster = .success(threeMembers())
                $0.peers = [peer("p1")]
                $0.onWake = { $0.members[0].state = .stopping }
            }
            async let answer = rig.ask(.post, "/switchover", #"{"leader": "p0"}"#)
            // The limit for a leader that is not stopping is 20 s.
            try await Task.sleep(for: .seconds(22))
            rig.backend.changeCluster { ($0.leader, $0.failover) = (Leader(name: "p1"), nil) }
            rig.backend.changeCluster { $0.members[1].role = .primary }
            #expect(try await answer == Answer(status: 200, body: #"Successfully switched over to "p1""#))
        }
    }

    @Test func `a wish that can't be written is a 503`() async throws {
        try await withAPI { rig in
            rig.backend.change {
                $0.cluster = .success(threeMembers())
                $0.peers = [peer("p1")]
                $0.writeOutcome = .unknown(DCSError(.unreachable, "away"))
            }
            let answer = try await rig.ask(.post, "/switchover", #"{"leader": "p0"}"#)
            #expect(answer == Answer(status: 503, body: "failed to write failover key into DCS"))
        }
    }

    @Test func `a scheduled switchover asks nobody now, and can be deleted once`() async throws {
        try await withAPI { rig in
            rig.backend.change { $0.cluster = .success(threeMembers()) }
            let body = #"{"leader": "p0", "scheduled_at": "2101-01-01 12:00:00.5+02:00"}"#
            let answer = try await rig.ask(.post, "/switchover", body)
            #expect(answer == Answer(status: 202, body: "Switchover scheduled"))
            let call = #"failover {"leader":"p0","scheduled_at":"2101-01-01T12:00:00.500000+02:00"} if any"#
            #expect(rig.backend.calls == [call, "wake"])
            rig.backend.changeCluster { $0.failover?.version = KeyVersion(3) }
            let deleted = try await rig.ask(.delete, "/switchover")
            #expect(deleted == Answer(status: 200, body: "scheduled switchover deleted"))
            #expect(rig.backend.calls.last == "failover {} if 3")
            let none = try await rig.ask(.delete, "/switchover")
            #expect(none == Answer(status: 404, body: "no switchover is scheduled"))
        }
    }

    @Test func `somebody faster keeps a scheduled switchover from being deleted`() async throws {
        try await withAPI { rig in
            var cluster = threeMembers()
            cluster.failover = FailoverRequest(
                leader: "p0", candidate: nil, scheduledAt: ScheduledTime(wallTime("2101-01-01T00:00:00Z")),
                version: KeyVersion(3))
            rig.backend.change {
                $0.cluster = .success(cluster)
                $0.writeOutcome = .conflict
            }
            let answer = try await rig.ask(.delete, "/switchover")
            #expect(answer.status == 409)
        }
    }
}
