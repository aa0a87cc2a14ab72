// The pages byte for byte: what Patroni wrote about a cluster, we write about the same cluster.
// Facts: API-018, API-066, API-067, API-068, API-069, API-070, API-071, API-072, API-073, API-074, API-075, API-076,
// API-077, API-078, API-079, API-080, API-081, API-082, API-083, API-084, API-085, API-086, API-092, API-093,
// API-094, API-095, API-096, API-097, API-098, API-099, API-100, API-101, API-102, API-103, API-104, API-105,
// API-106, API-107, API-108, API-109, API-110, API-111, API-112, API-113, API-114, API-115, API-116, API-117,
// API-118, API-119, API-122, API-123, API-124, API-125, API-126, API-128, API-187, API-204, API-209.

import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHA
import PatroniPorts
import PatroniSupport
import Testing

@testable import PatroniAPI

@Suite("Status page") struct StatusPageTests {
    private func page(_ snapshot: StatusSnapshot, at now: Moment = noon) -> String {
        StatusPage.json(snapshot, now: now).text(.spaceAfterSeparators)
    }

    @Test func `the primary's page is Patroni's`() { #expect(page(.primary()) == Golden.primaryStatus) }

    @Test func `the replica's page is Patroni's`() { #expect(page(.replica()) == Golden.replicaStatus) }

    @Test func `a synchronous standby with a pending restart is shown as Patroni shows it`() {
        let snapshot = StatusSnapshot.replica {
            $0.settings.synchronousMode = .on
            $0.cluster = batman(position: 50_615_992, sync: SyncState(leader: "p0", standbys: ["p1"]))
            $0.standby {
                $0.received = LSN(50_615_992)
                $0.replayed = LSN(50_615_992)
                $0.replayedTimestamp = wallTime("2026-11-21 04:57:35.917181+00:00")
            }
            $0.dcsLastSeen = 1_795_237_077
            $0.pendingRestartReason = ["max_connections": ["old_value": "100", "new_value": "101"]]
        }
        #expect(page(snapshot) == Golden.syncStandbyStatus)
    }

    @Test func `a scheduled restart is shown with its conditions`() {
        let snapshot = StatusSnapshot.primary {
            $0.dcsLastSeen = 1_795_237_041
            $0.scheduledRestart = ScheduledRestart(
                at: ScheduledTime(wallTime("2031-01-01T12:00:00.5+02:00"), utcOffsetSeconds: 7200),
                request: RestartRequest(onlyIfRestartPending: true, startTimeout: .seconds(60)),
                postmasterStartTime: nil)
        }
        #expect(page(snapshot) == Golden.scheduledRestartStatus)
    }

    @Test func `conditions of a scheduled restart are repeated as they were given (API-086)`() {
        let request = RestartRequest(
            role: .replica, onlyIfVersionBelow: 160_000, onlyIfRestartPending: false, startTimeout: .seconds(60))
        let restart = ScheduledRestart(
            at: ScheduledTime(wallTime("2033-05-18T03:33:20Z")), request: request, postmasterStartTime: nil)
        let text = #"{"schedule":"2033-05-18T03:33:20+00:00","role":"replica","postgres_version":"16.0","timeout":60,"#
        #expect(restart.json.text() == text + #""restart_pending":false}"#)
    }

    @Test func `a server that should run and doesn't answer is unknown`() {
        let snapshot = StatusSnapshot.replica {
            $0.name = "p0"
            $0.server = .stopped
            $0.settings.isPaused = true
            $0.dcsLastSeen = 1_795_238_321
        }
        #expect(page(snapshot) == Golden.stoppedStatus)
        var unresponsive = snapshot
        unresponsive.server = .unresponsive("no answer within 2 s")
        #expect(page(unresponsive) == Golden.stoppedStatus)
    }

    @Test func `what is seldom said stands where Patroni says it`() {
        let snapshot = StatusSnapshot.primary {
            $0.state = .startFailed
            $0.server = .stopped
            $0.role = .demoted
            $0.cluster = nil
            $0.failsafeActiveUntil = $0.serverObservedAt + .seconds(100)
            $0.tags = Tags()
            $0.systemIdentifier = nil
            $0.hasWatchdogFailed = true
            $0.logQueueSize = 3
            $0.logRecordsLost = 1
        }
        #expect(
            page(snapshot) == """
                {"state": "start failed", "role": "demoted", "cluster_unlocked": true, \
                "failsafe_mode_is_active": true, "dcs_last_seen": 1795237023, "patroni": {"version": "4.1.5", \
                "scope": "batman", "name": "p0"}, "watchdog_failed": true, "logger_queue_size": 3, \
                "logger_records_lost": 1}
                """)
    }

    @Test func `a standby that has received nothing shows what it has replayed`() {
        let snapshot = StatusSnapshot.replica {
            $0.standby {
                $0.received = nil
                $0.replayedTimestamp = nil
                $0.isReplayPaused = true
            }
        }
        #expect(
            page(snapshot).contains(
                """
                "xlog": {"received_location": 50615896, "replayed_location": 50615896, \
                "replayed_timestamp": null, "paused": true}
                """))
    }

