// Situations without a leader or a store, and those of replicas.

import Glibc
import TestSupport

extension RealSituation {
    private static let typo = #"unrecognized configuration parameter "shared_bufers""#
    /// The member key expires with the leader lock. The dashboard adds how long it has been missing.
    private static let leaderIsMissing = ["pg1 is not responding": "pg1 … missing from the DCS…"]
    private static let refused = ["etcd: connection refused": "…"]

    static let leaderless: [RealSituation] = [
        RealSituation("No leader", "No member is eligible for promotion") { stage in
            try await stage.configure("tags: {nofailover: true}", stage.pg2)
            try await stage.freezeReceiver(of: stage.pg3)
            try await stage.fill(megabytes: 20)
            try await Task.sleep(for: .seconds(5))
            try await stage.leader.killNode()
            try await stage.thaw(stage.pg3)
        },
        RealSituation(
            "No leader", "The pre_promote script fails",
            leaderIsMissing.merging(["pg2: Promotion": "…Promotion"]) { $1 }
        ) { stage in
            try await stage.refusePromotions()
            try await stage.leader.killNode()
        },
        RealSituation("No leader", "Maintenance mode", leaderIsMissing) { stage in
            try await stage.change(#"{"pause": true}"#)
            try await stage.leader.killNode()
        },
        RealSituation("No leader", "The primary's agent is stopped in maintenance mode", leaderIsMissing) { stage in
            try await stage.change(#"{"pause": true}"#)
            try await stage.leader.stop()
        },
        RealSituation("No leader", "All data directories are empty, but the cluster exists in the DCS") { stage in
            for member in stage.cluster.members { try await member.stop() }
            // While a leader lock remains, the members try to clone its holder and report that error instead.
            try await eventually("the leader lock is free", within: .seconds(60)) {
                try await stage.cluster.key("leader").isEmpty
            }
            for member in stage.cluster.members {
                try await Shell.check("mv \(member.dataDirectory) \(member.dataDirectory).away")
                try member.start()
            }
        },
        RealSituation(
            "No leader", "PostgreSQL fails to start on all members with an error", ["FATAL: \(typo)": typo + "…"]
        ) {
            stage in try await stage.misspell(stage.leader, stage.pg2, stage.pg3)
        },
    ]

    static let withoutStore: [RealSituation] = [
        RealSituation(section, "DCS outage in failsafe mode", refused) { stage in
            try await stage.change(#"{"failsafe_mode": true}"#)
            try await stage.cutOff(stage.leader, stage.pg2, stage.pg3)
        },
        RealSituation(section, "DCS outage, before the leader lock expires", refused) { stage in
            try await stage.change(#"{"ttl": 120}"#)
            try await stage.cutOff(stage.leader, stage.pg2, stage.pg3)
        },
        RealSituation(section, "DCS outage, after the leader lock has expired", refused) { stage in
            try await stage.cutOff(stage.leader, stage.pg2, stage.pg3)
        },
        RealSituation(section, "DCS outage, and only one replica is reachable", refused) { stage in
            try await stage.cutOff(stage.leader, stage.pg2, stage.pg3)
            // The members have to know of it, or they would be asked in vain for longer than they last.
            try await Task.sleep(for: .seconds(8))
            for member in [stage.leader, stage.pg3] { member.agent?.send(SIGSTOP) }
        },
        RealSituation(section, "DCS outage, and new connections to the primary hang", refused) { stage in
            try await stage.change(#"{"ttl": 120}"#)
            try await stage.cutOff(stage.leader, stage.pg2, stage.pg3)
            try await stage.leader.killPostmaster(SIGSTOP)
        },
        RealSituation(section, "Only the local host cannot reach the DCS", refused) { stage in
            try await stage.change(#"{"ttl": 120}"#)
            try await stage.cutOff(stage.pg2)
        },
        RealSituation(section, "Only the leader cannot reach the DCS") { stage in
            try await stage.change(#"{"ttl": 120}"#)
            try await stage.cutOff(stage.leader)
        },
        RealSituation(section, "Only a replica cannot reach the DCS") { stage in
            try await stage.change(#"{"ttl": 120}"#)
            try await stage.cutOff(stage.pg3)
        },
        RealSituation(section, "All agents are unreachable", views: [.top, .ready, .why]) { stage in
            try await stage.change(#"{"ttl": 120}"#)
            for member in stage.cluster.members { member.agent?.send(SIGSTOP) }
        },
        RealSituation(
            section, "The DCS and the local agent are unreachable, and no other member is known", refused,
            views: [.top, .ready, .why]
        ) { stage in
            try await stage.cutOff(stage.leader, stage.pg2, stage.pg3)
            for member in stage.cluster.members { member.agent?.send(SIGSTOP) }
        },
        RealSituation(section, "The DCS has not responded since the command started", refused, views: [.top, .ready]) {
            stage in
            // An operator's machine, on which no member runs.
            try await stage.configureControl(scope: "shop", of: stage.pg2)
            try await stage.cutOff(stage.pg2)
        },
        RealSituation(
            section, "The cluster does not exist in the DCS", ["\"shop\"": "\"shoe\""], views: [.top, .ready]
        ) {
            stage in
            try await stage.configureControl(scope: "shoe", of: stage.pg2)
        },
        RealSituation(section, "The DCS has recovered, but a member has not registered again yet", views: [.page]) {
            stage in
            try await stage.cutOff(stage.pg3)
        },
    ]
    private static let section = "DCS or agents unreachable"

    static let replicas: [RealSituation] = [
        RealSituation("Replica problems", "A replica's node has failed") { stage in
            try await stage.change(#"{"ttl": 120}"#)
            try await stage.pg3.killNode()
        },
        RealSituation(
            "Replica problems", "A replica's agent has crashed, but PostgreSQL is still streaming",
            ["pg3:8008": "127.0.0.1:…"]
        ) { stage in
            try await stage.change(#"{"ttl": 120}"#)
            try await stage.pg3.killAgent()
        },
        RealSituation("Replica problems", "A replica has been down for several minutes", views: [.page]) { stage in
            try await stage.pg3.killNode()
        },
        RealSituation(
            "Replica problems", "A member left the DCS before the command started",
            ["pg-4": "pg3", "candidates: pg2, pg3": "candidate: pg2"],
            views: [.top, .ready, .why]
        ) { stage in try await stage.pg3.killNode() },
        RealSituation(
            "Replica problems", "A member left the DCS before the command started, but is still streaming",
            views: [.top, .ready, .why]
        ) { stage in try await stage.cutOff(stage.pg3) },
        RealSituation("Replica problems", "Both replicas have failed", from: 1) { stage in
            try await stage.change(#"{"ttl": 120}"#)
            for member in [stage.pg2, stage.pg3] { try await member.killNode() }
        },
        RealSituation(
            "Replica problems", "A replica is taking a base backup",
            // The row applies only until the member publishes its progress.
            [
                "initialized. Wait for the base backup or bootstrap":
                    "rebuilt: taking a base backup,…Wait for the rebuild"
            ]
        ) { stage in
            // At the configured rate, the base backup then lasts as long as the checks.
            try await stage.fill(megabytes: 50)
            let answer = try await stage.pg2.control("reinit shop pg3 --force")
            // The command also exits with 0 if the member refuses.
            guard answer.output.contains("Success") else { throw CommandFailed(result: answer) }
        },
        RealSituation("Replica problems", "A replica fails to start with an error", ["FATAL: \(typo)": typo + "…"]) {
            stage in
            try await stage.misspell(stage.pg3)
        },
        RealSituation(
            "Replica problems", "A replica's data directory is unreadable (an earlier failure is not shown)",
            ["pg_control:": "…pg_control\":"]
        ) { stage in
            try await Shell.check("chmod 0 \(stage.pg3.dataDirectory)/global")
            try await stage.pg3.killPostmaster()
        },
        RealSituation("Replica problems", "WAL replay is paused with 33 MB of lag") { stage in
            try await stage.pg3.sql("SELECT pg_wal_replay_pause()")
            try await stage.fill(megabytes: 33)
        },
        RealSituation("Replica problems", "A replica has high replication lag") { stage in
            try await stage.throttleSender(to: stage.pg3)
            try await stage.fill(megabytes: 50)
        },
        RealSituation(
            "Replica problems", "A replica is not streaming and reports the cause",
            [
                "pg1 has no pg_hba.conf entry for replication": "no pg_hba.conf entry for replication…",
                "candidates: pg2, pg3": "candidate: pg2",
            ]
        ) { stage in
            let lines = Stage.accessLines.dropLast().map { "\"\($0)\"" }.joined(separator: ", ")
            try await stage.change("{\"postgresql\": {\"pg_hba\": [\(lines)]}}")
            try await stage.reconnect(stage.pg3)
            // pg3 is a candidate until the next WAL record, which a background process could write at any time.
            try await stage.leader.sql("INSERT INTO orders DEFAULT VALUES")
        },
        RealSituation(
            "Replica problems", "The replication password was changed", ["candidates: pg2, pg3": "candidate: pg2"]
        ) { stage in
            try await stage.leader.sql("ALTER ROLE replicator PASSWORD 'another'")
            try await stage.reconnect(stage.pg3)
            try await stage.leader.sql("INSERT INTO orders DEFAULT VALUES")
        },
    ]
}
