// A stop that is called off, or that belongs to something that is: PostgreSQL gets the time that it needs.

import Glibc
import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import TestSupport
import Testing

@testable import PatroniPostgres

@Suite("Stopping PostgreSQL", .fewAtATime) struct StoppingTests {
    private let soon = SystemClock().now + .seconds(600)

    /// A postmaster that is killed cannot remove its pid file.
    private func hasShutDown(_ postmaster: Postmaster) -> Bool {
        postmaster.hasExited && PostmasterFile.read(postmaster.dataDirectory) == nil
    }

    @Test func `what was called off ends PostgreSQL by no SIGKILL`() async throws {
        let lab = try await OwnPostgres()
        do {
            try await lab.database.server.postmaster.start(.primary, timeout: .seconds(600))
            let primary = try #require(await lab.database.base.tracker.postmaster)
            try await Task { [soon] in
                withUnsafeCurrentTask { $0?.cancel() }
                try await ShutdownSupervisor(lab.database.base).shutDown(primary, .immediate, by: soon)
            }.value
            #expect(hasShutDown(primary))

            // As at the end of an agent that is promoting: the key is still ours.
            try await lab.database.server.postmaster.start(.standby(.nobody), timeout: .seconds(600))
            let standby = try #require(await lab.database.base.tracker.postmaster)
            let permission = JobToken()
            permission.allowRunningAsPrimary(until: soon)
            let promotion = Task { [soon] in
                await JobToken.$current.withValue(permission) {
                    _ = try? await lab.database.server.postmaster.promote(
                        TimelineIDReservation(currentTimeline: Timeline(1), in: nil), by: soon
                    ) {
                        permission.cancel()
                        withUnsafeCurrentTask { $0?.cancel() }
                    }
                }
            }
            await promotion.value
            try await lab.database.server.postmaster.stop(.fast, by: nil)
            #expect(hasShutDown(standby))
        } catch {
            await lab.remove()
            throw error
        }
        await lab.remove()
    }
}
