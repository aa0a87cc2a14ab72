// The file by which a standby is told to promote: never there before the last look at the lease, nor after a request in vain.

import Glibc
import PatroniPlatform
import PatroniSupport
import Synchronization
import SystemPackage
import TestSupport
import Testing

@testable import PatroniClusterModel
@testable import PatroniPostgres

@Suite("A request to promote", .fewAtATime) struct PromotionRequestTests {
    /// Notes at every look at the clock, which is a look at the lease, whether the file is there.
    private final class Witness: TimeSource {
        let path: String
        let real = SystemClock()
        /// The lease ends when the file appears.
        let endsLease: JobToken?
        private let seen = Mutex<[Bool]>([])

        init(_ path: String, endsLease: JobToken? = nil) { (self.path, self.endsLease) = (path, endsLease) }

        var looks: [Bool] { seen.withLock { $0 } }

        var now: Moment {
            let isThere = FileReading.exists(FilePath(path))
            seen.withLock { $0.append(isThere) }
            if isThere { endsLease?.allowRunningAsPrimary(until: real.now - .seconds(1)) }
            return real.now
        }

        var wallTime: WallTime { real.wallTime }
        func sleep(until deadline: Moment) async { await real.sleep(until: deadline) }
        func alarm(at deadline: Moment, _ ring: @escaping @Sendable () -> Void) -> Alarm {
            real.alarm(at: deadline, ring)
        }
    }

    private func promote(_ standby: Postmaster, _ permission: JobToken, _ time: Witness) async -> Bool {
        await JobToken.$current.withValue(permission) {
            do throws(PostmasterError) { try await standby.promote(time: time) } catch { return false }
            return true
        }
    }

    @Test func `the lease is looked at before the file is there, and nothing is left of a request in vain`()
        async throws
    {
        try await withServer { server in
            // It has run with its own settings once: a standby goes by those of the last primary.
            _ = try await server.start().stop(.fast, by: soon())
            try await server.write(server.data + "/standby.signal", "")
            let standby = try await server.start()
            let path = server.data + "/promote"
            // Its end came first.
            let over = JobToken()
            over.allowRunningAsPrimary(until: time.now - .seconds(1))
            let refused = Witness(path)
            #expect(await !promote(standby, over, refused))
            #expect(refused.looks == [false])
            // It came while the file was written.
            let ending = JobToken()
            ending.allowRunningAsPrimary(until: time.now + .seconds(1000))
            #expect(await !promote(standby, ending, Witness(path, endsLease: ending)))
            #expect(!FileReading.exists(FilePath(path)))
            // An earlier agent was killed in between.
            try await server.write(path, "")
            await standby.removeLeftoverPromoteFile()
            #expect(!FileReading.exists(FilePath(path)))
            let inspection = ServerInspector(server.settings, .heartbeat)
            #expect(try await inspection.queryRunningServer(by: soon()).isPrimary == false)

            let valid = JobToken()
            valid.allowRunningAsPrimary(until: time.now + .seconds(1000))
            let told = Witness(path)
            #expect(await promote(standby, valid, told))
            #expect(told.looks.first == false, "the file stood there before the last look at the lease")
            try await eventually("it is a primary") { try await inspection.queryRunningServer(by: soon()).isPrimary }

            _ = await standby.stop(.immediate, by: soon())
            #expect(await !promote(standby, valid, Witness(path)))
            #expect(!FileReading.exists(FilePath(path)), "the next server would find it")
        }
    }
}
