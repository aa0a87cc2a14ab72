// The sixty situations that docs/headlines.md shows with their headlines.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniSupport

extension Scene {
    static let all: [(title: String, scenes: [Scene])] = [
        ("Writes work", working), ("Writes don't get through", blocked), ("The leader is in trouble", leaderInTrouble),
        ("No member leads", leaderless), ("The store or the agents are gone", withoutStore),
        ("Replicas", replicas), ("Standby clusters", standbyClusters),
    ]

    private static let working = [
        Scene("all is well") { _ in },
        Scene("a single server") { now in
            now.cluster.members.removeAll { $0.name != "pg1" }
            now.responses = now.responses.filter { $0.key == "pg1" }
        },
        Scene("changed settings wait for a restart") { now in now.change("pg2") { $0.pendingRestart = true } },
        Scene("the leader runs Patroni, which can't be asked to write") { now in
            now.responses["pg1"]?.writeReport = nil
            now.responses["pg1"]?.whyResponse = nil
        },
        Scene("synchronous_mode: on, one synchronous standby") { now in now.synchronous(.on, "pg2") },
        Scene("synchronous_mode: quorum") { now in now.synchronous(.quorum, "pg2", "pg3") },
        Scene("the leader's volume is full") { now in now.why("pg1", "full_volume", "/var/lib/postgresql/data") },
        Scene("maintenance mode") { now in now.settings.isPaused = true },
        Scene("no replica may lead") { now in
            for name in ["pg2", "pg3"] as [MemberName] { now.change(name) { $0.tags = Tags(["nofailover": true]) } }
        },
        Scene("synchronous_mode: on without a synchronous standby") { now in now.synchronous(.on) },
    ]

    private static let blocked = [
        Scene("strict mode, and no synchronous standby") { now in
            now.synchronous(.on, strict: true)
            now.writes(.unconfirmedByStandbys, names: "*")
            now.streams()
        },
        Scene("strict mode, and the leader can't be asked to write") { now in
            now.synchronous(.quorum, strict: true)
            now.responses["pg1"]?.writeReport = nil
        },
        Scene("remote_apply, and replay is paused on both standbys") { now in
            now.synchronous(.on, "pg2", "pg3", strict: true)
            for name in ["pg2", "pg3"] as [MemberName] { now.set(name, "xlog", ["paused": true]) }
            now.writes(.unconfirmedByStandbys, names: "2 (pg2,pg3)", level: "remote_apply")
        },
        Scene("synchronous_standby_names was set by hand to a name that no standby has") { now in
            now.writes(.unconfirmedByStandbys, names: "dc2")
        },
        Scene("the synchronous standby's disk hangs") { now in
            now.synchronous(.on, "pg2")
            now.streams("pg2", as: "sync")
            now.writes(.unconfirmedByStandbys, names: "pg2")
        },
        Scene("default_transaction_read_only is on") { now in now.writes(.readOnly("default_transaction_read_only")) },
        Scene("the postmaster is frozen: sessions go on, new ones get no answer") { now in now.writes(.timedOut("")) },
        Scene("the primary's disk hangs") { now in now.writes(.timedOut("nothing that it writes reaches the disk")) },
        Scene("clients have taken all connections") { now in
            now.writes(.connectionRefused("all connections are taken (max_connections is 100)"))
            now.responses["pg1"]?.writeReport?.refusalCause = .connectionLimit
        },
        Scene("clients have taken those of superusers as well") { now in
            now.writes(
                .connectionRefused(
                    "connection to server at \"pg1\", port 5432 failed: FATAL:  sorry, too many clients already"))
        },
        Scene("a session has crashed, and PostgreSQL recovers") { now in
            now.writes(
                .connectionRefused(
                    "connection to server at \"pg1\", port 5432 failed: FATAL:  the database system is in recovery mode"
                ))
        },
        Scene("the disk is full") { now in
            now.writes(.connectionRefused("could not extend file \"base/5/16396\": No space left on device"))
        },
        Scene("the server's files in /dev/shm were removed") { now in
            now.writes(
                .connectionRefused(
                    "could not open shared memory segment \"/PostgreSQL.2265\": No such file or directory"))
        },
        Scene("the agent's database does not exist") { now in
            now.writes(.loginRefused("database \"ops\" does not exist"))
        },
        Scene("PostgreSQL refuses the agent's own login") { now in
            now.writes(.loginRefused("password authentication failed for user \"postgres\""))
        },
    ]

