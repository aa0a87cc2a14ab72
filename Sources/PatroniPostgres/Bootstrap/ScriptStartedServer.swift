// A PostgreSQL server that a bootstrap method or a replica creation method has left running.

import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// A PostgreSQL server that a custom script has started with the script's own port, parameters and pg_hba.conf rules.
/// The agent shuts the server down and restarts it with the agent's configuration.
struct ScriptStartedServer: Sendable {
    private let postmaster: Postmaster
    private let binaries: PostgresBinaries

    /// Returns the server that is running in the data directory, or nil if none was found. An inconclusive search also
    /// returns nil, and the next attempt to start PostgreSQL then fails.
    static func find(in dataDirectory: FilePath, binaries: PostgresBinaries) async -> ScriptStartedServer? {
        let search = await Postmaster.find(
            dataDirectory: dataDirectory, binaries: binaries, by: SystemClock().now + .seconds(10))
        guard case .found(let postmaster) = search else { return nil }
        return ScriptStartedServer(postmaster: postmaster, binaries: binaries)
    }

    /// Waits until the server has finished recovery and is a primary. An earlier restart would lose the recovery
    /// target, which is known only to the bootstrap script.
    func waitForEndOfRecovery() async throws(PostmasterError) {
        let time = postmaster.time
        let reader = ControlDataReader(dataDirectory: postmaster.dataDirectory, binaries: binaries, time: time)
        while !Task.isCancelled, !postmaster.hasExited {
            // Check that the postmaster is ready before reading the control file. The control file of a restored backup
            // also shows "in production" until recovery has begun.
            let deadline = time.now + .seconds(10)
            if await postmaster.status(by: deadline) == .ready,
                (try? await reader.read(by: deadline))?.state == .inProduction
            {
                return
            }
            _ = await postmaster.process.waitForExit(by: time.now + .milliseconds(200), time: time)
        }
        throw PostmasterError(
            "the PostgreSQL server started by the script (PID \(postmaster.pid)) did not complete recovery")
    }

    /// Performs a fast shutdown and waits for it, unless the task is cancelled.
    func shutDown() async throws(PostmasterError) {
        let reason: String
        switch await postmaster.stop(.fast, by: .distantFuture) {
        case .stopped: return
        case .stillRunning: reason = "the operation was cancelled"
        case .failed(let text): reason = text
        }
        throw PostmasterError(
            "could not stop the PostgreSQL server started by the script (PID \(postmaster.pid)): \(reason)")
    }

    /// Requests an immediate shutdown, and waits for it briefly even if the task is cancelled.
    func shutDownImmediately() async {
        _ = await Task { await postmaster.stop(.immediate, by: postmaster.time.now + .seconds(10)) }.value
    }
}
