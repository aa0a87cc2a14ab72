// The situations that docs/dev/status-messages.md lists with their status messages.

import PatroniAssessment
import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniSupport

extension Scene {
    static let all: [(title: String, scenes: [Scene])] = [
        ("Writes available", working), ("Writes blocked or rejected", blocked), ("Leader failures", leaderInTrouble),
        ("No leader", leaderless), ("DCS or agents unreachable", withoutStore),
        ("Replica problems", replicas), ("Standby clusters", standbyClusters),
    ]

    private static let working = [
        Scene("Healthy cluster") { _ in },
        Scene("Single-member cluster") { now in
            now.cluster.members.removeAll { $0.name != "pg1" }
            now.responses = now.responses.filter { $0.key == "pg1" }
        },
        Scene("Pending restart") { now in now.change("pg2") { $0.pendingRestart = true } },
        Scene("The leader runs Patroni, which has no write probe") { now in
            now.responses["pg1"]?.writeReport = nil
            now.responses["pg1"]?.whyResponse = nil
        },
        Scene("synchronous_mode: on with one synchronous standby") { now in now.synchronous(.on, "pg2") },
        Scene("synchronous_mode: quorum") { now in now.synchronous(.quorum, "pg2", "pg3") },
        Scene("The leader's volume is full") { now in now.why("pg1", "full_volume", "/var/lib/postgresql/data") },
        Scene("Maintenance mode") { now in now.settings.isPaused = true },
        Scene("All replicas are tagged nofailover") { now in
            for name in ["pg2", "pg3"] as [MemberName] { now.change(name) { $0.tags = Tags(["nofailover": true]) } }
        },
        Scene("synchronous_mode: on without a synchronous standby") { now in now.synchronous(.on) },
    ]

    private static let blocked = [
        Scene("Strict synchronous mode without a synchronous standby") { now in
            now.synchronous(.on, strict: true)
            now.writes(.unconfirmedByStandbys, names: "*")
            now.streams()
        },
        Scene("Strict synchronous mode without a standby, and the leader has no write probe") { now in
            now.synchronous(.quorum, strict: true)
            now.responses["pg1"]?.writeReport = nil
        },
        Scene("remote_apply with WAL replay paused on both standbys") { now in
            now.synchronous(.on, "pg2", "pg3", strict: true)
            for name in ["pg2", "pg3"] as [MemberName] { now.set(name, "xlog", ["paused": true]) }
            now.writes(.unconfirmedByStandbys, names: "2 (pg2,pg3)", level: "remote_apply")
        },
        Scene("synchronous_standby_names was set manually and matches no standby") { now in
            now.writes(.unconfirmedByStandbys, names: "dc2")
        },
        Scene("The synchronous standby's disk hangs") { now in
            now.synchronous(.on, "pg2")
            now.streams("pg2", as: "sync")
            now.writes(.unconfirmedByStandbys, names: "pg2")
        },
        Scene("default_transaction_read_only is on") { now in now.writes(.readOnly("default_transaction_read_only")) },
        Scene("The postmaster is frozen, so new connections hang") { now in now.writes(.timedOut("")) },
        Scene("The primary's disk hangs") { now in
            now.writes(.timedOut("a test write timed out waiting for the WAL to be flushed to disk"))
        },
        Scene("All non-reserved connection slots are in use") { now in
            now.writes(.connectionRefused("all connections are taken (max_connections is 100)"))
            now.responses["pg1"]?.writeReport?.refusalCause = .connectionLimit
        },
        Scene("The connection slots reserved for superusers are also in use") { now in
            now.writes(
                .connectionRefused(
                    "connection to server at \"pg1\", port 5432 failed: FATAL:  sorry, too many clients already"))
        },
        Scene("PostgreSQL is in crash recovery after a backend crash") { now in
            now.writes(
                .connectionRefused(
                    "connection to server at \"pg1\", port 5432 failed: FATAL:  the database system is in recovery mode"
                ))
        },
        Scene("The disk is full") { now in
            now.writes(.connectionRefused("could not extend file \"base/5/16396\": No space left on device"))
        },
        Scene("PostgreSQL's files in /dev/shm were removed") { now in
            now.writes(
                .connectionRefused(
                    "could not open shared memory segment \"/PostgreSQL.2265\": No such file or directory"))
        },
        Scene("The agent's database does not exist") { now in
            now.writes(.loginRefused("database \"ops\" does not exist"))
        },
        Scene("PostgreSQL rejects the agent's credentials") { now in
            now.writes(.loginRefused("password authentication failed for user \"postgres\""))
        },
    ]

