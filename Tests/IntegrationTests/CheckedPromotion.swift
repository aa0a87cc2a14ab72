// `promote-cluster` compares the standby cluster with its source.

import PatroniSupport
import TestSupport
import Testing

extension IntegrationTests {
    @Suite("Checked promotion") struct CheckedPromotion {
        /// Runs `body` with a primary and a standby leader. The latter also lists a host that is down, and uses a slot that
        /// the demotion drops.
        private func withSites(_ body: (_ primary: TestMember, _ standby: TestMember) async throws -> Void) async throws
        {
            let ours = try await Lab.shared.value.ours
            var options = ClusterOptions()
            options.dynamic.append("slots: {site: {type: physical, cluster_type: primary}}")
            try await TestCluster.with(.etcd3, members: [ours], options: options) { first in
                let primary = try await first.waitForLeader()
                try await primary.sql("CREATE TABLE t AS SELECT 1 AS n")
                var options = options
                (options.scope, options.prefix) = ("robin", "robin")
                options.dynamic.append(
                    "standby_cluster: {host: '127.0.0.1,127.0.0.1', primary_slot_name: site, "
                        + "port: '\(TestPorts.next()),\(primary.postgresPort)'}")
                let second = try await TestCluster.prepare(.etcd3, members: [ours], options: options)
                try await second.run { second in
                    try await start(second.members[0])
                    try await body(primary, second.members[0])
                }
                try await Janitor.release(second.folder)
            }
        }

        private func start(_ standby: TestMember) async throws {
            try standby.start()
            try await eventually("a standby leader") { try await standby.status(of: "/standby-leader") == 200 }
            try await eventually("it follows the source") { try await standby.status(of: "/source") == 200 }
        }

        private func expectRefusal(by standby: TestMember, _ state: String) async throws {
            #expect(try await standby.poll("/source").json["state"]?.string == state)
            let result = try await standby.control("promote-cluster --force --no-data-loss")
            #expect(!result.succeeded && "\(result)".contains("was not promoted"), "\(result)")
        }

        @Test func `a promotion without loss requires a demoted source, and waits for its WAL`() async throws {
            try await withSites { primary, standby in
                try await expectRefusal(by: standby, "writable")
                try await primary.stop()
                try await expectRefusal(by: standby, "unreachable")

                // The standby leader's WAL now ends with a shutdown checkpoint that is not the last.
                try await standby.stop()
                try primary.start()
                try await eventually("a commit") { try await primary.sql("UPDATE t SET n = 2") }
                try await eventually("the demotion") {
                    try await primary.control("demote-cluster --force --host 127.0.0.1 --port \(standby.postgresPort)")
                        .succeeded
                }
                try await eventually("the slot is dropped") {
                    try await primary.sql("SELECT count(*) FROM pg_replication_slots") == "0"
                }
                try await start(standby)

                let result = try await standby.control("promote-cluster --no-data-loss")
                #expect(result.succeeded && result.output.contains("No commit was lost."), "\(result)")
                #expect(try await standby.sql("TABLE t") == "2")
                #expect(try await !standby.control("show-config").output.contains("promotion_target"))
                try await standby.sql("UPDATE t SET n = 3")
                try await eventually("the former primary replicates") { try await primary.sql("TABLE t") == "3" }
            }
        }

        @Test func `if the leader fails after the check, a lagging replica is not promoted`() async throws {
            let ours = try await Lab.shared.value.ours
            try await TestCluster.with(.etcd3, members: [ours]) { first in
                let primary = try await first.waitForLeader()
                var options = ClusterOptions()
                (options.scope, options.prefix) = ("robin", "robin")
                options.dynamic.append("standby_cluster: {host: 127.0.0.1, port: \(primary.postgresPort)}")
                // Only the first promotion is delayed.
                let marker = primary.folder + "/promoting"
                options.postgres = ["pre_promote: /bin/sh -c 'mkdir \(marker) && sleep 10; true'"]
                let second = try await TestCluster.prepare(.etcd3, members: [ours, ours], options: options)
                try await second.run { second in
                    let (leader, replica) = (second.members[0], second.members[1])
                    try await start(leader)
                    try replica.start()
                    try await eventually("a replica") { try await replica.status(of: "/replica") == 200 }
                    try await replica.stop()
                    try await primary.sql("CREATE TABLE t AS SELECT 1 AS n")
                    let demotion = "demote-cluster --force --host 127.0.0.1 --port \(leader.postgresPort)"
                    try #require(try await primary.control(demotion).succeeded)

                    let promotion = Task { try await leader.control("promote-cluster --no-data-loss").succeeded }
                    try await eventually("the promotion begins") {
                        try await Shell.run("test -e \(marker)").succeeded
                    }
                    try await leader.killNode()
                    try replica.start()
                    #expect(try await !promotion.value)
                    try await eventually("the refusal") { await replica.logged("lacks WAL of the demoted source") }

                    let source = "-s standby_cluster.host=127.0.0.1 -s standby_cluster.port=\(primary.postgresPort)"
                    try #require(try await replica.control("edit-config --force \(source)").succeeded)
                    try await eventually("the second promotion") {
                        try await replica.control("promote-cluster --no-data-loss").succeeded
                    }
                    #expect(try await replica.sql("TABLE t") == "1")
                }
                try await Janitor.release(second.folder)
            }
        }

        @Test func `a standby leader is rebuilt, even from a source without configuration files`() async throws {
            try await withSites { primary, standby in
                try await eventually("the lag metric") {
                    try await standby.poll("/metrics").body.contains("\npatroni_source_lag_bytes{")
                }
                let (source, marker) = (primary.dataDirectory, standby.dataDirectory + "/marker")
                // Outside maintenance mode, the source's agent would restore its postgresql.conf.
                try #require(try await primary.control("pause --wait").succeeded)
                _ = try await Shell.run("touch \(marker); rm \(source)/postgresql*.conf* \(source)/pg_*.conf*")
                let result = try await standby.control("reinit robin \(standby.name) --force --wait")
                #expect(result.succeeded, "\(result)")
                try await primary.sql("UPDATE t SET n = 2")
                try await eventually("it replicates again") { try await standby.sql("TABLE t") == "2" }
                #expect(try await Shell.run("test ! -e \(marker)").succeeded)

                try await primary.killNode()
                #expect(try await standby.rest("POST", "/reinitialize", "{}").body.contains("not removing the data"))
                let forced = try await standby.control("promote-cluster --force")
                #expect(forced.succeeded && "\(forced)".contains("WARNING: The source is unreachable"), "\(forced)")
            }
        }
    }
}
