// One real major upgrade under writes, of a cluster that is set up as in production.

import TestSupport
import Testing

extension IntegrationTests {
    @Suite("A major upgrade under writes") struct MajorUpgradeUnderWrites {
        /// Every member has a trailing slash in `data_dir`, a WAL directory and a common archive. The last one is delayed.
        private static func configure(_ cluster: TestCluster) async throws {
            for member in cluster.members {
                let archive = "\(cluster.folder)/archive"
                let delay = member === cluster.members.last ? ", recovery_min_apply_delay: 1s" : ""
                try await UpgradeScenario.shell(
                    on: member,
                    """
                    mkdir -p \(archive)
                    sed -i 's|initdb: \\[|&{waldir: \(member.folder)/wal}, |' patroni.yml
                    """)
                for (key, value) in [
                    ("data_dir", "\(member.dataDirectory)/"),
                    ("basebackup", "[{waldir: \(member.folder)/wal}]"),
                    ("recovery_conf", "{restore_command: \"cp \(archive)/%f %p\"\(delay)}"),
                ] {
                    try await UpgradeScenario.configure(member, key, value)
                }
            }
        }

        private static var options: ClusterOptions {
            var options = ClusterOptions()
            options.dynamicPostgres = [
                "use_pg_rewind: true",
                "parameters: {archive_mode: 'on', archive_command: 'test ! -f ../../archive/%f && cp %p ../../archive/%f'}",
            ]
            return options
        }

        @Test func `nothing is lost, and what the configuration refers to is kept`() async throws {
            try await UpgradeScenario.with(options: Self.options, configure: Self.configure) { scenario in
                let (primary, replica, delayed) = (
                    scenario.cluster.members[0], scenario.cluster.members[1], scenario.cluster.members[2]
                )
                try await prepare(scenario)
                try await expectRefusal(scenario)

                let tableFile = try await scenario.tableFileIdentity(on: replica)
                let result = try await scenario.upgrade()
                #expect(result.succeeded && result.output.contains("Write downtime: "), "\(result)")
                for advice in [
                    "\"ALTER EXTENSION … UPDATE\" for these extensions: pg_stat_statements",
                    "pg2 will take a base backup, because it is a delayed replica", "pg1: linked its own table files",
                    "pg2: base backup",
                ] {
                    #expect(result.output.contains(advice), "\(result)")
                }
                try await scenario.expectAllRows(on: 17)
                #expect(try await scenario.tableFileIdentity(on: replica) == tableFile)

                // The archive holds a history file of timeline 2.
                #expect(try await primary.timeline() == 3)
                let lost = try await primary.control("lost")
                #expect(lost.succeeded && !lost.output.contains("Could not determine whether"), "\(lost)")
                for member in scenario.cluster.members {
                    let links = try await UpgradeScenario.shell(on: member, "readlink data/pg_hba.conf data/pg_wal")
                    #expect(links == "../rules.conf\n\(member.folder)/wal")
                    #expect(try await member.sql("SHOW app.tenant") == member.name)
                    let open = "host=127.0.0.1 port=\(member.postgresPort) user=postgres password=wrong"
                    await #expect(throws: (any Error).self) {
                        try await TestMember.sql("SELECT 1", conninfo: open, lab: member.lab)
                    }
                }
                try await eventually("the replica has deleted its old data") {
                    try await scenario.leftovers(on: replica).isEmpty ? true : nil
                }
                #expect(try await scenario.leftovers(on: delayed) == ["data-old-15"])
                #expect(try await scenario.leftovers(on: primary) == ["data-old-15", "data.upgrade-report"])
                #expect(try await UpgradeScenario.shell(on: primary, "ls data.upgrade-report").contains("update_ext"))
            }
        }

        private func prepare(_ scenario: UpgradeScenario) async throws {
            let primary = scenario.cluster.members[0]
            for statement in [
                "CREATE EXTENSION pg_stat_statements", "CREATE DATABASE \"it's = odd\"",
                "CREATE SUBSCRIPTION s CONNECTION 'host=\(primary.folder) port=1' PUBLICATION p WITH (connect = false)",
                // PostgreSQL 16 has removed this setting.
                "ALTER SYSTEM SET force_parallel_mode = off",
            ] { try await primary.sql(statement) }
            for member in scenario.cluster.members {
                try await UpgradeScenario.shell(
                    on: member,
                    """
                    grep -v '^host.*trust' data/pg_hba.conf > rules.conf && ln -sf ../rules.conf data/pg_hba.conf
                    mkdir data/more && echo "app.tenant = '\(member.name)'" > data/more/app.conf && touch outside.conf
                    printf "include_dir 'more'\\ninclude '../outside.conf'\\n" >> data/postgresql.base.conf
                    """)
            }
            try await UpgradeScenario.shell(
                on: primary, "printf '1\\t0/1\\tno reason\\n' > ../archive/00000002.history")
        }

        /// A file outside the data directory is shared with the old server, so the upgrade cannot correct it.
        private func expectRefusal(_ scenario: UpgradeScenario) async throws {
            let primary = scenario.cluster.members[0]
            let started = try await primary.sql("SELECT pg_postmaster_start_time()")
            let subscribed = try await scenario.upgrade()
            #expect(!subscribed.succeeded && subscribed.output.contains("s in database postgres"), "\(subscribed)")
            try await primary.sql("ALTER SUBSCRIPTION s SET (slot_name = NONE)")
            try await primary.sql("DROP SUBSCRIPTION s")
            try await UpgradeScenario.shell(on: primary, "echo 'vacuum_defer_cleanup_age = 1' > outside.conf")
            let refusal = try await scenario.upgrade()
            #expect(!refusal.succeeded && refusal.output.contains("vacuum_defer_cleanup_age"), "\(refusal)")
            #expect(try await scenario.cluster.key("upgrade") == "")
            #expect(try await primary.sql("SELECT pg_postmaster_start_time()") == started)
            for member in scenario.cluster.members { #expect(try await scenario.leftovers(on: member) == []) }
            try await UpgradeScenario.shell(on: primary, ": > outside.conf")
        }
    }
}
