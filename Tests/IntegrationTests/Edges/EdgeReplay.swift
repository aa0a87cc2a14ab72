// A promotion with minutes of WAL to replay.

import Glibc
import TestSupport
import Testing

@testable import PatroniSupport

extension IntegrationTests {
    @Suite("Edges: long replays", .serialized, .edge) struct EdgeReplay {
        /// Calls `body` when the only standby has won the leader key and has more than a minute of WAL to replay.
        private static func whilePromoting(_ body: (TestCluster, TestMember) async throws -> Void) async throws {
            var options = ClusterOptions()
            options.dynamic.removeAll { $0.contains("maximum_lag") }
            options.dynamic.append("maximum_lag_on_failover: 10000000000")
            options.dynamicPostgres = ["use_pg_rewind: true"]
            let ours = try await Lab.shared.value.ours
            let cluster = try await TestCluster.prepare(.etcd3, members: [ours, ours], options: options)
            let archive = "\(cluster.folder)/archive"
            options.postgres = [
                "recovery_conf: {restore_command: 'test -f \(archive)/%f && sleep 4 && cp \(archive)/%f %p'}"
            ]
            try await Shell.check("mkdir \(archive) && chmod 777 \(archive)")
            for member in cluster.members { try await cluster.writeFiles(of: member, options) }
            try await cluster.run { cluster in
                try cluster.members[0].start()
                let old = try await cluster.waitForLeader(within: .seconds(60))
                try cluster.members[1].start()
                let next = cluster.members[1]
                try await cluster.waitForStreaming(next)
                // The WAL that it lacks comes from the archive alone, a segment every four seconds.
                try await next.sql("ALTER SYSTEM SET wal_retrieve_retry_interval = '100ms'")
                try await next.stop()
                // pg_switch_wal() does nothing unless WAL has been written since the last switch.
                for number in 0..<30 { try await old.sql("CREATE TABLE t\(number) (); SELECT pg_switch_wal()") }
                try await old.sql("CREATE TABLE last (); CHECKPOINT")
                let end = try await old.sql("SELECT pg_switch_wal()")
                try await Shell.check(
                    "cd \(old.dataDirectory)/pg_wal && cp -p $(ls | grep -E '^[0-9A-F]{24}$') \(archive)/")
                try await old.killNode()
                try next.start()
                try await eventually("it has the leader key", within: .seconds(90)) {
                    try await next.status(of: "/leader") == 200 ? true : nil
                }
                let left = try await next.sql("SELECT ('\(end)' - pg_last_wal_replay_lsn())::bigint >> 24")
                try #require(Int(left) ?? 0 > 16, "\(left) segments take less than a minute")
                try await body(cluster, next)
            }
            try await Janitor.release(cluster.folder)
        }

        @Test func `a promotion replays for more than a minute`() async throws {
            try await Self.whilePromoting { cluster, next in
                let postmaster = await next.postmasterPID()
                try await eventually("it has replayed everything", within: .seconds(180)) {
                    await next.isWritable ? true : nil
                }
                #expect(await next.postmasterPID() == postmaster)
                #expect(try await next.sql("SELECT count(*) FROM pg_class WHERE relname = 'last'") == "1")
                try await cluster.becomeHealthy()
            }
        }

        private static func waitForOrder(to member: TestMember) async throws {
            try await eventually("PostgreSQL is told to promote") {
                try await Shell.run("test -e \(member.dataDirectory)/promote").succeeded ? true : nil
            }
        }

        @Test(arguments: [true, false])
        func `a new agent leaves no order to promote with a standby`(_ isStoreAway: Bool) async throws {
            try await Self.whilePromoting { cluster, next in
                try await Self.waitForOrder(to: next)
                let told = await next.postmasterPID()
                try await next.killAgent()
                if isStoreAway { cluster.etcd?.daemon.send(SIGSTOP) }
                try next.start()
                try await eventually("another postmaster serves readers", within: .seconds(60)) { () -> Bool? in
                    guard let pid = await next.postmasterPID(), pid != told else { return nil }
                    return try await next.sql("SELECT pg_is_in_recovery()") == "t" ? true : nil
                }
                if isStoreAway {
                    #expect(try await !Shell.run("test -e \(next.dataDirectory)/promote").succeeded)
                    cluster.etcd?.daemon.send(SIGCONT)
                }
                try await eventually("it is promoted after all", within: .seconds(300)) {
                    await next.isWritable ? true : nil
                }
                #expect(try await next.sql("SELECT count(*) FROM pg_class WHERE relname = 'last'") == "1")
                try await cluster.becomeHealthy()
            }
        }

        @Test func `in maintenance mode a promotion that outlasts its lease makes no primary`() async throws {
            try await Self.whilePromoting { cluster, next in
                try await Self.waitForOrder(to: next)
                #expect(try await next.rest("PATCH", "/config", #"{"pause": true}"#).status == 200)
                try await eventually("the agent is in maintenance mode") {
                    try await next.rest("GET", "/patroni").json["pause"]?.bool == true ? true : nil
                }
                cluster.etcd?.daemon.send(SIGSTOP)
                try await eventually("the server is stopped", within: .seconds(60)) {
                    await next.postmasterPID() == nil ? true : nil
                }
                #expect(
                    try await Shell.run("test -e \(next.dataDirectory)/standby.signal").succeeded,
                    "it has been a primary")
                cluster.etcd?.daemon.send(SIGCONT)
                try await eventually("maintenance mode ends") {
                    try await next.rest("PATCH", "/config", #"{"pause": null}"#).status == 200 ? true : nil
                }
                try await eventually("it is promoted after all", within: .seconds(300)) {
                    await next.isWritable ? true : nil
                }
                #expect(try await next.sql("SELECT count(*) FROM pg_class WHERE relname = 'last'") == "1")
                try await cluster.becomeHealthy()
            }
        }
    }
}
