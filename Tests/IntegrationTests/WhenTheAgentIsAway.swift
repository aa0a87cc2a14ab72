// An agent that is frozen or dead can't stop its primary: the fencer does, before another member may lead.

import Glibc
import PatroniSupport
import TestSupport
import Testing

extension IntegrationTests {
    @Suite("When the agent is away") struct WhenTheAgentIsAway {
        enum Fate: String, CaseIterable, Sendable { case frozen, killed }

        @Test(arguments: Fate.allCases)
        func `two servers never accept writes at once`(_ fate: Fate) async throws {
            try await SharedCluster.etcd.run { cluster in
                let old = try await cluster.waitForLeader()
                try await cluster.write("CREATE TABLE IF NOT EXISTS away (t text)")
                // A client that goes on writing to the old primary, whichever member leads.
                let writer = Task { await lastWrite(to: old) }
                switch fate {
                case .frozen: old.agent?.send(SIGSTOP)
                case .killed: try await old.killAgent()
                }
                let new = try await cluster.waitForLeader(otherThan: old, within: .seconds(60))
                let began = ContinuousClock.now
                // A query of the frozen agent can outlast the suspension, which ends with a kill after ttl.
                let isSuspended = await old.isPostmasterSuspended()
                #expect(await old.postmasterPID() == nil || fate == .frozen && isSuspended)
                let last = try #require(await writer.value)
                #expect(last < began, "\(old.name) still took a write when \(new.name) had begun to")

                switch fate {
                case .frozen: old.agent?.send(SIGCONT)
                case .killed: try old.start()
                }
                try await cluster.waitForStreaming(old, within: .seconds(60))
                guard fate == .killed else {
                    return #expect(await old.logged("the agent was frozen until the deadline of the fencer"))
                }
                #expect(await old.logged("the fencer killed PostgreSQL"))
                let why = try await old.control("why \(cluster.scope) \(old.name)").output
                #expect(why.contains("the fencer killed PostgreSQL"), "\(why)")
            }
        }

        @Test func `a primary whose agent returns before a promotion keeps running`() async throws {
            let lab = try await Lab.shared.value
            try await TestCluster.with(.etcd3, members: [lab.ours, lab.ours]) { cluster in
                let leader = try await cluster.waitForLeader()
                try await leader.sql("CREATE UNLOGGED TABLE sessions AS SELECT 1")
                let pid = await leader.postmasterPID()
                for member in cluster.members { member.agent?.send(SIGSTOP) }
                try await eventually("the expiry of the lock", within: .seconds(60)) {
                    try await cluster.key("leader") == ""
                }
                #expect(await leader.isPostmasterSuspended())
                for member in [leader] + cluster.members { member.agent?.send(SIGCONT) }
                #expect(try await cluster.waitForLeader() === leader)
                #expect(try await leader.sql("SELECT count(*) FROM sessions") == "1")
                #expect(await leader.postmasterPID() == pid)
            }
        }

        @Test func `a new agent keeps the parameters of a running replica whose data_dir ends in a slash`() async throws
        {
            let lab = try await Lab.shared.value
            try await TestCluster.with(.embedded, members: [lab.ours, lab.ours]) { cluster in
                let replica = try #require(try await cluster.replicas().first)
                let file = "\(replica.dataDirectory)/postgresql.conf"
                try await replica.killAgent()
                try await Shell.check(
                    "sed -i 's|^  data_dir: .*|&/|' \(replica.configurationFile) && echo '# before' >> \(file)")
                try replica.start()
                try await eventually("the new agent has written the configuration") {
                    try await Shell.run("grep -q '^# before' \(file)").succeeded ? nil : true
                }
                #expect(try await Shell.check("cat \(file)").contains("wal_keep_size = '64MB'"))
            }
        }

        /// The lease is longer than any wait of this test, so only the successors' promises can end the primary.
        @Test func `with sealed_failover always the fencer and a standby don't wait for the lease`() async throws {
            var options = ClusterOptions()
            options.dynamic = ["ttl: 900", "loop_wait: 2", "retry_timeout: 3", "sealed_failover: always"]
            options.dynamicPostgres = ["use_pg_rewind: true"]
            try await TestCluster.with(.etcd3, options: options) { cluster in
                let old = try await cluster.waitForLeader()
                try await cluster.write("CREATE TABLE away (t text)")
                try await eventually("both standbys are successors") {
                    let list = try? await JSON.parse(cluster.key("successors"))
                    return list?["standbys"]?.array?.count == 2 ? true : nil
                }
                #expect(try await cluster.key("sync") == "")
                // Heartbeats carry the new list once the leader has read the store's answer.
                try await eventually("the leader knows its list") {
                    try await old.rest("GET", "/metrics").body.contains(#/patroni_successors\{.*\} 2/#) ? true : nil
                }
                try await cluster.write("INSERT INTO away VALUES ('before')")
                old.agent?.send(SIGSTOP)
                // The replicas receive WAL after the last heartbeat, unless the fencer has already suspended the server.
                try await Task.sleep(for: .seconds(2))
                let write = Task { try await old.sql("INSERT INTO away VALUES ('after')") }
                defer { write.cancel() }
                let new = try await cluster.waitForLeader(otherThan: old, within: .seconds(60))
                #expect(await old.isPostmasterSuspended())
                #expect(await new.logged("without waiting for the lock of the unreachable leader to expire"))

                old.agent?.send(SIGCONT)
                try await cluster.waitForStreaming(old, within: .seconds(60))
                #expect(await old.logged("the agent was frozen until the deadline of the fencer"))
                try await Self.switchOff(cluster, by: new)
            }
        }

        private static func switchOff(_ cluster: TestCluster, by leader: TestMember) async throws {
            #expect(try await leader.control("edit-config -s sealed_failover=true --force").succeeded)
            try await eventually("the list is withdrawn") { try await cluster.key("successors") == "{}" ? true : nil }
        }

        /// When the last write was accepted before one was refused.
        private func lastWrite(to member: TestMember) async -> ContinuousClock.Instant? {
            var last: ContinuousClock.Instant?
            while !Task.isCancelled {
                do {
                    try await member.sql("INSERT INTO away VALUES ('x')")
                    last = .now
                } catch { return last }
            }
            return last
        }
    }
}
