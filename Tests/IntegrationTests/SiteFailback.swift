// A demoted site is rewound, and hands over its WAL archive.

import TestSupport
import Testing

extension IntegrationTests {
    @Suite("A site failback") struct SiteFailback {
        private static let parameters = [
            "use_pg_rewind: true", "parameters: {archive_mode: 'on', wal_keep_size: 16MB}",
        ]

        /// Runs `body` with a primary cluster that has backups, and its standby cluster.
        private func withTwoSites(
            standbyCount: Int = 1, rewinds: Bool = true, _ body: (TestMember, TestCluster) async throws -> Void
        )
            async throws
        {
            let ours = try await Lab.shared.value.ours
            var options = ClusterOptions()
            options.dynamicPostgres = Self.parameters
            try await TestCluster.with(.etcd3, members: [ours], options: options) { first in
                let source = try await first.waitForLeader()
                try #require(
                    try await source.control("backup setup --force --repo \(source.folder)/repository").succeeded)
                var options = ClusterOptions()
                (options.scope, options.prefix, options.etcd) = ("robin", "robin", first.etcd)
                options.dynamic.append("standby_cluster: {host: 127.0.0.1, port: \(source.postgresPort)}")
                options.dynamicPostgres = [
                    "use_pg_rewind: \(rewinds)", "parameters: {archive_mode: 'on', wal_keep_size: 48MB}",
                ]
                let members = Array(repeating: ours, count: standbyCount)
                let second = try await TestCluster.prepare(.etcd3, members: members, options: options)
                try await second.run { second in
                    for member in second.members {
                        try member.start()
                        try await waitForStreaming(member)
                    }
                    try await body(source, second)
                }
                try await Janitor.release(second.folder)
            }
        }

        private func waitForStreaming(_ member: TestMember) async throws {
            try await eventually("\(member.name) is streaming", within: .seconds(90)) {
                try await member.sql("SELECT status FROM pg_stat_wal_receiver") == "streaming"
            }
        }

        private func writeSegments(on member: TestMember) async throws -> [String] {
            var segments: [String] = []
            for _ in 0..<8 {
                segments.append(try await member.sql("SELECT pg_walfile_name(pg_create_restore_point('a'))"))
                try await member.sql("SELECT pg_switch_wal()")
            }
            return segments
        }

        private func demote(_ member: TestMember, following source: TestMember) async throws {
            let result = try await member.control(
                "demote-cluster --force --host 127.0.0.1 --port \(source.postgresPort)")
            try #require(result.succeeded, "\(result)")
        }

        private func expectRewind(of member: TestMember, from source: TestMember) async throws {
            try await source.sql("CREATE TABLE IF NOT EXISTS survivor ()")
            try await eventually("\(member.name) follows \(source.name)", within: .seconds(90)) {
                try await member.sql("SELECT to_regclass('survivor'), to_regclass('discarded')") == "survivor|"
            }
        }

        @Test func `the rewind fetches recycled WAL from the repository`() async throws {
            try await withTwoSites { old, second in
                let new = second.members[0]
                try #require(try await new.control("promote-cluster --force").succeeded)
                try await old.sql("CREATE TABLE discarded ()")
                let first = try #require(try await writeSegments(on: old).first)
                try await eventually("\(first) is recycled", within: .seconds(60)) {
                    try await old.sql("CHECKPOINT")
                    return try await !Shell.run("test -e \(old.dataDirectory)/pg_wal/\(first)").succeeded
                }
                try await demote(old, following: new)
                try await expectRewind(of: old, from: new)
            }
        }

        @Test func `the shutdown of a diverged replica keeps its WAL`() async throws {
            try await withTwoSites(standbyCount: 2) { source, second in
                let (leader, replica) = (second.members[0], second.members[1])
                try #require(try await leader.control("promote-cluster --force").succeeded)
                try await leader.sql("CREATE TABLE discarded ()")
                // Only the replica would remove its WAL.
                try await leader.sql("ALTER SYSTEM SET wal_keep_size = '1GB'")
                try await leader.sql("SELECT pg_reload_conf()")
                _ = try await writeSegments(on: leader)
                try await demote(leader, following: source)
                for member in [leader, replica] { try await expectRewind(of: member, from: source) }
            }
        }

        @Test func `no member of a diverged site passes the read-only check`() async throws {
            try await withTwoSites(standbyCount: 2, rewinds: false) { source, second in
                let leader = second.members[0]
                try #require(try await leader.control("promote-cluster --force").succeeded)
                try await leader.sql("CREATE TABLE discarded ()")
                _ = try await leader.control("demote-cluster --force --host 127.0.0.1 --port \(source.postgresPort)")
                try await eventually("both members run, and are excluded", within: .seconds(60)) {
                    for member in second.members {
                        guard try await member.status(of: "/health") == 200,
                            try await member.status(of: "/read-only") == 503
                        else { return false }
                    }
                    return true
                }
            }
        }

