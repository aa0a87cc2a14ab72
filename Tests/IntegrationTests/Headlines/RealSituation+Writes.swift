// Situations in which a member leads: writes work, wait or are refused.

import Glibc

extension RealSituation {
    private static let strict = #""synchronous_mode": true, "synchronous_mode_strict": true"#

    static let working: [RealSituation] = [
        RealSituation("Writes work", "all is well") { _ in },
        RealSituation("Writes work", "a single server", from: 1, views: [.top, .ready, .why]) { stage in
            try await stage.change(#"{"member_slots_ttl": 0}"#)
            for member in [stage.pg2, stage.pg3] { try await member.stop() }
        },
        RealSituation("Writes work", "changed settings wait for a restart") { stage in
            try await stage.pg2.sql("ALTER SYSTEM SET max_connections = 30")
            try await stage.pg2.sql("SELECT pg_reload_conf()")
        },
        RealSituation("Writes work", "synchronous_mode: on, one synchronous standby") { stage in
            try await stage.configure("tags: {nosync: true}", stage.pg3)
            try await stage.change(#"{"synchronous_mode": true}"#)
        },
        RealSituation("Writes work", "synchronous_mode: quorum") { stage in
            try await stage.change(#"{"synchronous_mode": "quorum"}"#)
        },
        RealSituation("Writes work", "maintenance mode") { stage in try await stage.change(#"{"pause": true}"#) },
        RealSituation("Writes work", "no replica may lead") { stage in
            try await stage.configure("tags: {nofailover: true}", stage.pg2, stage.pg3)
        },
        RealSituation("Writes work", "synchronous_mode: on without a synchronous standby") { stage in
            try await stage.configure("tags: {nosync: true}", stage.pg2, stage.pg3)
            try await stage.change(#"{"synchronous_mode": true}"#)
        },
    ]

    static let blocked: [RealSituation] = [
        RealSituation("Writes don't get through", "strict mode, and no synchronous standby", from: 1) { stage in
            try await stage.change("{\(strict)}")
            for member in [stage.pg2, stage.pg3] { try await member.killNode() }
        },
        RealSituation("Writes don't get through", "remote_apply, and replay is paused on both standbys") { stage in
            try await stage.change(
                "{\(strict), \"postgresql\": {\"parameters\": {\"synchronous_commit\": \"remote_apply\"}}}")
            for member in [stage.pg2, stage.pg3] { try await member.sql("SELECT pg_wal_replay_pause()") }
        },
        RealSituation(
            "Writes don't get through", "synchronous_standby_names was set by hand to a name that no standby has"
        ) { stage in
            try await stage.leader.sql("ALTER SYSTEM SET synchronous_standby_names = 'dc2'")
            try await stage.leader.sql("SELECT pg_reload_conf()")
        },
        RealSituation("Writes don't get through", "the synchronous standby's disk hangs", ["of pg2": "of pg…"], from: 1)
        { stage in
            // Commits wait for a silent standby for half a ttl.
            try await stage.change(#"{"ttl": 120, "synchronous_mode": true}"#)
            let standby = try await stage.leader.sql(
                "SELECT application_name FROM pg_stat_replication WHERE sync_state = 'sync'")
            try await stage.touch("hung", try stage.cluster.member(standby))
        },
        RealSituation("Writes don't get through", "default_transaction_read_only is on") { stage in
            try await stage.leader.sql("ALTER SYSTEM SET default_transaction_read_only = on")
            try await stage.leader.sql("SELECT pg_reload_conf()")
        },
        RealSituation(
            "Writes don't get through", "the postmaster is frozen: sessions go on, new ones get no answer"
        ) { stage in
            try await stage.change(#"{"ttl": 120}"#)
            try await stage.leader.killPostmaster(SIGSTOP)
        },
        RealSituation("Writes don't get through", "the primary's disk hangs") { stage in
            try await stage.change(#"{"ttl": 120}"#)
            try await stage.touch("hung", stage.leader)
        },
        RealSituation("Writes don't get through", "clients have taken all connections") { stage in
            try stage.occupy(as: "app")
        },
        RealSituation("Writes don't get through", "clients have taken those of superusers as well") { stage in
            try stage.occupy(as: "postgres")
        },
        RealSituation(
            "Writes don't get through", "PostgreSQL refuses the agent's own login",
            ["PostgreSQL says: ": "PostgreSQL says: …"]
        ) { stage in try await stage.leader.sql("ALTER ROLE postgres PASSWORD 'another'") },
    ]

    static let leaderInTrouble: [RealSituation] = [
        RealSituation("The leader is in trouble", "the leader's machine has died a moment ago") { stage in
            try await stage.change(#"{"ttl": 120}"#)
            try await stage.leader.killNode()
        },
        RealSituation("The leader is in trouble", "the same, and no replica may take over") { stage in
            try await stage.change(#"{"ttl": 120}"#)
            try await stage.configure("tags: {nofailover: true}", stage.pg2, stage.pg3)
            try await stage.leader.killNode()
        },
        RealSituation("The leader is in trouble", "the same in maintenance mode") { stage in
            try await stage.change(#"{"ttl": 120, "pause": true}"#)
            try await stage.leader.killNode()
        },
        RealSituation("The leader is in trouble", "the same with synchronous_mode: on") { stage in
            try await stage.configure("tags: {nosync: true}", stage.pg2)
            try await stage.change(#"{"ttl": 120, "synchronous_mode": true, "sealed_failover": false}"#)
            try await stage.leader.killNode()
        },
        RealSituation("The leader is in trouble", "PostgreSQL has crashed and is started again") { stage in
            try await stage.touch("slow", stage.leader)
            try await stage.leader.killPostmaster()
        },
        RealSituation(
            "The leader is in trouble", "the store does not answer the leader, whose lease is over soon",
            views: [.top, .why, .page]
        ) { stage in
            try await stage.change(#"{"ttl": 60}"#)
            try await stage.cutOff(stage.leader)
        },
        RealSituation("The leader is in trouble", "the new leader has the key and is being promoted") { stage in
            try await stage.lead(stage.pg2)
            try await stage.holdPromotions()
            try stage.begin(
                "\(stage.pg2.implementation.control) -c \(stage.pg2.configurationFile) switchover --leader pg2 --candidate pg1 --force",
                on: stage.pg2)
        },
        RealSituation("The leader is in trouble", "the leader is restarted") { stage in
            try await stage.touch("slow", stage.leader)
            try stage.begin(
                "exec curl -s -m 60 -X POST -d {} http://127.0.0.1:\(stage.leader.restPort)/restart", on: stage.leader)
        },
    ]
}