    private static let leaderInTrouble = [
        Scene("the leader's machine has died a moment ago") { now in now.silence("pg1") },
        Scene("the same, and no replica may take over") { now in
            now.silence("pg1")
            for name in ["pg2", "pg3"] as [MemberName] { now.change(name) { $0.tags = Tags(["nofailover": true]) } }
        },
        Scene("the same in maintenance mode") { now in
            now.silence("pg1")
            now.settings.isPaused = true
        },
        Scene("the same with synchronous_mode: on") { now in
            now.synchronous(.on, "pg3")
            now.silence("pg1")
        },
        Scene("PostgreSQL has crashed and is started again") { now in now.state("pg1", .starting) },
        Scene("PostgreSQL can't start, and has said why") { now in
            now.state("pg1", .startFailed)
            now.why(
                "pg1", "last_failure",
                ["task": "start", "why": "FATAL: could not load private key file \"server.key\": Permission denied"])
        },
        Scene("the same, while the agent tries it once more") { now in
            now.state("pg1", .starting)
            now.fail(
                "pg1", "starting primary after failure",
                "FATAL: could not load private key file \"server.key\": Permission denied")
        },
        Scene("the store does not answer the leader, whose lease is over soon") { now in
            now.loseStore(25, sinceFor: "pg1")
            now.set("pg1", "role", "replica")
        },
        Scene("PostgreSQL has stopped in maintenance mode") { now in
            now.state("pg1", .stopped)
            now.settings.isPaused = true
        },
        Scene("the new leader has the key and is being promoted") { now in now.set("pg1", "role", "replica") },
        Scene("the leader is restarted") { now in now.state("pg1", .restarting) },
        Scene("the page was opened a moment ago") { now in now.responses["pg1"] = nil },
        Scene("the leader is stopped, and long ago a task failed there") { now in
            now.state("pg1", .stopping)
            now.why("pg1", "last_failure", ["task": "rewind", "why": "pg_rewind found no common checkpoint"])
        },
    ]

    private static let leaderless = [
        Scene("the leader has died; an election is under way") { now in now.loseLeader() },
        Scene("one replica has data to offer, one is far behind") { now in
            now.loseLeader()
            now.obstacles([("pg3", "too_far_behind", "is 20 MB behind")])
        },
        Scene("the script before promotions fails") { now in
            now.loseLeader()
            now.fail("pg2", "promote", "the pre-promote script failed: pre_promote ended with exit code 1")
        },
        Scene("something stands against each member") { now in
            now.loseLeader()
            now.obstacles([
                ("pg1", "unreachable", "does not answer"), ("pg2", "nofailover", "is tagged nofailover"),
                ("pg3", "too_far_behind", "is 20 MB behind"),
            ])
        },
        Scene("each replica takes the other for fit, and knows that it is not itself") { now in
            now.loseLeader()
            for (me, other) in [("pg2", "pg3"), ("pg3", "pg2")] as [(MemberName, MemberName)] {
                let text = JSON.string("\(me) is on the older timeline 2")
                now.why(
                    me, "nobody_leads",
                    [
                        "members": [
                            ["name": "pg1", "obstacle": "unreachable", "text": "pg1 does not answer"],
                            ["name": .string(other.text), "obstacle": .null, "text": "free"],
                            ["name": .string(me.text), "obstacle": "older_timeline", "text": text],
                        ]
                    ])
            }
        },
        Scene("maintenance mode") { now in
            now.loseLeader()
            now.settings.isPaused = true
        },
        Scene("maintenance mode, and the primary cannot reach the DCS") { now in
            now.loseLeader()
            now.settings.isPaused = true
            let primary: JSON = [
                "name": "pg1", "obstacle": "primary_without_key", "text": "is a primary without the leader key",
            ]
            now.why("pg2", "nobody_leads", ["members": [primary]])
        },
        Scene("all data are gone, and the store remembers the cluster") { now in
            now.cluster.leader = nil
            for name in ["pg1", "pg2", "pg3"] as [MemberName] { now.state(name, .stopped) }
            now.obstacles([
                ("pg1", "no_data", "has no data yet"), ("pg2", "no_data", "has no data yet"),
                ("pg3", "no_data", "has no data yet"),
            ])
        },
        Scene("PostgreSQL starts nowhere") { now in
            now.cluster.leader = nil
            for name in ["pg1", "pg2", "pg3"] as [MemberName] { now.state(name, .startFailed) }
        },
        Scene("PostgreSQL starts nowhere, and has said why") { now in
            now.cluster.leader = nil
            for name in ["pg1", "pg2", "pg3"] as [MemberName] { now.state(name, .startFailed) }
            now.state("pg3", .starting)
            now.obstacles([
                ("pg1", "not_running", "has no running PostgreSQL"),
                ("pg2", "not_running", "has no running PostgreSQL"),
                ("pg3", "busy", "is busy: restarting after failure"),
            ])
            for name in ["pg1", "pg2", "pg3"] as [MemberName] {
                now.fail(
                    name, "restarting after failure", "FATAL: unrecognized configuration parameter \"shared_bufers\"")
            }
        },
        Scene("the remaining members may not lead") { now in
            now.loseLeader()
            for name in ["pg2", "pg3"] as [MemberName] { now.change(name) { $0.tags = Tags(["nofailover": true]) } }
        },
    ]