    private static let leaderInTrouble = [
        Scene("The leader's node has just failed") { now in now.silence("pg1") },
        Scene("The leader's node has failed, and no replica can be promoted") { now in
            now.silence("pg1")
            for name in ["pg2", "pg3"] as [MemberName] { now.change(name) { $0.tags = Tags(["nofailover": true]) } }
        },
        Scene("The leader's node has failed in maintenance mode") { now in
            now.silence("pg1")
            now.settings.isPaused = true
        },
        Scene("The leader's node has failed with synchronous_mode: on") { now in
            now.synchronous(.on, "pg3")
            now.silence("pg1")
        },
        Scene("PostgreSQL is starting after a crash") { now in now.state("pg1", .starting) },
        Scene("PostgreSQL fails to start with an error") { now in
            now.state("pg1", .startFailed)
            now.why(
                "pg1", "last_failure",
                ["task": "start", "why": "FATAL: could not load private key file \"server.key\": Permission denied"])
        },
        Scene("The agent is retrying a failed start") { now in
            now.state("pg1", .starting)
            now.fail(
                "pg1", "starting primary after failure",
                "FATAL: could not load private key file \"server.key\": Permission denied")
        },
        Scene("The leader cannot reach the DCS, and its lock is about to expire") { now in
            now.loseStore(25, sinceFor: "pg1")
            now.set("pg1", "role", "replica")
        },
        Scene("A replica was promoted manually in maintenance mode") { now in
            now.settings.isPaused = true
            now.state("pg2", .running)
            now.responses["pg2"] = answer("primary")
        },
        Scene("PostgreSQL is stopped in maintenance mode") { now in
            now.state("pg1", .stopped)
            now.settings.isPaused = true
        },
        Scene("The new leader holds the lock and is being promoted") { now in now.set("pg1", "role", "replica") },
        Scene("The primary is restarting") { now in now.state("pg1", .restarting) },
        Scene("The dashboard has just been opened") { now in now.responses["pg1"] = nil },
        Scene("The primary is shutting down (an earlier, unrelated failure is not shown)") { now in
            now.state("pg1", .stopping)
            now.why("pg1", "last_failure", ["task": "rewind", "why": "pg_rewind found no common checkpoint"])
        },
    ]

    private static let leaderless = [
        Scene("An election is in progress after a leader failure") { now in now.loseLeader() },
        Scene("One replica is up to date, and the other is lagging") { now in
            now.loseLeader()
            now.obstacles([
                ("pg3", "too_far_behind", "has a replication lag of 20 MB, which exceeds maximum_lag_on_failover")
            ])
        },
        Scene("The pre_promote script fails") { now in
            now.loseLeader()
            now.fail(
                "pg2", "promote",
                "Promotion cancelled because the pre-promote script failed: pre_promote failed with exit code 1")
        },
        Scene("No member is eligible for promotion") { now in
            now.loseLeader()
            now.obstacles([
                ("pg1", "unreachable", "is not responding"), ("pg2", "nofailover", "is tagged nofailover"),
                ("pg3", "too_far_behind", "has a replication lag of 20 MB, which exceeds maximum_lag_on_failover"),
            ])
        },
        Scene("Each replica reports that only the other replica is eligible") { now in
            now.loseLeader()
            for (me, other) in [("pg2", "pg3"), ("pg3", "pg2")] as [(MemberName, MemberName)] {
                let text = JSON.string("\(me) is on outdated timeline 2")
                now.why(
                    me, "nobody_leads",
                    [
                        "members": [
                            ["name": "pg1", "obstacle": "unreachable", "text": "pg1 is not responding"],
                            ["name": .string(other.text), "obstacle": .null, "text": "free"],
                            ["name": .string(me.text), "obstacle": "older_timeline", "text": text],
                        ]
                    ])
            }
        },
        Scene("Maintenance mode") { now in
            now.loseLeader()
            now.settings.isPaused = true
        },
        Scene("The primary's agent is stopped in maintenance mode") { now in
            now.cluster.leader = nil
            now.silence("pg1")
            now.settings.isPaused = true
        },
        Scene("The primary cannot reach the DCS in maintenance mode") { now in
            now.loseLeader()
            now.settings.isPaused = true
            let primary: JSON = [
                "name": "pg1", "obstacle": "primary_without_key",
                "text": "is running as a primary without the leader lock",
            ]
            now.why("pg2", "nobody_leads", ["members": [primary]])
        },
        Scene("All data directories are empty, but the cluster exists in the DCS") { now in
            now.cluster.leader = nil
            for name in ["pg1", "pg2", "pg3"] as [MemberName] { now.state(name, .stopped) }
            now.obstacles([
                ("pg1", "no_data", "has an empty data directory"), ("pg2", "no_data", "has an empty data directory"),
                ("pg3", "no_data", "has an empty data directory"),
            ])
        },
        Scene("PostgreSQL fails to start on all members, cause unknown") { now in
            now.cluster.leader = nil
            for name in ["pg1", "pg2", "pg3"] as [MemberName] { now.state(name, .startFailed) }
        },
        Scene("PostgreSQL fails to start on all members with an error") { now in
            now.cluster.leader = nil
            for name in ["pg1", "pg2", "pg3"] as [MemberName] { now.state(name, .startFailed) }
            now.state("pg3", .starting)
            now.obstacles([
                ("pg1", "not_running", "is not running PostgreSQL"),
                ("pg2", "not_running", "is not running PostgreSQL"),
                ("pg3", "busy", "is busy: restarting after failure"),
            ])
            for name in ["pg1", "pg2", "pg3"] as [MemberName] {
                now.fail(
                    name, "restarting after failure", "FATAL: unrecognized configuration parameter \"shared_bufers\"")
            }
        },
        Scene("The remaining members are tagged nofailover") { now in
            now.loseLeader()
            for name in ["pg2", "pg3"] as [MemberName] { now.change(name) { $0.tags = Tags(["nofailover": true]) } }
        },
    ]

