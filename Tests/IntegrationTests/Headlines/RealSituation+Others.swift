// Situations without a leader or a store, and those of replicas.

import Glibc

extension RealSituation {
    private static let typo = #"unrecognized configuration parameter "shared_bufers""#
    private static let refused = ["etcd: connection refused": "…"]

    static let leaderless: [RealSituation] = [
        RealSituation("No member leads", "something stands against each member") { stage in
            try await stage.configure("tags: {nofailover: true}", stage.pg2)
            try await stage.freezeReceiver(of: stage.pg3)
            try await stage.fill(megabytes: 20)
            try await Task.sleep(for: .seconds(5))
            try await stage.leader.killNode()
            try await stage.thaw(stage.pg3)
        },
        RealSituation(
            "No member leads", "the script before promotions fails", ["pg2: the pre": "…the pre"]
        ) { stage in
            try await stage.refusePromotions()
            try await stage.leader.killNode()
        },
        RealSituation("No member leads", "maintenance mode") { stage in
            try await stage.change(#"{"pause": true}"#)
            try await stage.leader.killNode()
        },
        RealSituation("No member leads", "all data are gone, and the store remembers the cluster") { stage in
            for member in stage.cluster.members { try await member.stop() }
            for member in stage.cluster.members {
                try await Shell.check("mv \(member.dataDirectory) \(member.dataDirectory).away")
                try member.start()
            }
        },
        RealSituation("No member leads", "PostgreSQL starts nowhere, and has said why", ["FATAL: \(typo)": typo + "…"])
        {
            stage in try await stage.misspell(stage.leader, stage.pg2, stage.pg3)
        },
    ]

    static let withoutStore: [RealSituation] = [
        RealSituation(section, "the store is gone; failsafe mode keeps the primary", refused) { stage in
            try await stage.change(#"{"failsafe_mode": true}"#)
            try await stage.cutOff(stage.leader, stage.pg2, stage.pg3)
        },
        RealSituation(section, "the store is gone; the lease still runs", refused) { stage in
            try await stage.change(#"{"ttl": 120}"#)
            try await stage.cutOff(stage.leader, stage.pg2, stage.pg3)
        },
        RealSituation(section, "the store is gone for longer than the lease", refused) { stage in
            try await stage.cutOff(stage.leader, stage.pg2, stage.pg3)
        },
        RealSituation(section, "the store is gone, and of the members only a replica answers", refused) { stage in
            try await stage.cutOff(stage.leader, stage.pg2, stage.pg3)
            // The members have to know of it, or they would be asked in vain for longer than they last.
            try await Task.sleep(for: .seconds(8))
            for member in [stage.leader, stage.pg3] { member.agent?.send(SIGSTOP) }
        },
        RealSituation(section, "the store is gone, and the leader lets no new client in", refused) { stage in
            try await stage.change(#"{"ttl": 120}"#)
            try await stage.cutOff(stage.leader, stage.pg2, stage.pg3)
            try await stage.leader.killPostmaster(SIGSTOP)
        },
        RealSituation(section, "only the observer can't reach the store", refused) { stage in
            try await stage.change(#"{"ttl": 120}"#)
            try await stage.cutOff(stage.pg2)
        },
        RealSituation(section, "only the leader can't reach the store") { stage in
            try await stage.change(#"{"ttl": 120}"#)
            try await stage.cutOff(stage.leader)
        },
        RealSituation(section, "only a replica can't reach the store") { stage in
            try await stage.change(#"{"ttl": 120}"#)
            try await stage.cutOff(stage.pg3)
        },
        RealSituation(section, "no agent answers", views: [.top, .ready, .why]) { stage in
            try await stage.change(#"{"ttl": 120}"#)
            for member in stage.cluster.members { member.agent?.send(SIGSTOP) }
        },
        RealSituation(
            section, "the same, and the observer knows only the member on its machine", refused,
            views: [.top, .ready, .why]
        ) { stage in
            try await stage.cutOff(stage.leader, stage.pg2, stage.pg3)
            for member in stage.cluster.members { member.agent?.send(SIGSTOP) }
        },
        RealSituation(section, "the store has answered nothing yet", refused, views: [.top, .ready]) { stage in
            // An operator's machine, on which no member runs.
            try await stage.configureControl(scope: "shop", of: stage.pg2)
            try await stage.cutOff(stage.pg2)
        },
        RealSituation(section, "the store knows no such cluster", ["of shop": "of shoe"], views: [.top, .ready]) {
            stage in
            try await stage.configureControl(scope: "shoe", of: stage.pg2)
        },
        RealSituation(section, "the store has come back, and a member's key is missing still", views: [.page]) {
            stage in
            try await stage.cutOff(stage.pg3)
        },
    ]
    private static let section = "The store or the agents are gone"

    static let replicas: [RealSituation] = [
        RealSituation("Replicas", "a replica's machine has died") { stage in
            try await stage.change(#"{"ttl": 120}"#)
            try await stage.pg3.killNode()
        },
        RealSituation("Replicas", "a replica's agent has died, its PostgreSQL streams") { stage in
            try await stage.change(#"{"ttl": 120}"#)
            try await stage.pg3.killAgent()
        },
        RealSituation("Replicas", "a replica has been gone for some minutes", views: [.page]) { stage in
            try await stage.pg3.killNode()
        },
        RealSituation(
            "Replicas", "a member went away before the observer looked", ["pg-4": "pg3", "pg2 or pg3 can": "pg2 can"],
            views: [.top, .ready, .why]
        ) { stage in try await stage.pg3.killNode() },
        RealSituation(
            "Replicas", "a member's key is missing since before the observer looked, and it streams",
            views: [.top, .ready, .why]
        ) { stage in try await stage.cutOff(stage.pg3) },
        RealSituation("Replicas", "both replicas have died", from: 1) { stage in
            try await stage.change(#"{"ttl": 120}"#)
            for member in [stage.pg2, stage.pg3] { try await member.killNode() }
        },
        RealSituation("Replicas", "a replica is being copied") { stage in
            let answer = try await stage.pg2.control("reinit shop pg3 --force")
            guard answer.succeeded else { throw CommandFailed(result: answer) }
        },
        RealSituation("Replicas", "a replica can't start, and has said why", ["FATAL: \(typo)": typo + "…"]) { stage in
            try await stage.misspell(stage.pg3)
        },
        RealSituation(
            "Replicas", "a replica's data can't be read, and long ago a task failed there",
            ["pg_control:": "…pg_control:"]
        ) { stage in
            try await Shell.check("chmod 0 \(stage.pg3.dataDirectory)/global")
            try await stage.pg3.killPostmaster()
        },
        RealSituation("Replicas", "replay is paused, 33 MB behind") { stage in
            try await stage.pg3.sql("SELECT pg_wal_replay_pause()")
            try await stage.fill(megabytes: 33)
        },
        RealSituation("Replicas", "a replica is far behind") { stage in
            try await stage.freezeReceiver(of: stage.pg3)
            try await stage.fill(megabytes: 50)
        },
        RealSituation(
            "Replicas", "a replica does not stream, and knows why",
            ["pg1 has no pg_hba.conf entry for replication": "no pg_hba.conf entry for replication…"]
        ) { stage in
            let lines = Stage.accessLines.dropLast().map { "\"\($0)\"" }.joined(separator: ", ")
            try await stage.change("{\"postgresql\": {\"pg_hba\": [\(lines)]}}")
            try await stage.reconnect(stage.pg3)
        },
        RealSituation("Replicas", "the replication login's password was changed") { stage in
            try await stage.leader.sql("ALTER ROLE replicator PASSWORD 'another'")
            try await stage.reconnect(stage.pg3)
        },
    ]
}
