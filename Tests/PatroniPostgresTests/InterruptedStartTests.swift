// The state of a former primary that was shut down before it had replayed any WAL.

import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniPostgres

@Suite(.fewAtATime) struct InterruptedStartTests {
    @Test(arguments: [true, false])
    func `only a primary that had crashed still needs crash recovery`(hasCrashed: Bool) async throws {
        try await withServer { server in
            let primary = try await server.start()
            _ = try await ServerInspector(server.settings, .heartbeat).query("CREATE TABLE public.t ()", by: soon())
            try #require(await primary.stop(hasCrashed ? .immediate : .fast, by: soon()) == .stopped)

            let marker = server.directory + "/restoring"
            try await server.write(server.data + "/standby.signal", "")
            let standby = try await Postmaster.start(
                server.launch([("restore_command", "touch \(marker); exec sleep 60")]), binaries: server.programs)
            try await eventually("restore_command") { FileReading.exists(FilePath(marker)) }
            try #require(await standby.stop(.fast, by: soon()) == .stopped)

            let stored = try await server.control.pgControldataOutput(by: soon())
            #expect(stored.contains { $0 == ("Database cluster state", "shut down in recovery") })
            let state = try await server.control.read(by: soon()).state
            #expect(state == (hasCrashed ? .inCrashRecovery : .shutDownInRecovery))
        }
    }
}
