// The agent compares its files and the pending restarts with the real server, instead of trusting what it has written.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import SystemPackage
import TestSupport
import Testing

@testable import PatroniPostgres
@testable import PatroniSupport

@Suite(.fewAtATime) struct OwnedFileTests {
    private func withServer(
        as role: StartupRole, parameters: JSONObject = [:], _ body: (TestMember, ManagedServer) async throws -> Void
    ) async throws {
        let member = try TestMember("alpha")
        try await withMembers(member) {
            try await member.bootstrap()
            try await member.stop()
            let server = try await member.database().server
            var (settings, cluster) = (member.server.settings, ClusterSettings())
            for (name, value) in parameters.pairs { settings.parameters[name] = value }
            (settings.replication.password, cluster.loopWait) = ("secret", .milliseconds(100))
            await server.configuration.apply(settings, cluster: cluster, force: false)
            try await server.postmaster.start(role, timeout: .seconds(60))
            try await eventually("the start") { try await member.value("SELECT 1") == "1" }
            try await body(member, server)
        }
    }

    @Test func `a deleted password file and an edited configuration are restored`() async throws {
        var leader = Member(name: "beta")
        leader.connectionURL = "postgres://127.0.0.1:1/postgres"
        try await withServer(as: .standby(Upstream(member: leader))) { member, server in
            let files = member.server.files
            let paths = [member.server.settings.passfile, files.mainConfigurationFile]
            let before = try paths.map { try FileReading.text($0) }
            try DurableFile.remove(paths[0])
            try await member.value("COPY (SELECT 'work_mem = 1MB') TO '\(paths[1])'")
            try await member.value("ALTER SYSTEM SET primary_conninfo = 'port=2'")
            try await eventually("the repair") {
                _ = await server.monitor.observe(leaderTimeline: nil, by: soon())
                return try paths.map { try? FileReading.text($0) } == before
                    && !FileReading.text(files.autoConfFile).contains("primary_conninfo")
            }
        }
    }

    @Test func `a value that the binary accepts is written although the rules reject it`() async throws {
        try await withServer(as: .primary, parameters: ["log_min_messages": "debug", "work_mem": "much"]) { member, _ in
            let values = [try await member.value("SHOW log_min_messages"), try await member.value("SHOW work_mem")]
            #expect(values == ["debug2", "4MB"])
        }
    }

    @Test func `ALTER SYSTEM causes a pending restart only if the next start would use the value`() async throws {
        try await withServer(as: .primary) { member, server in
            try await member.value("ALTER SYSTEM SET max_connections = 77")
            try await member.value("ALTER SYSTEM SET max_files_per_process = 777")
            try await member.value("SELECT pg_reload_conf()")
            try await eventually("the pending restart") {
                await server.monitor.observe(leaderTimeline: nil, by: soon()).parametersPendingRestart.keys == [
                    "max_files_per_process"
                ]
            }
        }
    }
}
