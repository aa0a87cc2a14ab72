// A fast shutdown must end even if it interrupts PostgreSQL's restart after a backend crash.

import Glibc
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

@Suite(.fewAtATime) struct CrashRestartTests {
    @Test func `a replica stops during its crash restart`() async throws {
        let member = try TestMember("alpha")
        try await withMembers(member) {
            try await member.bootstrap()
            try await member.stop()
            // Once the file exists, the startup process waits in restore_command before it begins to replay WAL.
            let slow = member.directory + "/slow"
            var settings = member.server.settings
            settings.parameters["restore_command"] = .string("test -e \(slow) && sleep 100; false")
            var cluster = ClusterSettings()
            cluster.ttl = .seconds(2)
            let server = try await member.database().server
            await server.configuration.apply(settings, cluster: cluster, force: false)
            try await server.postmaster.start(.standby(.nobody), timeout: .seconds(100))
            try await eventually("a replica") { try await member.value("SELECT pg_is_in_recovery()") == "t" }

            let postmaster = try await member.postmaster()
            let writer = try #require(await postmaster.children().first { $0.title.contains("background writer") })
            let startup = try #require(await postmaster.children().first { $0.title.contains("startup") })
            close(creat(slow, 0o644))
            kill(writer.pid, SIGKILL)
            try await eventually("the crash restart") {
                let children = await postmaster.children()
                return children.contains { $0.title.contains("startup") && $0.pid != startup.pid }
            }

            try await server.postmaster.stop(.fast, by: soon(50))
            #expect(postmaster.hasExited)
        }
    }
}
