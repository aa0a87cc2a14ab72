// A primary must not keep standby.signal, even if its configuration is rewritten during the promotion.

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

@Suite(.fewAtATime) struct StandbySignalTests {
    private func settings(of member: TestMember, workMemory: String) -> PostgresSettings {
        var settings = member.server.settings
        settings.parameters["work_mem"] = .string(workMemory)
        return settings
    }

    @Test func `a reload during a promotion does not re-create the file`() async throws {
        let member = try TestMember("alpha")
        try await withMembers(member) {
            try await member.bootstrap()
            try await member.stop()
            let server = try await member.database().server
            try await server.postmaster.start(.standby(.nobody), timeout: .seconds(60))
            try await eventually("a replica") { try await member.value("SELECT pg_is_in_recovery()") == "t" }

            // PostgreSQL has removed the file, and the agent has not yet observed the new role.
            try await member.promote()
            await server.configuration.apply(
                settings(of: member, workMemory: "5MB"), cluster: ClusterSettings(), force: false)
            try await eventually("the reload") { try await member.value("SHOW work_mem") == "5MB" }
            #expect(!FileReading.exists(member.server.files.standbySignal))
        }
    }

    @Test func `an obsolete file does not block configuration changes on a primary`() async throws {
        let member = try TestMember("alpha")
        try await withMembers(member) {
            try await member.bootstrap()
            try await member.value("COPY (SELECT WHERE false) TO '\(member.server.files.standbySignal)'")
            let server = try await member.database().server
            _ = await server.monitor.observe(leaderTimeline: nil, by: soon())

            await server.configuration.apply(
                settings(of: member, workMemory: "5MB"), cluster: ClusterSettings(), force: false)
            try await eventually("the reload") { try await member.value("SHOW work_mem") == "5MB" }
            #expect(!FileReading.exists(member.server.files.standbySignal))
        }
    }
}