        @Test func `a standby cluster without a usable member can be reinitialized`() async throws {
            try await withTwoSites { source, second in
                let member = second.members[0]
                try #require(try await member.control("promote-cluster --force").succeeded)
                try await member.sql("CREATE TABLE discarded ()")
                try await member.sql("ALTER SYSTEM SET wal_keep_size = '1GB'")
                try await member.sql("SELECT pg_reload_conf()")
                _ = try await writeSegments(on: member)
                try await UpgradeScenario.shell(on: source, "echo text > data/unreadable; chmod 0 data/unreadable")
                let demotion = "demote-cluster --force --host 127.0.0.1 --port \(source.postgresPort)"
                _ = try? await member.control(demotion, seconds: 5)
                try await eventually("the rewind has failed", within: .seconds(90)) {
                    let (why, list) = (try await member.control("why"), try await member.control("list"))
                    return why.output.contains("reinit") && !list.output.contains("Leader")
                }
                try await Shell.check("rm \(source.dataDirectory)/unreadable")
                let reinit = try await member.control("reinit robin \(member.name) --force")
                #expect(reinit.output.contains("Success"), "\(reinit)")
                try await expectRewind(of: member, from: source)
                try await eventually("a standby leader") { try await member.status(of: "/standby-leader") == 200 }
            }
        }

        @Test func `a cluster that is promoted during the rewind after a drill gets a primary`() async throws {
            try await withTwoSites { source, second in
                let member = second.members[0]
                let (folder, rewind) = (member.folder, "\(member.lab.postgresPrograms)/pg_rewind")
                try await UpgradeScenario.shell(
                    on: member,
                    """
                    printf '%s\\n' '#!/bin/sh' 'case $* in *--source-server*) touch \(folder)/paused;; esac' \\
                        'while test -e \(folder)/paused; do sleep 0.2; done' 'exec \(rewind) "$@"' > rewind
                    chmod +x rewind
                    """)
                // The name is relative to the binary directory.
                let name = String(repeating: "../", count: 12) + "\(folder)/rewind"
                try await UpgradeScenario.configure(member, "bin_name", "{pg_rewind: \(name)}")
                try #require(try await member.rest("POST", "/reload").status == 202)
                try #require(try await member.control("promote-cluster --force").succeeded)
                try await member.sql("CREATE TABLE discarded ()")
                let demotion = "demote-cluster --force --host 127.0.0.1 --port \(source.postgresPort)"
                _ = try? await member.control(demotion, seconds: 5)
                try await eventually("the rewind has begun", within: .seconds(60)) {
                    try await Shell.run("test -e \(folder)/paused").succeeded
                }
                try #require(try await member.control("edit-config --force -s standby_cluster=null").succeeded)
                try await Shell.check("sleep 3; rm \(folder)/paused")
                try await eventually("the server accepts writes", within: .seconds(60)) {
                    try await member.sql("CREATE TABLE discarded ()")
                }
            }
        }

        @Test func `a takeover keeps the timeline of a site that has failed over too`() async throws {
            try await withTwoSites { old, second in
                let (new, repository) = (second.members[0], "\(old.folder)/repository")
                try await old.sql("CREATE TABLE shared ()")
                try await eventually("the table is replicated") { try await new.sql("TABLE shared") }
                try #require(try await new.control("promote-cluster --force").succeeded)
                try await old.stop()
                try old.start()
                try await eventually("the other timeline is archived", within: .seconds(90)) {
                    try await Shell.run("ls \(repository)/archive/*/*/00000002.history").succeeded
                }
                // A replica of the old site leaves this file if it is promoted in the same segment.
                try await UpgradeScenario.shell(
                    on: old,
                    """
                    name=$(basename \(new.dataDirectory)/pg_wal/*.partial) && test -e \(new.dataDirectory)/pg_wal/$name &&
                    touch $(echo repository/archive/*/*/0000000100000000)/$name-\(String(repeating: "0", count: 40)).zst
                    """)
                let setup = "backup setup --force --take-over --repo \(repository) --stanza batman --keep-days 14"
                let takeover = try await new.control(setup, seconds: 180)
                #expect(takeover.succeeded, "\(takeover)")
                try await Shell.check("cd \(repository)/archive/*/*-1 && test -e 00000003.history")
                try await Shell.check(
                    "cmp \(repository)/archive/*/*/00000002.history \(old.dataDirectory)/pg_wal/00000002.history")
            }
        }

        @Test func `a takeover waits for the backlog of the previous owner`() async throws {
            try await withTwoSites { old, second in
                let (new, repository) = (second.members[0], "\(old.folder)/repository")
                try await Shell.check("chmod 0 \(repository)")
                let segments = try await writeSegments(on: old)
                try await demote(old, following: new)
                try #require(try await new.control("promote-cluster --no-data-loss").succeeded)
                try await eventually("the new site has recycled the backlog", within: .seconds(60)) {
                    try await new.sql("CHECKPOINT")
                    return try await !Shell.run("test -e \(new.dataDirectory)/pg_wal/\(segments[0])").succeeded
                }
                try await Shell.check("chmod 750 \(repository)")
                let setup = "backup setup --force --take-over --repo \(repository) --stanza batman --keep-days 14"
                let takeover = try await new.control(setup, seconds: 180)
                #expect(takeover.succeeded && !takeover.output.contains("Gap"), "\(takeover)")
                try await Shell.check("ls \(repository)/archive/*/*/*/\(segments[0])-*")
            }
        }
    }
}
