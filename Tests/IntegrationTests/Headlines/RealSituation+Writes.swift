// Situations in which a member leads: writes work, wait or are refused.

import Glibc
import PatroniSupport
import TestSupport

extension RealSituation {
    private static let strict = #""synchronous_mode": true, "synchronous_mode_strict": true"#

    static let working: [RealSituation] = [
        RealSituation("Writes available", "Healthy cluster") { _ in },
        RealSituation("Writes available", "Single-member cluster", from: 1, views: [.top, .ready, .why]) { stage in
            try await stage.change(#"{"member_slots_ttl": 0, "removed_members": ["pg2", "pg3"]}"#)
            for member in [stage.pg2, stage.pg3] { try await member.stop() }
        },
        RealSituation("Writes available", "Pending restart", ["on pg2.": "on pg2 for shared_buffers."]) { stage in
            try await stage.pg2.sql("ALTER SYSTEM SET shared_buffers = '20MB'")
            try await stage.pg2.sql("SELECT pg_reload_conf()")
        },
        RealSituation("Writes available", "synchronous_mode: on with one synchronous standby") { stage in
            try await stage.configure("tags: {nosync: true}", stage.pg3)
            try await stage.change(#"{"synchronous_mode": true}"#)
        },
        RealSituation("Writes available", "synchronous_mode: quorum") { stage in
            try await stage.change(#"{"synchronous_mode": "quorum"}"#)
        },
        RealSituation("Writes available", "Maintenance mode") { stage in try await stage.change(#"{"pause": true}"#) },
        RealSituation("Writes available", "All replicas are tagged nofailover") { stage in
            try await stage.configure("tags: {nofailover: true}", stage.pg2, stage.pg3)
        },
        RealSituation(
            "Writes available", "synchronous_mode: on without a synchronous standby",
            [
                "There is no synchronous standby. If this lasts longer than a few seconds, check the log on pg1.":
                    "No replica can be a synchronous standby. Remove the nosync or sync_priority tag from a replica."
            ]
        ) { stage in
            try await stage.configure("tags: {nosync: true}", stage.pg2, stage.pg3)
            try await stage.change(#"{"synchronous_mode": true}"#)
        },
    ]

    static let blocked: [RealSituation] = [
        RealSituation("Writes blocked or rejected", "Strict synchronous mode without a synchronous standby", from: 1) {
            stage in
            try await stage.change("{\(strict)}")
            for member in [stage.pg2, stage.pg3] { try await member.killNode() }
        },
        // The message includes the lag as soon as the members have published their LSNs.
        RealSituation(
            "Writes blocked or rejected", "remote_apply with WAL replay paused on both standbys",
            [", so its queries": "…, so its queries"]
        ) { stage in
            try await stage.change(
                "{\(strict), \"postgresql\": {\"parameters\": {\"synchronous_commit\": \"remote_apply\"}}}")
            for member in [stage.pg2, stage.pg3] { try await member.sql("SELECT pg_wal_replay_pause()") }
        },
        RealSituation(
            "Writes blocked or rejected", "synchronous_standby_names was set manually and matches no standby"
        ) { stage in
            try await stage.leader.sql("ALTER SYSTEM SET synchronous_standby_names = 'dc2'")
            try await stage.leader.sql("SELECT pg_reload_conf()")
        },
        RealSituation("Writes blocked or rejected", "The synchronous standby's disk hangs", from: 1) { stage in
            // Commits wait for half of ttl, but only if no other standby can replace the stalled one.
            try await stage.configure("tags: {nosync: true}", stage.pg3)
            try await stage.change(#"{"ttl": 120, "synchronous_mode": true}"#)
            try await stage.touch("hung", stage.pg2)
        },
        RealSituation("Writes blocked or rejected", "default_transaction_read_only is on") { stage in
            try await stage.leader.sql("ALTER SYSTEM SET default_transaction_read_only = on")
            try await stage.leader.sql("SELECT pg_reload_conf()")
        },
        RealSituation(
            "Writes blocked or rejected", "The postmaster is frozen, so new connections hang"
        ) { stage in
            try await stage.change(#"{"ttl": 120}"#)
            try await stage.leader.killPostmaster(SIGSTOP)
        },
        RealSituation("Writes blocked or rejected", "The primary's disk hangs") { stage in
            try await stage.change(#"{"ttl": 120}"#)
            try await stage.touch("hung", stage.leader)
        },
        RealSituation("Writes blocked or rejected", "All non-reserved connection slots are in use") { stage in
            try stage.occupy(as: "app")
        },
        RealSituation("Writes blocked or rejected", "The connection slots reserved for superusers are also in use") {
            stage in
            try stage.occupy(as: "postgres")
        },
        RealSituation(
            "Writes blocked or rejected", "PostgreSQL rejects the agent's credentials",
            ["PostgreSQL error: ": "PostgreSQL error: …"]
        ) { stage in try await stage.leader.sql("ALTER ROLE postgres PASSWORD 'another'") },
    ]

    static let leaderInTrouble: [RealSituation] = [
        RealSituation("Leader failures", "The leader's node has just failed") { stage in
            try await stage.change(#"{"ttl": 120}"#)
            try await stage.leader.killNode()
        },
        RealSituation("Leader failures", "The leader's node has failed, and no replica can be promoted") { stage in
            try await stage.change(#"{"ttl": 120}"#)
            try await stage.configure("tags: {nofailover: true}", stage.pg2, stage.pg3)
            try await stage.leader.killNode()
        },
        RealSituation("Leader failures", "The leader's node has failed in maintenance mode") { stage in
            try await stage.change(#"{"ttl": 120, "pause": true}"#)
            try await stage.leader.killNode()
        },
        RealSituation("Leader failures", "The leader's node has failed with synchronous_mode: on") { stage in
            try await stage.configure("tags: {nosync: true}", stage.pg2)
            try await stage.change(#"{"ttl": 120, "synchronous_mode": true, "sealed_failover": false}"#)
            try await stage.leader.killNode()
        },
        RealSituation("Leader failures", "PostgreSQL is starting after a crash") { stage in
            try await stage.touch("slow", stage.leader)
            try await stage.leader.killPostmaster()
        },
        RealSituation(
            "Leader failures", "The leader cannot reach the DCS, and its lock is about to expire",
            ["in 21 s at the latest.": "…"], views: [.top, .why, .page]
        ) { stage in
            try stage.keepLeaderLock()
            try await stage.cutOff(stage.leader)
            try await eventually("pg1 is demoted", within: .seconds(90)) {
                try await stage.leader.report()["role"]?.string == "replica" ? true : nil
            }
        },
        RealSituation(
            "Leader failures", "The new leader holds the lock and is being promoted",
            ["If this lasts longer than a few seconds, check the PostgreSQL log on pg1.": "Wait a few seconds."]
        ) { stage in
            try await stage.lead(stage.pg2)
            try await stage.holdPromotions()
            try stage.begin(
                "\(stage.pg2.implementation.control) -c \(stage.pg2.configurationFile) switchover --leader pg2 --candidate pg1 --force",
                on: stage.pg2)
        },
        RealSituation("Leader failures", "The primary is restarting") { stage in
            try await stage.touch("slow", stage.leader)
            try stage.begin(
                "exec curl -s -m 60 -X POST -d {} http://127.0.0.1:\(stage.leader.restPort)/restart", on: stage.leader)
        },
    ]
}
