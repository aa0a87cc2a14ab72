// Planned operations while the WAL archive is unavailable.

import TestSupport
import Testing

extension IntegrationTests {
    @Suite("An archive outage") struct ArchiveOutage {
        /// The command hangs or fails while the file `outage` exists. It refuses a file that is already archived.
        private func options(duringOutage action: String) -> ClusterOptions {
            var options = ClusterOptions()
            let command =
                "while test -e ../outage; do \(action); done; mkdir -p ../archive; test ! -e ../archive/%f && cp %p ../archive"
            options.dynamicPostgres = [
                "parameters: {archive_mode: 'on', wal_keep_size: 16MB, archive_command: '\(command)'}"
            ]
            return options
        }

        private func beginOutage(on member: TestMember) async throws -> [String] {
            try await Shell.check("touch \(member.dataDirectory)/../outage")
            var segments: [String] = []
            for _ in 0..<4 {
                segments.append(try await member.sql("SELECT pg_walfile_name(pg_create_restore_point('a'))"))
                try await member.sql("SELECT pg_switch_wal()")
            }
            return segments
        }

        /// Returns when the former primary streams, with `segments` still unarchived.
        private func switchOverDuringOutage(in cluster: TestCluster) async throws -> (
            old: TestMember, new: TestMember, segments: [String]
        ) {
            let old = try await cluster.waitForLeader()
            try await cluster.becomeHealthy()
            let segments = try await beginOutage(on: old)
            let new = try #require(try await cluster.replicas().first)
            try #require(try await old.control("switchover --force --candidate \(new.name)").succeeded)
            try await cluster.waitForStreaming(old)
            return (old, new, segments)
        }

        private func endOutage(on member: TestMember, expecting segments: [String]) async throws {
            try await Shell.check("rm \(member.dataDirectory)/../outage")
            try await eventually("the backlog is archived", within: .seconds(90)) {
                try await Shell.run("cd \(member.dataDirectory)/../archive && ls \(segments.joined(separator: " "))")
                    .succeeded
            }
            try await eventually("the WAL is no longer kept") { try await member.sql("SHOW wal_keep_size") == "16MB" }
        }

        @Test(arguments: ["exit 1", "sleep 1"])
        func `a former primary archives its backlog`(action: String) async throws {
            let ours = try await Lab.shared.value.ours
            try await TestCluster.with(.etcd3, members: [ours, ours], options: options(duringOutage: action)) {
                cluster in
                let (old, new, segments) = try await switchOverDuringOutage(in: cluster)

                // Neither a restart of the agent nor a restartpoint removes the WAL.
                try await old.stop()
                try old.start()
                try await cluster.waitForStreaming(old)
                for _ in 0..<3 { try await new.sql("SELECT pg_create_restore_point('b'), pg_switch_wal()") }
                try await new.sql("CHECKPOINT")
                let checkpoint = "SELECT checkpoint_lsn FROM pg_control_checkpoint()"
                try await eventually("a restartpoint") {
                    try await old.sql("CHECKPOINT")
                    return try await old.sql(checkpoint) == new.sql(checkpoint)
                }
                try await eventually("the backlog is reported", within: .seconds(90)) {
                    try await new.control("why").output.contains("has not caught up")
                }
                try await endOutage(on: old, expecting: segments)
            }
        }

        @Test(arguments: [
            "head -c 9 %p > ../archive/%f; sleep 25; cp %p ../archive", "(sleep 25; cat) < %p > ../archive/%f",
        ])
        func `a stalled copy is not interrupted`(copy: String) async throws {
            let options = options(duringOutage: "mkdir -p ../archive; rm ../outage; \(copy); exit")
            try await TestCluster.with(.etcd3, members: [try await Lab.shared.value.ours], options: options) {
                cluster in
                let member = try await cluster.waitForLeader()
                let segments = try await beginOutage(on: member)
                try #require(try await member.control("restart \(cluster.scope) --force").succeeded)
                try await eventually("the archive is complete") {
                    let complete = try await Shell.check("find \(member.dataDirectory)/../archive -size 16M")
                    return segments.allSatisfy(complete.contains)
                }
            }
        }

        @Test func `an agent that exits completes the current file of its backlog`() async throws {
            let ours = try await Lab.shared.value.ours
            let copy =
                "mkdir -p ../archive; head -c 9 %p > ../archive/%f; rm ../outage ../slow; sleep 15; cp %p ../archive"
            let options = options(duringOutage: "test -e ../slow || exit 1; \(copy); exit")
            try await TestCluster.with(.etcd3, members: [ours, ours], options: options) { cluster in
                let (old, _, segments) = try await switchOverDuringOutage(in: cluster)
                let archive = "\(old.dataDirectory)/../archive"
                try await Shell.check("touch \(old.dataDirectory)/../slow")
                try await eventually("a copy has begun") { try await !Shell.check("find \(archive) -size 9c").isEmpty }

                try await old.stop()
                #expect(try await Shell.check("find \(archive) -size 9c").isEmpty)
                try old.start()
                try await eventually("the archive is complete") {
                    let complete = try await Shell.check("find \(archive) -size 16M")
                    return segments.allSatisfy(complete.contains)
                }
            }
        }

        @Test func `a restart does not wait for the backlog`() async throws {
            let ours = try await Lab.shared.value.ours
            // Each file takes longer than the shutdown allows for the whole backlog.
            let options = options(duringOutage: "sleep 5; break")
            try await TestCluster.with(.etcd3, members: [ours], options: options) { cluster in
                let member = try await cluster.waitForLeader()
                let segments = try await beginOutage(on: member)
                try #require(try await member.control("restart \(cluster.scope) --force").succeeded)
                let last = try #require(segments.last)
                #expect(try await !Shell.run("test -e \(member.dataDirectory)/../archive/\(last)").succeeded)
                try await endOutage(on: member, expecting: segments)
            }
        }
    }
}
