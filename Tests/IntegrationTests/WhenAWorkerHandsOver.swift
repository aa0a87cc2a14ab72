// A Citus cluster of a coordinator and a worker group, with a stand-in for the extension: clients of the coordinator must not
// notice that a worker's primary changes (HA-157, HA-329, HA-330, HA-331, HA-332, HA-333, HA-335, HA-337, CTL-014, CTL-015).

import Glibc
import Synchronization
import TestSupport
import Testing

/// A client that writes through the coordinator to the worker, and stops at its first error.
private final class PatientClient: Sendable {
    private let coordinator: TestMember
    private let state = Mutex((isOver: false, acknowledged: 0))

    init(_ coordinator: TestMember) { self.coordinator = coordinator }

    var acknowledged: Int { state.withLock { $0.acknowledged } }
    func stop() { state.withLock { $0.isOver = true } }

    func write() async throws {
        while !state.withLock({ $0.isOver }) {
            try await coordinator.shop("SELECT put('row')", patience: 120)
            state.withLock { $0.acknowledged += 1 }
        }
    }

    func writes(_ more: Int) async throws {
        let goal = acknowledged + more
        try await eventually("\(more) more rows", within: .seconds(60)) { acknowledged >= goal ? true : nil }
    }
}

extension TestMember {
    /// Runs SQL in the database that has Citus.
    @discardableResult
    fileprivate func shop(_ text: String, patience: Int = 20) async throws -> String {
        try await Shell.check(
            "\(lab.postgresPrograms)/psql -XAtq -v ON_ERROR_STOP=1 "
                + "\(Shell.quoted(Self.conninfo([postgresPort], extra: "dbname=shop"))) -c \(Shell.quoted(text))",
            seconds: patience)
    }
}

extension IntegrationTests {
    @Suite("When a Citus worker hands over") struct WhenAWorkerHandsOver {
        /// These options stand in for `citus.so`, and for the extension's scripts.
        private static func options(group: Int) async throws -> ClusterOptions {
            let lab = try await Lab.shared.value
            let folder = "\(lab.folder)/citus"
            let script = "\(CitusStandIn.script)\n\(CitusStandIn.extensionRow)\nCREATE TABLE rows (t text);"
            try await Shell.check(
                """
                mkdir -p \(folder) && cp \(lab.postgresPrograms)/../lib/auto_explain.so \(folder)/citus.so
                cat > \(folder)/citus.sql <<'SQL'
                \(script)
                SQL
                cat > \(folder)/setup <<'SH'
                #!/bin/sh -e
                \(lab.postgresPrograms)/psql -XAtq -v ON_ERROR_STOP=1 "$1" -c 'CREATE DATABASE shop'
                \(lab.postgresPrograms)/psql -XAtq -v ON_ERROR_STOP=1 "$1 dbname=shop" -f \(folder)/citus.sql
                SH
                chmod 755 \(folder) \(folder)/*
                """)
            var options = ClusterOptions()
            options.prefix = group == 0 ? "coordinator" : "worker"
            options.sections = ["citus: {group: \(group), database: shop}"]
            options.bootstrap = ["post_bootstrap: \(folder)/setup"]
            options.dynamicPostgres = [
                "use_pg_rewind: true",
                "parameters: {wal_keep_size: 64MB, dynamic_library_path: '\(folder):$libdir'}",
            ]
            return options
        }

        private static func nodes(_ coordinator: TestMember, are wanted: [(Int, TestMember, String)]) async throws {
            let lines = wanted.map { "\($0.0) \($0.1.postgresPort) \($0.2)" }
            try await eventually("pg_dist_node holds \(lines)", within: .seconds(60)) {
                let table = try await coordinator.shop(
                    "SELECT groupid, nodeport, noderole FROM pg_dist_node ORDER BY nodeid")
                return table.replacing("|", with: " ") == lines.joined(separator: "\n") ? true : nil
            }
        }

        @Test func `whoever writes through the coordinator waits a moment, and sees no error`() async throws {
            let ours = try await Lab.shared.value.ours
            let first = try await TestCluster.start(
                .etcd3, members: [ours], options: try await Self.options(group: 0))
            var options = try await Self.options(group: 1)
            options.etcd = first.etcd
            let second = try await TestCluster.start(.etcd3, members: [ours, ours], options: options)
            try await first.run { first in
                try await second.run { second in try await Self.handOver(first.members[0], second) }
            }
            try await Janitor.release(second.folder)
            try await Janitor.release(first.folder)
        }

        private static func handOver(_ coordinator: TestMember, _ workers: TestCluster) async throws {
            let (old, new) = (workers.members[0], workers.members[1])
            try await nodes(
                coordinator, are: [(0, coordinator, "primary"), (1, old, "primary"), (1, new, "secondary")])
            #expect(try await coordinator.sql("SHOW max_prepared_transactions") == "200")
            let list = try await old.control("list")
            for line in ["+ Citus cluster: batman -", "|     0 | coordinator0 ", "|     1 | worker1 "] {
                #expect(list.output.contains(line), "\(list)")
            }
            try await coordinator.shop(
                """
                CREATE EXTENSION dblink;
                CREATE FUNCTION put(text) RETURNS void LANGUAGE plpgsql AS $$ DECLARE node record; BEGIN
                    SELECT * INTO node FROM citus_uses(1);
                    PERFORM dblink_exec(
                        format('host=%s port=%s user=postgres password=secret-s dbname=shop', node.host, node.port),
                        format('INSERT INTO rows VALUES (%L)', $1));
                END $$
                """)
            let client = PatientClient(coordinator)
            async let writing: Void = client.write()
            try await client.writes(5)
            let result = try await old.control("switchover batman --group 1 --candidate \(new.name) --force")
            #expect(result.output.contains("Successfully switched over to \"\(new.name)\""), "\(result)")
            try await workers.waitForLeader(otherThan: old)
            try await client.writes(5)
            client.stop()
            try await writing
            #expect(try await new.shop("SELECT count(*) FROM rows") == "\(client.acknowledged)")
            try await nodes(
                coordinator, are: [(0, coordinator, "primary"), (1, new, "primary"), (1, old, "secondary")])

            // A dead primary sends no notice, so clients see errors, but not for long.
            try await workers.becomeHealthy()
            // Citus implies quorum commit, and a replica streams before it is listed in /sync. Until then it might lack
            // acknowledged commits, so it is not promoted.
            try await eventually("\(old.name) is a quorum standby") {
                try await workers.view().contains { $0.name == old.name && $0.role == "quorum_standby" } ? true : nil
            }
            try await new.killNode()
            try await workers.waitForLeader(otherThan: new)
            try await nodes(coordinator, are: [(0, coordinator, "primary"), (1, old, "primary")])
            try await coordinator.shop("SELECT put('after the failover')", patience: 60)
            try new.start()
            try await nodes(
                coordinator, are: [(0, coordinator, "primary"), (1, old, "primary"), (1, new, "secondary")])
        }
    }
}
