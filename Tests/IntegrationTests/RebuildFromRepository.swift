// Rebuilds a real replica from the backup repository, and prewarms it before a switchover.

import PatroniSupport
import TestSupport
import Testing

extension IntegrationTests {
    @Suite("Rebuilding a replica from the repository") struct RebuildFromRepository {
        private static let checksum = "SELECT (SELECT sum(hashtext(v)) FROM unchanged), (SELECT count(*) FROM changed)"

        private static var options: ClusterOptions {
            var options = ClusterOptions()
            options.dynamicPostgres = [
                "use_slots: false", "use_pg_rewind: true", "prewarm_timeout: 60",
                "parameters: {wal_keep_size: 16MB, min_wal_size: 32MB, archive_mode: 'on'}",
            ]
            return options
        }

        static let restore = "restoring backup"
        static let baseBackup = "taking a base backup instead"

        /// Requires that the last method that the command reports is `method`.
        static func reinitialize(_ member: TestMember, _ option: String = "", expecting method: String) async throws {
            let result = try await member.control("reinit batman \(member.name) --force --wait \(option)", seconds: 240)
            let last = result.output.split(separator: "\n").last { $0.contains(restore) || $0.contains(baseBackup) }
            try #require(result.succeeded && last?.contains(method) == true, "\(result)")
        }

        /// Makes the primary archive and remove the current WAL segment, and returns its name.
        @discardableResult
        private func removeWAL(on primary: TestMember) async throws -> String {
            let segment = try await primary.sql("SELECT pg_walfile_name(pg_create_restore_point('a'))")
            try await eventually("\(segment) is removed", within: .seconds(120)) {
                for sql in ["INSERT INTO changed VALUES (1)", "SELECT pg_switch_wal()", "CHECKPOINT"] {
                    try await primary.sql(sql)
                }
                return try await Shell.run("test -e \(primary.dataDirectory)/pg_wal/\(segment)").succeeded ? nil : true
            }
            return segment
        }

        private func expectSameData(on replica: TestMember, as primary: TestMember) async throws {
            let expected = try await primary.sql(Self.checksum)
            try await eventually("\(replica.name) has all rows", within: .seconds(120)) {
                try await replica.sql(Self.checksum) == expected ? true : nil
            }
        }

        @Test func `the cheapest method that works is used, and an interrupted restore resumes`() async throws {
            let ours = try await Lab.shared.value.ours
            try await TestCluster.with(.embedded, members: [ours, ours], options: Self.options) { cluster in
                let primary = try await cluster.waitForLeader()
                let replica = try #require(try await cluster.replicas().first)
                let (repository, data) = ("\(primary.folder)/repository", replica.dataDirectory)
                try await primary.sql(
                    """
                    CREATE TABLE unchanged AS SELECT md5(n::text) v FROM generate_series(1, 20000) n;
                    CREATE TABLE damaged AS TABLE unchanged; CREATE TABLE changed (n int); CREATE EXTENSION pg_prewarm
                    """)
                let setup = try await primary.control("backup setup --force --repo \(repository)")
                try #require(setup.succeeded, "\(setup)")

                try await expectFetchOfMissingWAL(on: replica, from: primary, in: cluster)

                // The restore repairs a file, and does not bring back the configuration from the time of the backup.
                let damaged = "\(data)/" + (try await primary.sql("SELECT pg_relation_filepath('damaged')"))
                try await Shell.check("dd if=/dev/zero of=\(damaged) bs=100 count=1 conv=notrunc")
                try await primary.sql("ALTER SYSTEM SET work_mem = '77MB'")
                try await Self.reinitialize(replica, expecting: Self.restore)
                try await expectSameData(on: replica, as: primary)
                #expect(
                    try await replica.sql("SELECT count(*), current_setting('work_mem') FROM damaged") == "20000|77MB")

                // The agent is killed while it waits for a segment that the restored backup requires.
                let unchanged = "\(data)/" + (try await primary.sql("SELECT pg_relation_filepath('unchanged')"))
                let wal = "\(repository)/archive/*/*-1/0000000*00000000"
                try await Shell.check("ln \(unchanged) \(replica.folder)/link; chmod 0 \(wal)/*.zst")
                try #require(try await replica.control("reinit batman \(replica.name) --force").succeeded)
                try await eventually("the progress is shown", within: .seconds(60)) {
                    try await primary.control("list").output.contains("restoring a backup, 100%") ? true : nil
                }
                try await replica.killAgent()
                try await Shell.check("chmod 640 \(wal)/*.zst")
                try replica.start()
                try await expectSameData(on: replica, as: primary)
                try await cluster.waitForStreaming(replica)
                #expect(try await Shell.run("test \(unchanged) -ef \(replica.folder)/link").succeeded)

                // After a gap in the archive, only a base backup works.
                try await replica.stop()
                try await Shell.check("rm \(wal)/\(try await removeWAL(on: primary))-*")
                try replica.start()
                try await eventually("the gap is reported", within: .seconds(60)) {
                    try await primary.control("why").output.contains("is not in the backup repository") ? true : nil
                }
                try await Self.reinitialize(replica, expecting: Self.baseBackup)
                try await expectSameData(on: replica, as: primary)
                try await cluster.waitForStreaming(replica)

                try await expectBaseBackupAfterUnreadableWAL(on: replica, from: primary, in: cluster)
                try await expectPrewarming(of: replica, by: primary)
                try await expectFetchAfterRewind(of: replica, from: primary, in: cluster)
            }
        }

