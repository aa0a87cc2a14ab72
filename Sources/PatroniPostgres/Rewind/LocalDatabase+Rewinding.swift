// Finds out whether this server's WAL diverges from the leader's, and rewinds it.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension LocalDatabase {
    /// Compares this server's WAL with the leader's history. A crashed server first recovers, as only recovery finds the end of
    /// its WAL (HA-077, HA-235).
    package func divergence(from leader: Member) async -> Divergence {
        guard let endpoint = leader.endpoint else { return .unknown("\(leader.name) has not said where it is") }
        return await divergence(from: ServerAddress(endpoint), called: leader.name.text)
    }

    package func divergence(from remote: RemoteSource) async -> Divergence {
        guard let address = ServerAddress(remote) else { return .unknown("standby_cluster names no server") }
        return await divergence(from: address, called: "the remote primary")
    }

    private func divergence(from leader: ServerAddress, called name: String) async -> Divergence {
        guard let server = try? await server() else {
            return .unknown("the version of the data directory is not known")
        }
        let rewind = Rewind(server: server, programs: programs, logger: log, time: time)
        guard let (position, isStopped) = await localPosition(rewind) else {
            return .unknown("PostgreSQL has crashed, and where its WAL ends can't be found out")
        }
        switch await rewind.check(position, isStopped: isStopped, against: leader, by: time.now + .seconds(10)) {
        case .same:
            // For the former primary the change of leader is over: that nothing was lost is worth knowing, too.
            if isStopped, case .formerPrimary = position { await preserveLostWAL(comparedWith: leader, called: name) }
            if !isStopped { await eraseTornRecord(server, leader: leader) }
            return .none
        case .diverged(let why):
            log.warning("this server has diverged from \(name): \(why)")
            return .diverged
        case .forked(let why):
            log.error("this server has another timeline of the same number as \(name): \(why)")
            return .needsCopy(why)
        case .dependsOnCheckpointEnd: return .unknown("the end of our last checkpoint is not known")
        case .unknown(let why): return .unknown(why)
        }
    }

    /// Stops a replica that waits for the rest of a ``TornRecord``, and erases the record. The HA loop starts the replica again.
    private func eraseTornRecord(_ server: LocalServer, leader: ServerAddress) async {
        let deadline = time.now + .seconds(5)
        guard let running = try? await inspection.running(by: deadline), let standby = running.standby,
            standby.position > standby.replayed, let size = await segmentSize(by: deadline),
            let record = await TornRecord.find(
                on: running, segmentSize: size, leader: settings.replicationConnection(to: leader), by: deadline,
                time: time),
            // restore_command can bring the record back, and that must not cause a restart loop.
            record != erasedRecord
        else { return }
        log.warning("restarting PostgreSQL to discard the incomplete WAL record at \(record.position)")
        do throws(JobFailure) { try await stop(.fast, by: time.now + .seconds(60)) } catch {
            return log.error("\(error)")
        }
        // Replay must not have passed the record between the query and the shutdown.
        guard let control = try? await reader.read(by: time.now + .seconds(2)),
            control.state == .shutDownInRecovery, (control.minimumRecoveryEnd ?? .zero) <= record.position
        else { return }
        erasedRecord = record
        do throws(FileError) {
            try await offPool { () throws(FileError) in try record.erase(in: server.files.wal) }
        } catch { log.error("\(error)") }
    }

    private func localPosition(_ rewind: Rewind) async -> (LocalPosition, isStopped: Bool)? {
        if let running = try? await inspection.running(by: time.now + .seconds(2)) {
            return LocalPosition(running).map { ($0, isStopped: false) }
        }
        guard let control = try? await reader.read(by: time.now + .seconds(2)) else { return nil }
        if let position = LocalPosition(control) { return (position, isStopped: postmaster?.hasExited ?? true) }
        let isGone = await Postmaster.terminateLeftovers(
            dataDirectory: settings.dataDirectory, programs: programs, by: time.now + .seconds(10), time: time)
        guard isGone, control.allowsRewind, postmaster?.hasExited ?? true else { return nil }
        do throws(JobFailure) { try await correctAccess() } catch { log.error("\(error)") }
        await removeBlankLockFiles()
        log.info("doing crash recovery in a single user mode")
        if let problem = await rewind.recoverInSingleUserMode() { log.error("\(problem)") }
        let recovered = try? await reader.read(by: time.now + .seconds(2))
        return recovered.flatMap { LocalPosition($0) }.map { ($0, isStopped: true) }
    }

    package func rewind(from leader: Member) async -> RewindOutcome {
        guard let endpoint = leader.endpoint else { return .notNow("\(leader.name) has not said where it is") }
        return await rewind(from: ServerAddress(endpoint)) { _, _ in nil }
    }

    package func rewind(from remote: RemoteSource) async -> RewindOutcome {
        guard let address = ServerAddress(remote) else { return .notNow("standby_cluster names no server") }
        return await rewind(from: address) { rewind, address in
            await rewind.checkpoint(on: address).map { "Can not use remote_member for rewind: \($0)" }
        }
    }

    /// `obstacle`: why the source can't be used just now.
    private func rewind(
        from source: ServerAddress, unless obstacle: (Rewind, ServerAddress) async -> String?
    ) async -> RewindOutcome {
        guard let server = try? await server() else { return .notNow("the version of the data directory is not known") }
        let rewind = Rewind(server: server, programs: programs, logger: log, time: time)
        var outcome: RewindOutcome
        if let problem = await obstacle(rewind, source) {
            outcome = .notNow(problem)
        } else if waitsForSpace, let path = await offPool({ FullVolume.find(server.files) }) {
            outcome = .notNow("the volume of \"\(path)\" is full")
        } else {
            await removeBlankLockFiles()
            outcome = await rewind.run(from: source) {
                await self.preserveLostWAL(comparedWith: source, called: "\(source)")
            }
            recovery = nil
            written = Parameters()
        }
        // Only another run can finish a partial rewind. If that run lacks WAL, it fails for good.
        if waitsForSpace, case .failed(let why, _) = outcome, FullVolume.isReported(in: why) {
            outcome = .failed(why, isFinal: false)
        }
        rewindObstacle =
            switch outcome {
            case .notNow(let why), .failed(let why, isFinal: false): why
            case .rewound, .cancelled, .failed: nil
            }
        return outcome
    }

    /// If a failed rewind is allowed to delete the data directory, that frees the space without an operator.
    private var waitsForSpace: Bool {
        !cluster.removeDataDirectoryOnRewindFailure && !cluster.removeDataDirectoryOnDivergedTimelines
    }
}
