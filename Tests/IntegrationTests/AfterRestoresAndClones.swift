// Real clusters whose DCS is restored from a backup, and whose leader's host is cloned.

import Glibc
import TestSupport
import Testing

@testable import PatroniClusterModel
@testable import PatroniSupport

extension IntegrationTests {
    @Suite("After restores and clones", .serialized) struct AfterRestoresAndClones {
        private static var options: ClusterOptions {
            var options = ClusterOptions()
            options.dynamic.append("synchronous_mode: true")
            return options
        }

        @Test func `the primary survives a restore of etcd and a clone of its host`() async throws {
            try await Self.restoreAndClone(on: .etcd3)
        }

        @Test(
            .edge, arguments: [StoreKind.consul, .embedded].filter { $0 != .consul || StoreKind.shared.contains($0) })
        func `the same holds for other stores`(store: StoreKind) async throws {
            try await Self.restoreAndClone(on: store)
        }

        @Test(.edge, arguments: StoreKind.shared.filter { $0 == .etcd || $0 == .zookeeper })
        func `a clone also exits on stores whose sessions work differently`(store: StoreKind) async throws {
            let lab = try await Lab.shared.value
            try await TestCluster.with(store, members: [lab.ours, lab.ours]) { cluster in
                let leader = try await cluster.waitForLeader()
                try await Self.expectCloneToExit(of: leader, in: cluster)
                #expect(try await cluster.waitForLeader().name == leader.name)
                #expect(try await leader.timeline() == 1)
            }
        }

        @Test func `a restore of etcd revives no aborted restore and reverts no major upgrade`() async throws {
            let lab = try await Lab.shared.value
            try await TestCluster.with(.etcd3, members: [lab.ours]) { cluster in
                let leader = try await cluster.waitForLeader()
                let postmaster = await leader.postmasterPID()
                let current = try #require(SystemIdentifier(try await cluster.key("initialize")))
                let previous = try #require(SystemIdentifier("7000000000000000001"))
                var restore = ClusterRestore(
                    RestoreRequest(to: .latest), of: current, at: WallTime(microseconds: 0), after: nil)
                let upgrade = MajorUpgrade(UpgradeRequest(version: 15, binDirectory: nil))
                    .activatingDatabase(current, insteadOf: previous).advanced(to: .done)

                // The agent must see only the keys from after the backup.
                try await leader.killAgent()
                try await Self.write(["initialize": previous.text, "restore": restore.storedText], in: cluster)
                try await Self.backUp(cluster)
                restore.step = .cancelled
                let keys = ["initialize": current.text, "restore": restore.storedText, "upgrade": upgrade.storedText]
                try await Self.write(keys, in: cluster)
                try leader.start()
                try await eventually("the agent has saved the plans") {
                    let saved = try await Shell.check("cat \(leader.dataDirectory)/patroni.dcs")
                    return saved.contains("cancelled") && saved.contains("upgrade_version") ? true : nil
                }
                _ = try await cluster.waitForLeader()

                let etcd = try await Self.restore(cluster)
                for (name, value) in keys {
                    try await eventually("the leader has rewritten /\(name)") {
                        try await cluster.key(name) == value ? true : nil
                    }
                }
                #expect(try await cluster.waitForLeader().name == leader.name)
                #expect(await leader.postmasterPID() == postmaster)
                try await etcd?.end(SIGKILL)
            }
        }

        private static func write(_ keys: [String: String], in cluster: TestCluster) async throws {
            let etcd = try #require(cluster.etcd)
            for (name, value) in keys { try await etcd.put("/service/\(cluster.scope)/\(name)", value) }
        }

        private static func restoreAndClone(on store: StoreKind) async throws {
            let lab = try await Lab.shared.value
            try await TestCluster.with(store, members: [lab.ours, lab.ours], options: options) { cluster in
                let old = try await cluster.waitForLeader()
                let new = try #require(try await cluster.replicas().first)
                try await waitForSynchronousStandby(new)
                try await backUp(cluster)
                let result = try await old.control("switchover \(cluster.scope) --candidate \(new.name) --force")
                try #require(result.succeeded, "\(result)")
                try await waitForSynchronousStandby(old)
                let postmaster = await new.postmasterPID()

                let etcd = try await restore(cluster)
                try await eventually("the leader has rewritten /sync") {
                    let page = try await new.rest("GET", "/cluster").json["members"]?.array ?? []
                    let roles = page.compactMap { member in member["role"]?.string.map { (member["name"]?.string, $0) }
                    }
                    let isRepaired =
                        roles.contains { $0 == (new.name, "leader") }
                        && roles.contains { $0 == (old.name, "sync_standby") }
                    let hasNoticed = try await Shell.run("grep -q 'reclaiming the leader lock' \(new.logFile)")
                        .succeeded
                    return isRepaired && hasNoticed ? true : nil
                }
                try await expectCloneToExit(of: new, in: cluster)
                #expect(await new.postmasterPID() == postmaster)
                #expect(try await new.timeline() == 2)
                #expect(try await new.sql("CREATE TABLE t AS SELECT 1; SELECT count(*) FROM t").hasSuffix("1"))
                try await etcd?.end(SIGKILL)
            }
        }