    private static let withoutStore = [
        Scene("DCS outage in failsafe mode") { now in
            now.loseStore(60)
            for name in now.responses.keys { now.set(name, "failsafe_mode_is_active", true) }
        },
        Scene("DCS outage, before the leader lock expires") { now in now.loseStore(21) },
        Scene("DCS outage, after the leader lock has expired") { now in
            now.loseStore(60)
            now.set("pg1", "role", "replica")
            now.lease = nil
        },
        Scene("DCS outage, and the leader has just stepped down") { now in
            now.loseStore(8)
            now.cluster.leader = nil
            now.set("pg1", "role", "replica")
            now.lease = nil
        },
        Scene("DCS outage, and only one replica is reachable") { now in
            now.loseStore(60)
            now.silence("pg1", "pg3")
        },
        Scene("DCS outage, and new connections to the primary hang") { now in
            now.loseStore(21)
            now.writes(.timedOut(""))
        },
        Scene("Only the local host cannot reach the DCS") { now in now.dcsError = "etcd: connection refused" },
        Scene("Only the leader cannot reach the DCS") { now in now.loseStore(21, sinceFor: "pg1") },
        Scene("Only a replica cannot reach the DCS") { now in now.loseStore(40, sinceFor: "pg3") },
        Scene("All agents are unreachable") { now in now.silence("pg1", "pg2", "pg3") },
        Scene("The DCS and all agents are unreachable") { now in
            now.dcsError = "etcd: connection refused"
            now.silence("pg1", "pg2", "pg3")
        },
        Scene("The DCS and the local agent are unreachable, and no other member is known") { now in
            now.dcsError = "etcd: connection refused"
            now.cluster.members.removeAll { $0.name != "pg2" }
            now.responses = [:]
            now.silence("pg2")
        },
        Scene("The DCS has not responded since the command started") { now in
            now = ClusterFacts(
                scope: "shop", cluster: Cluster(), settings: ClusterSettings(), observedAt: now.observedAt,
                dcsError: "etcd: connection refused")
        },
        Scene("The cluster does not exist in the DCS") { now in
            now = ClusterFacts(
                scope: "shop", cluster: Cluster(), settings: ClusterSettings(), observedAt: now.observedAt)
        },
        Scene("The DCS has recovered, but a member has not registered again yet") { now in
            now.cluster.members.removeAll { $0.name == "pg3" }
            now.absentSince["pg3"] = now.observedAt + .seconds(-5)
        },
    ]

