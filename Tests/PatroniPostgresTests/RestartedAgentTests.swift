// An agent that finds PostgreSQL running, or reloads it at a bad moment, preserves what the server relies on.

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

@Suite(.fewAtATime) struct RestartedAgentTests {
    private var synchronous: ClusterSettings {
        var settings = ClusterSettings()
        settings.synchronousMode = .on
        return settings
    }

    private func settings(of member: TestMember, with name: String, _ value: JSON) -> PostgresSettings {
        var settings = member.server.settings
        settings.parameters[name] = value
        return settings
    }

    @Test func `parameter changes neither clear nor revert synchronous_standby_names`() async throws {
        let member = try TestMember("alpha")
        try await withMembers(member) {
            try await member.bootstrap()
            var parameters = member.parameters
            parameters["synchronous_standby_names"] = "beta"
            _ = try await member.configuration.apply(DesiredConfiguration(parameters: parameters))
            try await member.value("SELECT pg_reload_conf()")
            let query = "SELECT current_setting('work_mem') || ' ' || current_setting('synchronous_standby_names')"

            let server = try await member.database().server
            await server.configuration.apply(
                settings(of: member, with: "work_mem", "5MB"), cluster: synchronous, force: false)
            try await eventually("the inherited list") { try await member.value(query) == "5MB beta" }

            for size in 6...8 {
                async let change: Void = server.configuration.apply(
                    settings(of: member, with: "work_mem", .string("\(size)MB")), cluster: synchronous, force: false)
                // On a busy machine, the verification that commits wait can time out after the setting is written.
                try? await server.synchronousCommit.setSynchronousNames(.managedByAgent("s\(size)"), by: soon())
                await change
                try await eventually("both changes") { try await member.value(query) == "\(size)MB s\(size)" }
            }
        }
    }

