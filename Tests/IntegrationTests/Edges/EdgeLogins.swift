// PostgreSQL that refuses its agent's login, and agents that start without a store.

import Glibc
import PatroniSupport
import TestSupport
import Testing

extension IntegrationTests {
    @Suite("Edges: refused logins, agents without a store", .serialized, .edge) struct EdgeLogins {
        private static let newPassword = "secret-n"

        /// As ``TestMember/sql(_:)``, with the new password.
        private func sql(_ text: String, on member: TestMember) async throws -> String {
            let conninfo = TestMember.conninfo([member.postgresPort]).replacing("secret-s", with: Self.newPassword)
            return try await TestMember.sql(text, conninfo: conninfo, lab: member.lab)
        }

        @Test func `replicas take over although the replication login's password was changed`() async throws {
            try await TestCluster.with(.etcd3, options: WhenReplicasCantStream.options) { cluster in
                // On the new timeline no replica has a restart point yet.
                let former = try await cluster.waitForLeader()
                try await former.killNode()
                try await cluster.waitForLeader(otherThan: former, within: .seconds(60))
                try await cluster.becomeHealthy()
                let leader = try await cluster.waitForLeader()
                try await leader.sql("ALTER ROLE replicator PASSWORD 'another'")
                try await leader.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_replication")
                for replica in try await cluster.replicas() {
                    try await eventually("\(replica.name) says why it does not stream") {
                        let why = try await replica.control("why").output
                        return why.contains("is not streaming: password authentication failed") ? true : nil
                    }
                }
                try await leader.killNode()
                let next = try await cluster.waitForLeader(otherThan: leader, within: .seconds(60))
                try await next.sql("ALTER ROLE replicator PASSWORD 'secret-r'")
                try await cluster.becomeHealthy()
            }
        }

        private let endAgents =
            "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE application_name LIKE 'Patroni%'"

        @Test func `a new password of the superuser ends no primary, and no failover either`() async throws {
            var options = ClusterOptions()
            options.dynamicPostgres.append("pg_hba: [\(Self.lines(withLocal: true))]")
            try await TestCluster.with(.etcd3, options: options) { cluster in
                let leader = try await cluster.waitForLeader()
                let postmaster = await leader.postmasterPID()
                try await leader.sql("ALTER ROLE postgres PASSWORD '\(Self.newPassword)'")
                try await Task.sleep(for: .seconds(1))
                for member in cluster.members { _ = try await sql(endAgents, on: member) }
                try await eventually("the leader says what PostgreSQL has answered") {
                    let why = try await leader.control("why \(cluster.scope) \(leader.name)").output
                    return why.contains("password authentication failed") && why.contains("reload") ? true : nil
                }
                // Much longer than half a ttl.
                try await steadily("\(leader.name) leads and takes writes", for: .seconds(30)) {
                    let leads = try await leader.status(of: "/primary") == 200
                    let isPrimary = try await sql("SELECT pg_is_in_recovery()", on: leader) == "f"
                    return leads && isPrimary
                }
                #expect(await leader.postmasterPID() == postmaster)

                try await leader.killNode()
                let next = try await eventually("another member takes over", within: .seconds(60)) {
                    () -> TestMember? in
                    for member in cluster.members where member !== leader {
                        if (try? await sql("SELECT pg_is_in_recovery()", on: member)) == "f" { return member }
                    }
                    return nil
                }
                _ = try await sql("ALTER ROLE postgres PASSWORD 'secret-s'", on: next)
                try await cluster.becomeHealthy()
            }
        }

        @Test func `a line of pg_hba that was forgotten is put back by edit-config alone`() async throws {
            var options = ClusterOptions()
            options.postgres.append("use_unix_socket: true")
            options.dynamicPostgres.append("pg_hba: [\(Self.lines(withLocal: true))]")
            try await TestCluster.with(.etcd3, options: options) { cluster in
                let leader = try await cluster.waitForLeader()
                let postmaster = await leader.postmasterPID()
                try await edit(cluster, Self.lines(withLocal: false))
                for member in cluster.members {
                    try await eventually("\(member.name) has the wrong lines") {
                        try await Shell.run("grep -q ^local \(member.dataDirectory)/pg_hba.conf").succeeded ? nil : true
                    }
                    // The agent reloads PostgreSQL right after it has written the files.
                    try await Task.sleep(for: .seconds(2))
                    try await member.killAgent()
                    try member.start()
                }
                try await eventually("the new agent leads, and says that it can't log in") {
                    let log = try await Shell.run("tail -n 3 \(leader.logFile)").output
                    return log.contains("no pg_hba.conf entry") && log.contains("the leader with the lock") ? true : nil
                }
                try await edit(cluster, Self.lines(withLocal: true))
                for member in cluster.members {
                    try await eventually("\(member.name) has the right lines, and its agent is let in") {
                        let log = try await Shell.run("tail -n 1 \(member.logFile)").output
                        return log.contains("no action") && !log.contains("the agent could not connect") ? true : nil
                    }
                }
                #expect(await leader.postmasterPID() == postmaster)
                #expect(try await cluster.waitForLeader() === leader)
            }
        }

        private static func lines(withLocal: Bool) -> String {
            (withLocal ? "local all all trust, " : "")
                + "host replication replicator 127.0.0.1/32 md5, host all all 127.0.0.1/32 md5"
        }

        private func edit(_ cluster: TestCluster, _ lines: String) async throws {
            let result = try await cluster.members[0].control(
                "edit-config --force --apply - \(cluster.scope)", input: "postgresql: {pg_hba: [\(lines)]}")
            #expect(result.succeeded, "\(result)")
        }

        @Test(arguments: [true, false])
        func `agents are replaced while the store is away`(_ isFailsafe: Bool) async throws {
            var options = ClusterOptions()
            if isFailsafe { options.dynamic.append("failsafe_mode: true") }
            try await TestCluster.with(.etcd3, options: options) { cluster in
                let leader = try await cluster.waitForLeader()
                if isFailsafe {
                    try await eventually("all members are in the failsafe key") {
                        try JSON.parse(try await cluster.key("failsafe")).object?.pairs.count == 3 ? true : nil
                    }
                    // The next agent has to know the other members.
                    try await eventually("it is noted") {
                        try await Shell.run("grep -q pg2 \(leader.dataDirectory)/patroni.lease").succeeded ? true : nil
                    }
                }
                let timeline = try await leader.timeline()
                cluster.etcd?.daemon.send(SIGSTOP)
                for member in cluster.members {
                    try await member.killAgent()
                    try member.start()
                    try await Task.sleep(for: .seconds(3))
                }
                if isFailsafe {
                    try await steadily("the primary takes writes", for: .seconds(40)) { await leader.isWritable }
                    #expect(try await leader.status(of: "/primary") == 200)
                } else {
                    try await eventually("everybody serves readers, nobody writes", within: .seconds(40)) {
                        () -> Bool? in
                        for member in cluster.members {
                            guard try await member.sql("SELECT pg_is_in_recovery()") == "t" else { return nil }
                        }
                        return true
                    }
                }
                for member in cluster.members where member !== leader {
                    #expect(try await member.status(of: "/replica") == 200)
                }
                try await cluster.becomeHealthy()
                if isFailsafe { #expect(try await leader.timeline() == timeline) }
            }
        }
    }
}