    private static let replicas = [
        Scene("A replica's node has failed") { now in now.silence("pg3") },
        Scene("A replica's agent has crashed, but PostgreSQL is still streaming") { now in
            now.responses["pg3"] = MemberResponse(status: .unreachable("connection refused"))
        },
        Scene("A replica has been down for several minutes") { now in
            now.cluster.members.removeAll { $0.name == "pg3" }
            now.responses["pg3"] = nil
            now.absentSince["pg3"] = now.observedAt + .seconds(-300)
            now.streams("pg2")
        },
        Scene("A member left the DCS before the command started") { now in
            now.cluster.status.retainedSlots = ["pg1", "pg2", "pg3", "pg_4"]
            now.cluster.failsafe = ["pg-4": "http://pg-4:8008/patroni"]
        },
        Scene("A member left the DCS before the command started, but is still streaming") { now in
            now.cluster.members.removeAll { $0.name == "pg3" }
            now.responses["pg3"] = nil
            now.cluster.status.retainedSlots = ["pg1", "pg2", "pg3"]
        },
        Scene("Both replicas have failed") { now in now.silence("pg2", "pg3") },
        Scene("A replica is taking a base backup") { now in now.state("pg3", .creatingReplica) },
        Scene("A replica fails to start with an error") { now in
            now.state("pg3", .startFailed)
            now.why(
                "pg3", "last_failure",
                ["task": "start", "why": "FATAL: unrecognized configuration parameter \"shared_bufers\""])
        },
        Scene("A replica's data directory is unreadable (an earlier failure is not shown)") { now in
            now.state("pg3", .crashed)
            now.why("pg3", "last_failure", ["task": "rewind", "why": "pg_rewind found no common checkpoint"])
            now.why("pg3", "trouble", "data directory is not accessible: pg_control: Permission denied")
        },
        Scene("A replica fails to start, cause unknown") { now in now.state("pg3", .startFailed) },
        Scene("WAL replay is paused with 33 MB of lag") { now in
            now.set("pg3", "xlog", ["paused": true])
            now.change("pg3") {
                ($0.receivedPosition, $0.replayedPosition) = (LSN(67_109_184), LSN(67_109_184 - 34_603_008))
            }
        },
        Scene("A replica has high replication lag") { now in now.change("pg3") { $0.position = LSN(7_109_184) } },
        Scene("A replica is not streaming and reports the cause") { now in
            now.change("pg3") { $0.replicationState = nil }
            now.why("pg3", "trouble", "pg1 has no pg_hba.conf entry for replication")
        },
        Scene("The replication password was changed") { now in
            now.change("pg3") { $0.replicationState = nil }
            now.why(
                "pg3", "trouble",
                "no action. I am (pg3), a secondary, and following a leader (pg1), but nothing is streamed: connection to server at \"pg1\", port 5432 failed: FATAL: password authentication failed for user \"replicator\""
            )
        },
        Scene("The primary has removed WAL that a replica needs") { now in
            now.change("pg3") { $0.replicationState = nil }
            now.why(
                "pg3", "trouble",
                .string(
                    "no action. I am (pg3), a secondary, and following a leader (pg1), but nothing is streamed: "
                        + StreamingFailure.walRemoved(
                            "requested WAL segment 000000030000000000000003 has already been removed"
                        ).description))
            now.responses["pg1"]?.writeReport?.baseBackupSize = ByteCount(38_654_705_664)
        },
        Scene("A former primary has diverged, and pg_rewind cannot be used") { now in
            now.state("pg3", .stopped)
            now.why(
                "pg3", "trouble",
                .string(Reason.needsReinit("pg_rewind needs data checksums or wal_log_hints").logLine(for: "pg3")))
        },
        Scene("The former primary has not restarted yet after a switchover") { now in now.state("pg3", .stopped) },
        Scene("A replica is in archive recovery") { now in
            now.change("pg3") { $0.replicationState = "in archive recovery" }
        },
        Scene("A replica is tagged nostream and uses only the WAL archive") { now in
            now.change("pg3") { ($0.replicationState, $0.tags) = ("in archive recovery", Tags(["nostream": true])) }
        },
        Scene("A replica's volume is full") { now in now.why("pg3", "full_volume", "/var/lib/postgresql/data") },
        Scene("A base backup fails on a corrupt page") { now in
            now.state("pg3", .creatingReplica)
            now.why("pg3", "clone_failure", "pg_basebackup: error: checksum error occurred")
        },
        Scene("A delayed replica has not replayed the last switchover yet") { now in
            now.change("pg3") { ($0.replicationState, $0.timeline, $0.position) = (nil, Timeline(2), LSN(7_109_184)) }
            now.why("pg3", "apply_delay", "1h")
        },
        Scene("A replica is on an old timeline") { now in
            now.cluster.history = RaceBasisTests.history(1, 2)
            now.change("pg3") { $0.timeline = Timeline(2) }
        },
    ]

    private static let standbyClusters = [
        Scene("Healthy standby cluster") { now in now.leadStandbyCluster("streaming") },
        Scene("The standby leader is not receiving WAL, cause unknown") { now in now.leadStandbyCluster(nil) },
        Scene("The standby leader is not receiving WAL and reports the cause") { now in
            now.leadStandbyCluster(nil)
            now.why(
                "pg1", "trouble",
                "no action. I am (pg1), the standby leader with the lock, but nothing is streamed: connection to server at \"10.1.0.1\", port 5432 failed: Connection refused"
            )
        },
        Scene("DCS outage in the standby cluster") { now in
            now.leadStandbyCluster("streaming")
            now.loseStore(60)
        },
    ]
}

extension ClusterFacts {
    fileprivate mutating func leadStandbyCluster(_ state: String?) {
        settings.standbyCluster = StandbyClusterSource(["host": "10.1.0.1"])
        set("pg1", "role", "standby_leader")
        set("pg1", "replication_state", state.map(JSON.string) ?? .null)
        change("pg1") { ($0.role, $0.replicationState) = (.standbyLeader, state) }
    }
}