    @Test func `a replica's pending restart is reported after the agent has restarted`() async throws {
        let (primary, replica) = (try TestMember("alpha"), try TestMember("düs1"))
        try await withMembers(primary, replica) {
            try await primary.bootstrap()
            try await replica.clone(from: primary)
            try await replica.startFollowing(primary)
            try await replica.catchUp(with: primary)
            #expect(
                try await primary.value("SELECT application_name FROM pg_stat_replication")
                    == replica.server.name.applicationName)

            var changed = replica.server.settings
            changed.agentControlledParameters["max_connections"] = 40
            let server = try await replica.database().server
            await server.configuration.apply(changed, cluster: ClusterSettings(), force: false)
            let observation = await server.monitor.observe(leaderTimeline: nil, by: soon())
            #expect("\(observation.parametersPendingRestart)".contains("max_connections"))
        }
    }

    private func isLowerLimitPending(on server: ManagedServer) async -> Bool {
        await server.monitor.observe(leaderTimeline: nil, by: soon()).parametersPendingRestart["max_connections"] != nil
    }

    @Test func `a replica reports a raised limit as pending after its start was cancelled`() async throws {
        let member = try TestMember("alpha")
        try await withMembers(member) {
            try await member.bootstrap()
            try await member.stop()
            // A former primary would start without `restore_command`.
            try await member.startFollowing(nil)
            try await member.stop()
            let (waiting, released) = (
                FilePath(member.directory + "/waiting"), FilePath(member.directory + "/released")
            )
            let command = "touch \(waiting); until test -e \(released); do sleep 0.1; done; false"
            var changed = settings(of: member, with: "restore_command", .string(command))
            changed.agentControlledParameters["max_connections"] = 26
            let server = try await member.database().server
            await server.configuration.apply(changed, cluster: ClusterSettings(), force: false)

            let token = JobToken()
            let start = JobToken.$current.withValue(token) {
                Task { try await server.postmaster.start(.standby(.nobody), timeout: .seconds(60)) }
            }
            try await eventually("the start") { FileReading.exists(waiting) }
            token.cancel()
            await #expect(throws: JobFailure.self) { try await start.value }
            try AtomicFile.write(released, [UInt8]())

            try await eventually("a replica") { try await member.value("SELECT pg_is_in_recovery()") == "t" }
            try #require(try await member.value("SHOW max_connections") != "26")
            try await steadily("the pending restart", for: .seconds(1)) { await isLowerLimitPending(on: server) }
        }
    }

    @Test func `a pending restart survives a change of the upstream directly after the reload`() async throws {
        let member = try TestMember("alpha")
        try await withMembers(member) {
            try await member.bootstrap()
            try await member.stop()
            let database = try await member.database()
            let server = database.server
            try await server.postmaster.start(.standby(.nobody), timeout: .seconds(60))

            var changed = member.server.settings
            changed.agentControlledParameters["max_connections"] = 26
            await server.configuration.apply(changed, cluster: ClusterSettings(), force: false)
            // The first change of the upstream after an agent restart raises the limit in the file again.
            await database.base.writer.recordServerFoundRunning()
            try await server.replication.follow(.nobody, restart: false)
            try await steadily("the pending restart", for: .seconds(3)) { await isLowerLimitPending(on: server) }
        }
    }

    @Test func `a promotion that skips timeline IDs keeps a parameter that changes meanwhile`() async throws {
        let member = try TestMember("alpha")
        try await withMembers(member) {
            try await member.bootstrap()
            try await member.stop()
            var changed = settings(of: member, with: "restore_command", "false")
            let server = try await member.database().server
            await server.configuration.apply(changed, cluster: ClusterSettings(), force: false)
            try await server.postmaster.start(.standby(.nobody), timeout: .seconds(60))

            var reservation = TimelineIDReservation(currentTimeline: Timeline(1), in: nil, wasStandbyCluster: false)
            reservation.newTimeline = Timeline(3)
            // If the test runs as root, PostgreSQL cannot read a placeholder that the promotion writes.
            try SkippedTimelines.writePlaceholders(
                for: reservation.skippedTimelines, parentTimeline: Timeline(1), in: member.server.files.walDirectory)
            member.takeOwnership(of: ["pg_wal/00000002.history"])
            changed.parameters["work_mem"] = "7MB"
            try await server.postmaster.promote(reservation, by: soon(60)) { [changed] in
                await server.configuration.apply(changed, cluster: ClusterSettings(), force: false)
            }
            let written = try await member.configuration.readParameters()
            #expect(written["work_mem"] == "7MB")
            #expect(written["restore_command"] == nil)
        }
    }

    @Test func `a clone is unconfirmed until the agent confirms it, even across an agent restart`() async throws {
        let (primary, replica) = (try TestMember("alpha"), try TestMember("beta"))
        try await withMembers(primary, replica) {
            try await primary.bootstrap()
            try await replica.clone(from: primary)
            try await replica.database().server.postmaster.start(.standby(.nobody), timeout: .seconds(60))
            let server = try await replica.database().server
            #expect(await server.monitor.observe(leaderTimeline: nil, by: soon()).isUnconfirmedClone)
            #expect(await server.bootstrapper.confirmClone(by: soon()))
            #expect(await !server.monitor.observe(leaderTimeline: nil, by: soon()).isUnconfirmedClone)
        }
    }

    @Test func `a read that times out does not report a stopped server without data`() async throws {
        let member = try TestMember("alpha")
        try await withMembers(member) {
            try await member.bootstrap()
            try await member.stop()
            let monitor = try await member.database().server.monitor
            for microseconds in stride(from: 0, to: 5000, by: 50) {
                let seen = await monitor.observe(leaderTimeline: nil, by: time.now + .microseconds(microseconds))
                if case .inaccessible = seen.directory { #expect(seen.status != .stopped) }
            }
        }
    }

    @Test func `a reload does not terminate a postmaster that has no signal handlers yet`() async throws {
        let member = try TestMember("alpha")
        try await withMembers(member) {
            try await member.bootstrap()
            try await member.stop()
            let database = try await member.database()
            let reloads = Task { @PostgresActor in
                while !Task.isCancelled {
                    try? database.base.tracker.reload()
                    await time.sleep(until: time.now + .milliseconds(1))
                }
            }
            defer { reloads.cancel() }
            try await database.server.postmaster.start(.primary, timeout: .seconds(60))
            #expect(try await member.value("SELECT pg_is_in_recovery()") == "f")
        }
    }
}
