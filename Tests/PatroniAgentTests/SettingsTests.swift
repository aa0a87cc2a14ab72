// New settings for a real server: what somebody else has changed, and who must not be disturbed.
// Facts: CFG-274, CFG-276, CFG-278, CFG-280, HA-287.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniLoop
@testable import PatroniPostgres

@Suite(.fewAtATime) struct SettingsTests {
    private let time = SystemClock()
    private var soon: Moment { time.now + .seconds(100) }

    @Test func `what ALTER SYSTEM has changed waits for a restart after a reload, and no longer`() async throws {
        let lab = try await OwnPostgres()
        let (database, cluster) = (lab.database, ClusterSettings())
        func pending() async -> JSONObject {
            await database.server.monitor.observe(leaderTimeline: nil, by: soon).parametersPendingRestart
        }
        try await database.server.postmaster.start(.primary, timeout: .seconds(100))
        let connection = try await database.base.connections.maintenanceConnection(by: soon)
        _ = try await connection.query("ALTER SYSTEM SET shared_buffers = '64MB'", by: soon)
        #expect(await pending().isEmpty)
        await database.server.configuration.apply(lab.settings, cluster: cluster, force: true)
        try await eventually("the change is seen") {
            await pending() == ["shared_buffers": ["old_value": "128MB", "new_value": "64MB"]]
        }
        try await database.server.postmaster.stop(.fast, by: nil)
        try await database.server.postmaster.start(.primary, timeout: .seconds(100))
        #expect(await pending().isEmpty)
        await lab.remove()
    }

    @Test func `a reload leaves a database alone that is being restored`() async throws {
        let lab = try await OwnPostgres(
            #", "pg_hba": ["local all all trust", "host all all 127.0.0.1/32 scram-sha-256"]"#, isEmpty: true)
        let access = "\(lab.directory)/data/pg_hba.conf"
        let script = """
            #!/bin/sh
            case "$1" in
            restore) exec \(lab.directory)/bin/initdb -D \(lab.directory)/data --no-sync -A reject -U postgres;;
            esac
            touch \(lab.directory)/data/asked
            while [ ! -e \(lab.directory)/data/go ]; do sleep 0.1; done
            """
        try AtomicFile.write(FilePath(lab.directory + "/script"), script, mode: 0o755)
        var bootstrap = BootstrapSettings()
        bootstrap.method = "restored"
        bootstrap.customMethodSections = [
            "restored": ["command": .string("\(lab.directory)/script restore"), "no_params": true]
        ]
        bootstrap.postBootstrapCommand = "\(lab.directory)/script"
        async let making: Void = lab.database.server.bootstrapper.bootstrap(bootstrap)
        try await eventually("the script runs") { FileReading.exists(FilePath("\(lab.directory)/data/asked")) }
        var settings = lab.settings
        settings.parameters["work_mem"] = "5MB"
        await lab.database.server.configuration.apply(settings, cluster: ClusterSettings(), force: true)
        #expect(try FileReading.text(FilePath(access)).contains("samehost"))
        try AtomicFile.write(FilePath("\(lab.directory)/data/go"), "")
        try await making
        #expect(try !FileReading.text(FilePath(access)).contains("samehost"))
        #expect(try FileReading.text(FilePath("\(lab.directory)/data/postgresql.conf")).contains("work_mem = '5MB'"))
        await lab.remove()
    }
}
