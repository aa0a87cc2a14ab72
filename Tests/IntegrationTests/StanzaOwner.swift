// Only the owner of a stanza writes to it.

import KubernetesTestServer
import PatroniSupport
import TestSupport
import Testing

extension IntegrationTests {
    @Suite("The owner of a stanza") struct StanzaOwner {
        private func withBackups(
            environment: [String: String] = [:], _ body: (TestCluster, TestMember) async throws -> Void
        ) async throws {
            var options = ClusterOptions()
            options.environment.merge(environment) { $1 }
            options.dynamicPostgres = ["parameters: {archive_mode: 'on'}"]
            try await TestCluster.with(.etcd3, members: [try await Lab.shared.value.ours], options: options) {
                cluster in
                let member = try await cluster.waitForLeader()
                let setup = try await member.control("backup setup --force --repo \(member.folder)/repository")
                try #require(setup.succeeded, "\(setup)")
                try await body(cluster, member)
            }
        }

        private func note(of member: TestMember) -> String { "\(member.folder)/repository/archive/*/*-1/patroni-owner" }

        private func completeSegment(on member: TestMember) async throws -> String {
            let segment = try await member.sql("SELECT pg_walfile_name(pg_create_restore_point('a'))")
            try await member.sql("SELECT pg_switch_wal()")
            return segment
        }

        private func isArchived(_ segment: String, by member: TestMember) async throws -> Bool {
            try await Shell.run("ls \(member.folder)/repository/archive/*/*/*/\(segment)-*").succeeded
        }

        private func waitForArchiver(on member: TestMember, toReport column: String, _ segment: String) async throws {
            try await eventually("\(column) is \(segment)", within: .seconds(60)) {
                try await member.sql("SELECT \(column) FROM pg_stat_archiver") == segment
            }
        }

        @Test func `each segment is checked, even without an agent`() async throws {
            try await withBackups { _, member in
                try await member.killAgent()
                let own = try await completeSegment(on: member)
                try await eventually("\(own) is archived") { try await isArchived(own, by: member) }

                try await Shell.check("sed -i s/cluster-/other-/ \(note(of: member))")
                let refused = try await completeSegment(on: member)
                try await waitForArchiver(on: member, toReport: "last_failed_wal", refused)
                #expect(try await !isArchived(refused, by: member))

                try member.start()
                try await eventually("the other owner is reported", within: .seconds(60)) {
                    try await member.control("why").output.contains("belongs to another cluster")
                }
                #expect(try await !member.control("backup").succeeded)
                let takeover = try await member.control("backup setup --force --take-over")
                #expect(takeover.output.contains("Taking a full backup"), "\(takeover)")
                #expect(try await isArchived(refused, by: member))
            }
        }

        @Test func `the previous owner reports the takeover when its archiving fails`() async throws {
            try await withBackups { _, member in
                try await Shell.check("sed -i s/cluster-/other-/ \(note(of: member))")
                _ = try await completeSegment(on: member)
                try await eventually("the other owner is reported", within: .seconds(90)) {
                    try await member.control("why").output.contains("belongs to another cluster")
                }
            }
        }