    @Test func `what program it is stands beside what Patroni says of itself`() {
        let text = page(.primary { $0.programVersion = ProgramVersion(build: "7.abc") })
        #expect(text.contains(#""patroni": {"version": "4.1.5", "scope": "batman", "name": "p0"}"#), "\(text)")
        #expect(
            text.hasSuffix(#""program": {"name": "patroni-swift", "version": "1.1.0+7", "commit": "abc"}}"#), "\(text)")
    }

    @Test func `another member reads from the page what it needs`() throws {
        let primary = try #require(PeerResponse(statusPage: .object(StatusPage.json(.primary(), now: noon))))
        #expect(!primary.isInRecovery)
        #expect(primary.position == LSN(50_615_896))
        let replica = try #require(PeerResponse(statusPage: .object(StatusPage.json(.replica(), now: noon))))
        #expect(replica.isInRecovery)
        #expect(replica.timeline == Timeline(1))
    }
}

@Suite("Cluster page") struct ClusterPageTests {
    private let tags = #""tags":{"foo":"Bar","n":5,"failover_priority":2}"#

    private func member(_ number: Int, _ rest: String) -> StoredKey {
        StoredKey(
            value:
                #"{"conn_url":"postgres://127.0.0.1:1543\#(2 + number)/postgres","#
                + #""api_url":"http://127.0.0.1:1800\#(8 + number)/patroni",\#(rest)}"#, version: KeyVersion(1))
    }

    private func page(_ keys: [String: StoredKey], _ configuration: JSONObject = [:]) -> String {
        ClusterOverview(cluster: Cluster(keys: keys), settings: ClusterSettings(dynamic: configuration))
            .json(scope: "batman").text(.spaceAfterSeparators)
    }

    private func key(_ value: String) -> StoredKey { StoredKey(value: value, version: KeyVersion(1)) }

    private var streaming: [String: StoredKey] {
        let progress = #""xlog_location":50615840,"replay_lsn":50615840,"receive_lsn":50615840"#
        return [
            "leader": key("p0"), "status": key(#"{"optime":50615840}"#),
            "members/p0": member(
                0, #""state":"running","role":"primary",\#(tags),"xlog_location":50615840,"timeline":1"#),
            "members/p1": member(
                1,
                #""state":"running","role":"replica",\#(tags),\#(progress),"replication_state":"streaming","timeline":1"#
            ),
        ]
    }

    @Test func `a leader and its replica`() { #expect(page(streaming) == Golden.cluster) }

    @Test func `a scheduled switchover`() {
        var keys = streaming
        keys["failover"] = key(#"{"leader":"p0","scheduled_at":"2031-01-01T12:00:00.500000+02:00"}"#)
        #expect(page(keys) == Golden.scheduledSwitchover)
    }

    @Test func `after a switchover in quorum mode, the old primary behind, the new one waiting for a restart`() {
        let progress = #""xlog_location":50616288,"replay_lsn":50616288,"receive_lsn":50616288"#
        let pending =
            #""pending_restart":true,"pending_restart_reason":{"max_connections":{"old_value":"100","new_value":"101"}}"#
        let keys = [
            "leader": key("p1"), "status": key(#"{"optime":50616784}"#),
            "sync": key(#"{"leader":"p1","quorum":0,"sync_standby":"p0"}"#),
            "members/p0": member(
                0,
                #""state":"running","role":"replica",\#(tags),\#(progress),"replication_state":"streaming","timeline":2"#
            ),
            "members/p1": member(
                1, #""state":"running","role":"primary",\#(tags),\#(pending),"xlog_location":50616784,"timeline":2"#),
        ]
        #expect(page(keys, ["synchronous_mode": "quorum"]) == Golden.clusterAfterSwitchover)
    }

    @Test func `a stopped member has no positions`() {
        let pending =
            #""pending_restart":true,"pending_restart_reason":{"max_connections":{"old_value":"100","new_value":"101"}}"#
        let keys = [
            "leader": key("p1"), "status": key(#"{"optime":50616784}"#),
            "sync": key(#"{"leader":"p1","quorum":0,"sync_standby":"p0"}"#),
            "members/p0": member(0, #""state":"stopped","role":"replica",\#(tags)"#),
            "members/p1": member(
                1, #""state":"running","role":"primary",\#(tags),\#(pending),"xlog_location":50616784,"timeline":2"#),
        ]
        let configuration: JSONObject = ["synchronous_mode": "quorum", "pause": true]
        #expect(page(keys, configuration) == Golden.clusterWithStoppedMember)
    }

    @Test func `the leader of a standby cluster shows how it streams`() {
        var keys = streaming
        keys["members/p0"] = member(
            0, #""state":"running","role":"standby_leader","replication_state":"streaming","xlog_location":5"#)
        let rows = ClusterOverview(
            cluster: Cluster(keys: keys), settings: ClusterSettings(dynamic: ["standby_cluster": ["host": "x"]])
        ).rows
        #expect(rows.map(\.role) == [.standbyLeader, .replica])
        #expect(rows.map(\.state) == ["streaming", "streaming"])
        #expect(rows[0].progress == nil)
    }

    @Test func `a member ahead of the leader's report is not behind, one without data is shown empty`() throws {
        let keys = [
            "status": key(#"{"optime":5}"#), "members/a": key("nonsense"),
            "members/b": member(1, #""state":"running","xlog_location":9"#),
        ]
        let rows = ClusterOverview(cluster: Cluster(keys: keys), settings: ClusterSettings()).rows
        #expect(rows[0].state == "")
        #expect(rows[0].progress?.furthest == .unknown)
        #expect(rows[1].progress?.furthest == .known(LSN(9), lag: .zero))
        #expect(page(keys).contains(#"{"name": "a", "role": "replica", "state": "", "api_url": null, "#))
    }
}

@Suite("Metrics") struct MetricsTests {
    /// The metrics that Patroni has added since 4.1.5, in the order of the page (API-120, API-121, API-127).
    static let unreleased = ["patroni_failsafe_mode_enabled", "patroni_failsafe_member", "patroni_failover_priority"]

    func releasedLines(_ snapshot: StatusSnapshot) -> [Substring] {
        Metrics.text(snapshot, now: noon).split(separator: "\n").filter { line in
            !Self.unreleased.contains { line.contains($0) }
        }
    }

    @Test func `failsafe mode and the failover priority are reported`() {
        func values(_ snapshot: StatusSnapshot) -> String {
            let lines = Metrics.text(snapshot, now: noon).split(separator: "\n")
            return String(Self.unreleased.compactMap { name in lines.first { $0.hasPrefix(name) }?.last })
        }
        var snapshot = StatusSnapshot.primary { _ in }
        #expect(values(snapshot) == "002")
        snapshot.settings.isFailsafeModeEnabled = true
        snapshot.failsafeMembers = [snapshot.name: "http://127.0.0.1:8008/patroni"]
        snapshot.tags = Tags(["nofailover": true])
        #expect(values(snapshot) == "110")
    }

    @Test func `a label cannot end its line or its quotes`() {
        let snapshot = StatusSnapshot.primary { $0.scope = "a\r\n\"\u{301}" }
        #expect(Metrics.text(snapshot, now: noon).utf8.contains("{scope=\"a\r\\n\\\"\u{301}\",".utf8))
    }

    @Test func `the primary's metrics are Patroni's`() {
        let snapshot = StatusSnapshot.primary { $0.dcsLastSeen = 1_795_237_031 }
        let lines = releasedLines(snapshot).filter { !$0.hasPrefix("# HELP ") }
        #expect(lines.joined(separator: "\n") == GoldenMetrics.primary)
    }

    @Test func `a synchronous standby's values are Patroni's`() {
        let snapshot = StatusSnapshot.replica {
            $0.settings.synchronousMode = .on
            $0.cluster = batman(position: 50_615_992, sync: SyncState(leader: "p0", standbys: ["p1"]))
            $0.standby {
                $0.received = LSN(50_615_992)
                $0.replayed = LSN(50_615_992)
                $0.replayedTimestamp = wallTime("2026-11-21 04:57:35.917181+00:00")
            }
            $0.dcsLastSeen = 1_795_237_077
            $0.pendingRestartReason = ["max_connections": ["old_value": "100", "new_value": "101"]]
        }
        let values = releasedLines(snapshot).filter { !$0.hasPrefix("#") }
        // Behind Patroni's own.
        #expect(values.joined(separator: "\n").hasPrefix(GoldenMetrics.syncStandbyValues + "\n"))
        #expect(values.dropFirst(GoldenMetrics.syncStandbyValues.split(separator: "\n").count).count == 3)
    }

    @Test func `a synchronous cluster's metrics tell of sealed failovers`() {
        var snapshot = StatusSnapshot.primary {
            $0.settings.synchronousMode = .quorum
            var cluster = threeMembers()
            cluster.sync = SyncState(leader: "p0", quorum: 0, standbys: ["p1"])
            for index in cluster.members.indices {
                (cluster.members[index].sealedFailoverStatus, cluster.members[index].position) = (.init(), LSN(100))
            }
            $0.cluster = cluster
            $0.sealedFailoverCounts.takeovers = 3
            $0.sealedFailoverCounts.suspensions = 2
        }
        func value(_ name: String) -> String? {
            let lines = Metrics.text(snapshot, now: noon).split(separator: "\n")
            return lines.first { $0.hasPrefix(name) }?.split(separator: " ").last.map(String.init)
        }
        #expect(value("patroni_sealed_failover_possible") == "1")
        #expect(value("patroni_sealed_takeovers_total") == "3")
        #expect(value("patroni_writes_held_total") == "2")
        snapshot.cluster?.members[0].sealedFailoverStatus = nil
        #expect(value("patroni_sealed_failover_possible") == "0")
        snapshot.settings.synchronousMode = .off
        #expect(value("patroni_sealed_failover_possible") == nil)
    }

    @Test func `whether writes get through stands behind Patroni's metrics, unless it is not known`() {
        let cases: [(outcome: WriteReport.Outcome, value: String?)] = [
            (.written, "0"), (.unconfirmedByStandbys, "1"), (.readOnly("default_transaction_read_only"), "1"),
            (.connectionRefused("all connections are taken"), "1"), (.timedOut(""), "1"),
            (.loginRefused("no password"), nil),
        ]
        let patronis = Metrics.text(.primary(), now: noon)
        for (outcome, value) in cases {
            let report = WriteReport(outcome, at: WallTime(secondsSince1970: 1))
            let text = Metrics.text(.primary(), now: noon, writes: report)
            #expect(text.hasPrefix(patronis))
            let line = value.map { "patroni_writes_blocked{scope=\"batman\",name=\"p0\"} \($0)\n" }
            #expect(text.hasSuffix(line ?? patronis))
        }
    }

    @Test func `without SQL the state is minus one and what needs a version is left out`() {
        let text = Metrics.text(.replica { $0.server = .stopped }, now: noon)
        #expect(text.contains("patroni_postgres_state{scope=\"batman\",name=\"p1\"} -1\n"))
        #expect(!text.contains("patroni_postgres_streaming"))
        #expect(text.contains("patroni_postmaster_start_time{scope=\"batman\",name=\"p1\"} 0\n"))
    }
}