        @Test func `a replica refuses connections until it has replayed the WAL since its backup`() async throws {
            let ours = try await Lab.shared.value.ours
            var options = Self.options
            options.dynamicPostgres = ["parameters: {archive_mode: 'on'}"]
            try await TestCluster.with(.embedded, members: [ours, ours], options: options) { cluster in
                let primary = try await cluster.waitForLeader()
                let replica = try #require(try await cluster.replicas().first)
                try #require(try await primary.control("backup setup --force --repo \(primary.folder)/repo").succeeded)
                try await primary.sql("CREATE TABLE filler AS SELECT generate_series(1, 2000000)")
                try await primary.sql("CREATE TABLE latest ()")
                try await eventually("the table is replicated") { try await replica.sql("TABLE latest") }
                let startTime = "SELECT pg_postmaster_start_time()"
                let formerStart = try await replica.sql(startTime)

                try #require(try await replica.control("reinit batman \(replica.name) --force").succeeded)
                let hasTable = try await eventually("the rebuilt replica responds", within: .seconds(120)) {
                    let row = try await replica.sql("\(startTime), to_regclass('latest') IS NOT NULL")
                    return row.hasPrefix(formerStart) ? nil : row.hasSuffix("|t")
                }
                #expect(hasTable)
                try await cluster.waitForStreaming(replica)
                #expect(try await replica.sql("SELECT count(*) FROM pg_settings WHERE pending_restart") == "0")
            }
        }

        private func expectFetchOfMissingWAL(on replica: TestMember, from primary: TestMember, in cluster: TestCluster)
            async throws
        {
            let name = try await primary.sql("SELECT pg_walfile_name(pg_logical_emit_message(true, 'test', 'partial'))")
            let (segment, link) = ("\(replica.dataDirectory)/pg_wal/\(name)", "\(replica.folder)/open-segment")
            // The link stands for the file descriptor of a cascading WAL sender.
            try await eventually("\(replica.name) has begun the segment", within: .seconds(60)) {
                try await Shell.run("grep -q partial \(segment) && ln \(segment) \(link)").succeeded ? true : nil
            }
            try await replica.stop()
            try await primary.sql("SELECT pg_logical_emit_message(true, 'test', 'remainder')")
            try await removeWAL(on: primary)
            try replica.start()
            try await expectSameData(on: replica, as: primary)
            try await cluster.waitForStreaming(replica)
            #expect(try await Shell.run("grep -q remainder \(link)").succeeded)
        }

        /// The listing of the repository does not show that a segment is damaged.
        private func expectBaseBackupAfterUnreadableWAL(
            on replica: TestMember, from primary: TestMember, in cluster: TestCluster
        )
            async throws
        {
            try #require(try await primary.control("backup").succeeded)
            try await replica.stop()
            try await removeWAL(on: primary)
            let segment = try await removeWAL(on: primary)
            try await Shell.check("truncate -s 20 \(primary.folder)/repository/archive/*/*-1/*/\(segment)-*")
            try replica.start()
            try await eventually("a reinitialization is advised", within: .seconds(90)) {
                try await primary.control("why").output.contains("patronictl reinit") ? true : nil
            }
            try await Self.reinitialize(replica, expecting: Self.baseBackup)
            try await expectSameData(on: replica, as: primary)
            try await cluster.waitForStreaming(replica)
            try #require(try await primary.control("backup").succeeded)
        }

        /// A rewound member accepts no connections until it has replayed the WAL that the new primary has removed.
        /// That includes the segment in which the timelines diverge, of which the member has its own version.
        private func expectFetchAfterRewind(of former: TestMember, from next: TestMember, in cluster: TestCluster)
            async throws
        {
            try await cluster.waitForStreaming(next)
            try await next.stop()
            try await former.sql("INSERT INTO changed VALUES (2)")
            try await former.stop()
            try next.start()
            try await eventually("\(next.name) is promoted", within: .seconds(60)) {
                _ = try await next.control("failover batman --force --candidate \(next.name)")
                return try await next.sql("SELECT pg_is_in_recovery()") == "f" ? true : nil
            }
            for _ in 1...2 { try await removeWAL(on: next) }
            try former.start()
            try await expectSameData(on: former, as: next)
        }

        private func expectPrewarming(of replica: TestMember, by primary: TestMember) async throws {
            try await primary.sql("CREATE EXTENSION pg_buffercache; SELECT pg_prewarm('damaged')")
            let cached = "SELECT count(*) FROM pg_buffercache WHERE relfilenode = pg_relation_filenode('damaged')"
            try await eventually("the extension is replicated") { try await replica.sql(cached) == "0" ? true : nil }
            let expected = try await primary.sql(cached)
            try #require(try await primary.control("switchover --force").succeeded)
            #expect(try await replica.sql(cached) == expected)
        }
    }
}
