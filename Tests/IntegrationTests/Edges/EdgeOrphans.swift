// Servers that no agent can look after: a suspended primary that is resumed by another program, and an orphaned promotion.

import Glibc
import TestSupport
import Testing

extension IntegrationTests {
    @Suite("Edges: orphaned servers", .serialized, .edge) struct EdgeOrphans {
        @Test func `a suspended primary commits nothing after a stray SIGCONT`() async throws {
            var options = ClusterOptions()
            options.dynamic = ["ttl: 120", "loop_wait: 2", "retry_timeout: 3", "sealed_failover: always"]
            let ours = try await Lab.shared.value.ours
            try await TestCluster.with(.etcd3, members: [ours, ours], options: options) { cluster in
                let primary = try await cluster.waitForLeader()
                let replica = try #require(try await cluster.replicas().first)
                try await cluster.write("CREATE TABLE stray (t text)")
                try await eventually("the replica is a successor") {
                    try await primary.rest("GET", "/metrics").body.contains(#/patroni_successors\{.*\} 1/#) ? true : nil
                }
                let postmaster = try #require(await primary.postmasterPID())
                let frozen = [cluster.etcd?.daemon, replica.agent, primary.agent].compactMap(\.self)
                for daemon in frozen.dropLast() { daemon.send(SIGSTOP) }
                try await eventually("the primary is suspended") {
                    await primary.logged("suspending PostgreSQL to prevent split-brain") ? true : nil
                }
                // The agent must not be the one that prevents the commit.
                primary.agent?.send(SIGSTOP)
                try await Shell.check("kill -CONT \(postmaster) $(cat /proc/\(postmaster)/task/\(postmaster)/children)")
                await #expect(throws: (any Error).self) { try await primary.sql("INSERT INTO stray VALUES ('x')") }
                for daemon in frozen { daemon.send(SIGCONT) }
                try await cluster.becomeHealthy()
                #expect(try await cluster.waitForLeader().sql("SELECT count(*) FROM stray") == "0")
            }
        }

        @Test func `without a fencer a promotion request ends with the lease of its dead agent`() async throws {
            var options = ClusterOptions()
            options.sections = ["fencer: {mode: 'off'}"]
            let ours = try await Lab.shared.value.ours
            let cluster = try await TestCluster.prepare(.etcd3, members: [ours, ours], options: options)
            let (first, second) = (cluster.members[0], cluster.members[1])
            let requested = "\(second.folder)/requested"
            options.postgres = [
                "recovery_conf: {recovery_end_command: 'test -e \(requested) || { touch \(requested); sleep 600; }'}"
            ]
            try await cluster.writeFiles(of: second, options)
            try await cluster.run { cluster in
                try first.start()
                _ = try await cluster.waitForLeader(within: .seconds(60))
                try second.start()
                try await cluster.waitForStreaming(second)
                let failover = Task { try await first.control("failover --candidate \(second.name) --force") }
                try await eventually("PostgreSQL has accepted the request", within: .seconds(60)) {
                    try await Shell.run("test -e \(requested)").succeeded ? true : nil
                }
                try await second.killAgent()
                try await eventually("the former primary is back", within: .seconds(90)) {
                    await first.isWritable ? true : nil
                }
                #expect(await second.postmasterPID() == nil)
                _ = await failover.result
            }
            try await Janitor.release(cluster.folder)
        }
    }
}
