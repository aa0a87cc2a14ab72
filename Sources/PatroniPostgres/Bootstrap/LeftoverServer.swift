// A PostgreSQL server that a bootstrap method or a replica creation method has left running.

import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// A server that runs with the script's port, parameters and pg_hba.conf rules. The agent shuts it down and starts it
/// again with its own.
struct LeftoverServer: Sendable {
    private let postmaster: Postmaster
    private let binaries: PostgresBinaries

    /// Returns the running server, or nil if none was found. If the search is inconclusive, the next start fails.
    static func find(in dataDirectory: FilePath, binaries: PostgresBinaries) async -> LeftoverServer? {
        let search = await Postmaster.find(
            dataDirectory: dataDirectory, binaries: binaries, by: SystemTime().now + .seconds(10))
        guard case .found(let postmaster) = search else { return nil }
        return LeftoverServer(postmaster: postmaster, binaries: binaries)
    }

    /// Waits until the server is a primary. An earlier restart would discard a recovery target that only the script
    /// supplied.
    func waitForEndOfRecovery() async throws(PostmasterError) {
        let time = postmaster.time
        let reader = ControlDataReader(dataDirectory: postmaster.dataDirectory, binaries: binaries, time: time)
        while !Task.isCancelled, !postmaster.hasExited {
            // The status must be checked first, because the control file of a restored backup shows "in production"
            // until recovery has begun.
            let deadline = time.now + .seconds(10)
            if await postmaster.status(by: deadline) == .ready,
                (try? await reader.read(by: deadline))?.state == .inProduction
            {
                return
            }
            _ = await postmaster.process.waitForExit(by: time.now + .milliseconds(200), time: time)
        }
        throw PostmasterError("the server that the script started (pid \(postmaster.pid)) did not complete recovery")
    }

    /// Performs a fast shutdown and waits for it, unless the task is cancelled.
    func shutDown() async throws(PostmasterError) {
        let reason: String
        switch await postmaster.stop(.fast, by: .distantFuture) {
        case .stopped: return
        case .stillRunning: reason = "the operation was cancelled"
        case .failed(let text): reason = text
        }
        throw PostmasterError("could not stop the server that the script started (pid \(postmaster.pid)): \(reason)")
    }

    /// Requests an immediate shutdown, and waits for it briefly even if the task is cancelled.
    func abort() async {
        _ = await Task { await postmaster.stop(.immediate, by: postmaster.time.now + .seconds(10)) }.value
    }
}
