// A restored data directory with a recovery target: the target is honoured, or PostgreSQL is not started.

import Logging
import PatroniPlatform
import PatroniPorts

extension LocalDatabase {
    func pendingRecoveryTarget(_ server: LocalServer) async -> RecoveryTarget? {
        await offPool { RecoveryTarget.pending(in: server.files) }
    }

    /// Does nothing unless a point-in-time recovery is pending.
    ///
    /// - Throws: If the recovery fails, or if the server is to replicate from another one, which would carry it past the
    ///   target.
    func completeRestore(_ server: LocalServer, before start: ServerStart) async throws(JobFailure) {
        guard let target = await pendingRecoveryTarget(server) else { return }
        if case .standby(let upstream) = start, upstream != .nobody {
            throw JobFailure(
                "cannot start as a replica: the restored data directory has a recovery target (\(target)). To recover the "
                    + "cluster to that point, stop all other members and restart this agent. To replicate instead, remove "
                    + "the target from \"\(server.files.automaticConfiguration)\"")
        }
        try await correctAccess()
        log.warning("starting point-in-time recovery of the restored data directory (\(target))")
        isLaunching = true
        defer { isLaunching = false }
        do throws(JobFailure) {
            try await PointInTimeRecovery(server: server, programs: programs, time: time).run(to: target)
        } catch { throw JobFailure("could not recover to \(target): \(error)") }
        log.warning("point-in-time recovery is complete; PostgreSQL continues on a new timeline")
        // The first write of the configuration removes what is left, with a warning that would mislead here.
        _ = await offPool { try? ServerFileWriter(files: server.files).stripAutomaticConfiguration() }
    }

    /// A replica creation method might restore with a target, but its result is meant to follow the leader.
    func discardRecoveryTarget() async throws(JobFailure) {
        guard let server = try? await server(), await pendingRecoveryTarget(server) != nil else { return }
        do throws(FileError) { try await ServerConfiguration(server).removeRecovery() } catch {
            throw JobFailure(error.description)
        }
    }
}