        private static func waitForSynchronousStandby(_ member: TestMember) async throws {
            try await eventually("\(member.name) is synchronous") {
                try await member.status(of: "/sync") == 200 ? true : nil
            }
        }

        private static func copyDatabase(_ source: String, to target: String) -> String {
            "python3 -c 'import sqlite3, sys; sqlite3.connect(sys.argv[1]).backup(sqlite3.connect(sys.argv[2]))' \(source) \(target)"
        }

        private static func backUp(_ cluster: TestCluster) async throws {
            let backup = "\(cluster.folder)/backup"
            let command =
                switch cluster.store {
                case .consul: "consul snapshot save -http-addr=127.0.0.1:\(cluster.consul?.port ?? 0) \(backup)"
                case .embedded: copyDatabase("\(cluster.folder)/store.db", to: backup)
                default:
                    "ETCDCTL_API=3 etcdctl --endpoints=127.0.0.1:\(cluster.etcd?.port ?? 0) snapshot save \(backup)"
                }
            try await Shell.check(command)
        }

        /// Returns the new etcd server, if the store is etcd.
        private static func restore(_ cluster: TestCluster) async throws -> Daemon? {
            let backup = "\(cluster.folder)/backup"
            guard let etcd = cluster.etcd else {
                try await Shell.check(
                    cluster.consul.map { "consul snapshot restore -http-addr=127.0.0.1:\($0.port) \(backup)" }
                        ?? copyDatabase(backup, to: "\(cluster.folder)/store.db"))
                return nil
            }
            let (data, peer) = ("\(cluster.folder)/restored", "http://127.0.0.1:\(TestPorts.next())")
            try await Shell.check(
                "ETCDCTL_API=3 etcdctl snapshot restore \(backup) --name lab --data-dir \(data) --initial-cluster lab=\(peer) "
                    + "--initial-advertise-peer-urls \(peer) && chown -R --reference=\(cluster.folder)/etcd \(data)")
            let (program, url) = (try await Shell.check("command -v etcd"), "http://127.0.0.1:\(etcd.port)")
            try await etcd.daemon.end(SIGKILL)
            return try Daemon(
                "etcd",
                command: cluster.lab.asUser + [
                    program, "--name=lab", "--data-dir=\(data)", "--listen-client-urls=\(url)",
                    "--advertise-client-urls=\(url)", "--listen-peer-urls=\(peer)",
                ], logFile: "\(cluster.folder)/restored.log")
        }

        /// The clone cannot reach the original's REST API, because the original's agent is frozen while the clone starts.
        private static func expectCloneToExit(of original: TestMember, in cluster: TestCluster) async throws {
            let folder = "\(cluster.folder)/clone"
            try await original.sql("CHECKPOINT")
            try await Shell.check(
                "cp -a \(original.folder) \(folder); rm \(folder)/data/postmaster.pid \(folder)/agent.log && sed -i "
                    + "-e 's|\(original.restPort)|\(TestPorts.next())|g' -e 's|\(original.postgresPort)|\(TestPorts.next())|g' "
                    + "-e 's|\(original.folder)|\(folder)|g' \(folder)/patroni.yml")
            original.agent?.send(SIGSTOP)
            let command =
                "\(cluster.lab.asUser.joined(separator: " ")) \(original.implementation.agent) \(folder)/patroni.yml"
            async let exit = Shell.run("\(command) > \(folder)/agent.log 2>&1", seconds: 90)
            try await eventually("the clone waits for the lock") {
                try await Shell.run("grep -q 'waiting until the previous agent' \(folder)/agent.log").succeeded
                    ? true : nil
            }
            original.agent?.send(SIGCONT)
            #expect(try await exit.status == 1)
            let log = try await Shell.check("cat \(folder)/agent.log")
            #expect(log.contains("is using the member name") && !log.contains("starting primary"))
            #expect(try await !Shell.run("test -e \(folder)/data/postmaster.pid").succeeded)
            // While a check of this member times out, `why` reports that instead.
            try await eventually("why reports the clone") {
                let output = try await original.control("why").output
                if output.contains("is using the member name") { return true }
                throw Missing(what: output)
            }
        }
    }
}