    private static let withoutStore = [
        Scene("the store is gone; failsafe mode keeps the primary") { now in
            now.loseStore(60)
            for name in now.responses.keys { now.set(name, "failsafe_mode_is_active", true) }
        },
        Scene("the store is gone; the lease still runs") { now in now.loseStore(21) },
        Scene("the store is gone for longer than the lease") { now in
            now.loseStore(60)
            now.set("pg1", "role", "replica")
            now.lease = nil
        },
        Scene("the store is gone, and the leader has given up a moment ago") { now in
            now.loseStore(8)
            now.cluster.leader = nil
            now.set("pg1", "role", "replica")
            now.lease = nil
        },
        Scene("the store is gone, and of the members only a replica answers") { now in
            now.loseStore(60)
            now.silence("pg1", "pg3")
        },
        Scene("the store is gone, and the leader lets no new client in") { now in
            now.loseStore(21)
            now.writes(.timedOut(""))
        },
        Scene("only the observer can't reach the store") { now in now.dcsError = "etcd: connection refused" },
        Scene("only the leader can't reach the store") { now in now.loseStore(21, sinceFor: "pg1") },
        Scene("only a replica can't reach the store") { now in now.loseStore(40, sinceFor: "pg3") },
        Scene("no agent answers") { now in now.silence("pg1", "pg2", "pg3") },
        Scene("neither the store nor an agent answers") { now in
            now.dcsError = "etcd: connection refused"
            now.silence("pg1", "pg2", "pg3")
        },
        Scene("the same, and the observer knows only the member on its machine") { now in
            now.dcsError = "etcd: connection refused"
            now.cluster.members.removeAll { $0.name != "pg2" }
            now.responses = [:]
            now.silence("pg2")
        },
        Scene("the store has answered nothing yet") { now in
            now = ClusterFacts(
                scope: "shop", cluster: Cluster(), settings: ClusterSettings(), observedAt: now.observedAt,
                dcsError: "etcd: connection refused")
        },
        Scene("the store knows no such cluster") { now in
            now = ClusterFacts(
                scope: "shop", cluster: Cluster(), settings: ClusterSettings(), observedAt: now.observedAt)
        },
        Scene("the store has come back, and a member's key is missing still") { now in
            now.cluster.members.removeAll { $0.name == "pg3" }
            now.absentSince["pg3"] = now.observedAt + .seconds(-5)
        },
    ]