        @Test func `a range ends with its last commit if archiving was delayed`() async throws {
            try await withBackups { _, member in
                try await Shell.check("chmod 0 \(note(of: member))")
                try await member.sql("SELECT pg_sleep(2), txid_current()")
                let afterCommit = try await member.sql("SELECT clock_timestamp()")
                let segment = try await completeSegment(on: member)
                try await member.sql("SELECT pg_sleep(4)")
                try await Shell.check("chmod 640 \(note(of: member))")
                try await member.sql("SELECT pg_reload_conf()")
                try await waitForArchiver(on: member, toReport: "last_archived_wal", segment)
                let range = try JSON.parse(try await member.control("backup list -f json").output)["recoverable"]?
                    .array?.last
                let (start, end) = (try #require(range?["from"]?.string), try #require(range?["to"]?.string))
                let isExact = "SELECT '\(start)'::timestamptz < '\(end)' AND '\(end)'::timestamptz <= '\(afterCommit)'"
                #expect(try await member.sql(isExact) == "t", "\(start) to \(end), \(afterCommit)")
            }
        }

        @Test func `archive-push-queue-max still applies if the owner is unknown`() async throws {
            try await withBackups(environment: ["PGBACKREST_ARCHIVE_PUSH_QUEUE_MAX": "64MB"]) { _, member in
                try await member.killAgent()
                try await Shell.check("chmod 0 \(note(of: member))")
                let first = try await completeSegment(on: member)
                try await waitForArchiver(on: member, toReport: "last_failed_wal", first)
                for _ in 0..<5 { _ = try await completeSegment(on: member) }
                try await eventually("\(first) is dropped", within: .seconds(90)) {
                    try await member.sql("SELECT last_archived_wal >= '\(first)' FROM pg_stat_archiver") == "t"
                }
                #expect(try await !isArchived(first, by: member))
            }
        }

        @Test func `a stanza of an earlier release gets its owner`() async throws {
            try await withBackups { cluster, member in
                let port = try #require(cluster.etcd).port
                try await Shell.check(
                    """
                    rm \(note(of: member)); export ETCDCTL_API=3 ETCDCTL_ENDPOINTS=127.0.0.1:\(port)
                    key=/service/\(cluster.scope)/config
                    etcdctl put $key "$(etcdctl get --print-value-only $key | sed s/backup_owner/unused/)"
                    """)
                try await eventually("the stanza has an owner", within: .seconds(60)) {
                    try await Shell.run("test -s \(note(of: member))").succeeded
                }
                #expect(try await cluster.key("config").contains("backup_owner"))
                let segment = try await completeSegment(on: member)
                try await eventually("\(segment) is archived") { try await isArchived(segment, by: member) }
            }
        }

        @Test func `on Kubernetes, only a running agent keeps the stanza when its object is re-created`() async throws {
            var options = InKubernetes.Lock.configmaps.options
            options.dynamicPostgres = ["parameters: {archive_mode: 'on'}"]
            try await TestCluster.withKubernetes(options, members: [try await Lab.shared.value.ours]) { cluster, api in
                let member = try await cluster.waitForLeader()
                try #require(
                    try await member.control("backup setup --force --repo \(member.folder)/repository").succeeded)
                let original = try await Shell.check("cat \(note(of: member))")
                try await api.remove("configmaps", "\(cluster.scope)-config")
                try await eventually("the stanza has a new ID", within: .seconds(90)) {
                    try await Shell.check("cat \(note(of: member))") != original
                }
                let own = try await completeSegment(on: member)
                try await eventually("\(own) is archived") { try await isArchived(own, by: member) }

                // A restored namespace has the volume and the configuration, but another object.
                try await member.stop()
                try await api.remove("configmaps", "\(cluster.scope)-config")
                try member.start()
                let refused = try await eventually("the server accepts writes", within: .seconds(60)) {
                    try await completeSegment(on: member)
                }
                try await eventually("the other owner is reported", within: .seconds(60)) {
                    try await member.control("why").output.contains("belongs to another cluster")
                }
                #expect(try await !Shell.run("ls \(member.folder)/repository/archive/*/*/*.history").succeeded)
                #expect(try await member.control("backup setup --force --take-over").succeeded)
                #expect(try await isArchived(refused, by: member))
            }
        }

        @Test(arguments: [
            "printf '1\\t0/1000100\\tother\\n' > 00000002.history",
            "for file in 00000002*/*-*; do mv $file ${file%-*}-\(String(repeating: "0", count: 40)).zst; done",
        ])
        func `a takeover is refused if the archive has another timeline with the same ID`(change: String) async throws {
            try await withBackups { _, member in
                try await member.stop()
                try member.start()
                try await eventually("the next timeline", within: .seconds(60)) { try await member.timeline() == 2 }
                let segment = try await eventually("the server accepts writes") {
                    try await completeSegment(on: member)
                }
                try await waitForArchiver(on: member, toReport: "last_archived_wal", segment)
                try await Shell.check(
                    "cd $(dirname \(note(of: member))) && sed -i s/cluster-/other-/ patroni-owner && \(change)")
                let takeover = try await member.control("backup setup --force --take-over")
                #expect(takeover.errors.contains("holds WAL of another copy"), "\(takeover)")
            }
        }
    }
}