    private static let replicas = [
        Scene("a replica's machine has died") { now in now.silence("pg3") },
        Scene("a replica's agent has died, its PostgreSQL streams") { now in
            now.responses["pg3"] = MemberResponse(status: .unreachable("connection refused"))
        },
        Scene("a replica has been gone for some minutes") { now in
            now.cluster.members.removeAll { $0.name == "pg3" }
            now.responses["pg3"] = nil
            now.absentSince["pg3"] = now.observedAt + .seconds(-300)
            now.streams("pg2")
        },
        Scene("a member went away before the observer looked") { now in
            now.cluster.status.retainedSlots = ["pg1", "pg2", "pg3", "pg_4"]
            now.cluster.failsafe = ["pg-4": "http://pg-4:8008/patroni"]
        },
        Scene("a member's key is missing since before the observer looked, and it streams") { now in
            now.cluster.members.removeAll { $0.name == "pg3" }
            now.responses["pg3"] = nil
            now.cluster.status.retainedSlots = ["pg1", "pg2", "pg3"]
        },
        Scene("both replicas have died") { now in now.silence("pg2", "pg3") },
        Scene("a replica is being copied") { now in now.state("pg3", .creatingReplica) },
        Scene("a replica can't start, and has said why") { now in
            now.state("pg3", .startFailed)
            now.why(
                "pg3", "last_failure",
                ["task": "start", "why": "FATAL: unrecognized configuration parameter \"shared_bufers\""])
        },
        Scene("a replica's data can't be read, and long ago a task failed there") { now in
            now.state("pg3", .crashed)
            now.why("pg3", "last_failure", ["task": "rewind", "why": "pg_rewind found no common checkpoint"])
            now.why("pg3", "trouble", "data directory is not accessible: pg_control: Permission denied")
        },
        Scene("a replica can't start, and has not said why") { now in now.state("pg3", .startFailed) },
        Scene("replay is paused, 33 MB behind") { now in
            now.set("pg3", "xlog", ["paused": true])
            now.change("pg3") {
                ($0.receivedPosition, $0.replayedPosition) = (LSN(67_109_184), LSN(67_109_184 - 34_603_008))
            }
        },
        Scene("a replica is far behind") { now in now.change("pg3") { $0.position = LSN(7_109_184) } },
        Scene("a replica does not stream, and knows why") { now in
            now.change("pg3") { $0.replicationState = nil }
            now.why("pg3", "trouble", "pg1 has no pg_hba.conf entry for replication")
        },
        Scene("the replication login's password was changed") { now in
            now.change("pg3") { $0.replicationState = nil }
            now.why(
                "pg3", "trouble",
                "no action. I am (pg3), a secondary, and following a leader (pg1), but nothing is streamed: connection to server at \"pg1\", port 5432 failed: FATAL: password authentication failed for user \"replicator\""
            )
        },
        Scene("the leader has removed WAL that a replica needs") { now in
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
        Scene("a former leader's history went another way, and pg_rewind can't help") { now in
            now.state("pg3", .stopped)
            now.why(
                "pg3", "trouble",
                .string(Reason.needsReinit("pg_rewind needs data checksums or wal_log_hints").logLine(for: "pg3")))
        },
        Scene("the former leader is not started again yet after a switchover") { now in now.state("pg3", .stopped) },
        Scene("a replica reads from the archive") { now in
            now.change("pg3") { $0.replicationState = "in archive recovery" }
        },
        Scene("a replica has the tag nostream, and so reads from the archive only") { now in
            now.change("pg3") { ($0.replicationState, $0.tags) = ("in archive recovery", Tags(["nostream": true])) }
        },
        Scene("a replica's volume is full") { now in now.why("pg3", "full_volume", "/var/lib/postgresql/data") },
        Scene("a base backup fails on a damaged page") { now in
            now.state("pg3", .creatingReplica)
            now.why("pg3", "clone_failure", "pg_basebackup: error: checksum error occurred")
        },
        Scene("a delayed replica has not replayed the last switchover yet") { now in
            now.change("pg3") { ($0.replicationState, $0.timeline, $0.position) = (nil, Timeline(2), LSN(7_109_184)) }
            now.why("pg3", "apply_delay", "1h")
        },
        Scene("a replica is on an old timeline") { now in now.change("pg3") { $0.timeline = Timeline(2) } },
    ]

    private static let standbyClusters = [
        Scene("it receives") { now in now.leadStandbyCluster("streaming") },
        Scene("it receives nothing") { now in now.leadStandbyCluster(nil) },
        Scene("it receives nothing, and knows why") { now in
            now.leadStandbyCluster(nil)
            now.why(
                "pg1", "trouble",
                "no action. I am (pg1), the standby leader with the lock, but nothing is streamed: connection to server at \"10.1.0.1\", port 5432 failed: Connection refused"
            )
        },
        Scene("its store is gone") { now in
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
