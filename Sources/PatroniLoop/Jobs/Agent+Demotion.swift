// Demotes a primary. PostgreSQL stops writing before the leader key is released.

import Logging
import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension Agent {
    func demote(_ demotion: Demotion) async throws(JobFailure) {
        switch demotion {
        case .graceful: try await handOver()
        case .offline: try await stopForGood(demotion.stopMode)
        case .immediate: try await endAndLetGo()
        case .toStandbyCluster: try await demoteToStandbyCluster()
        case .immediateWithoutKey:
            giveLeaseUp()
            try await stopForGood(demotion.stopMode)
        }
        lease.hasStoppedWriting()
        await parts.callbacks.stopped(as: memory.role)
    }

    /// Stops PostgreSQL, then releases the key. A server that hangs is killed, so that the next primary need not wait for it.
    func endAndLetGo() async throws(JobFailure) {
        try await parts.server.postmaster.stop(.immediate, by: now + Self.immediateLimit)
        await releaseKey(position: nil)
    }

    /// An immediate stop that takes longer becomes a kill: neither leaves a checkpoint behind.
    static let immediateLimit: Duration = .seconds(3)

    /// PostgreSQL is stopped in immediate mode this long before the lease ends, and killed a second before its end.
    static let hardStopMargin: Duration = .seconds(3)

    /// Stops PostgreSQL before the lease ends, in immediate mode when time runs out.
    func stopForGood(_ mode: StopMode) async throws(JobFailure) {
        var patience = now + .seconds(2)
        var end = patience + .seconds(2)
        if case .held(let until) = lease.claim {
            patience = max(until - Self.hardStopMargin, now + .milliseconds(500))
            end = max(until - .seconds(1), patience + .milliseconds(500))
        }
        do throws(JobFailure) {
            try await parts.server.postmaster.stop(mode, by: patience)
        } catch {
            log.error("PostgreSQL did not stop in time, stopping it the hard way: \(error)")
            try await parts.server.postmaster.stop(.immediate, by: max(end, now + .milliseconds(500)))
        }
    }

    /// The other site continues from this primary's last WAL record, so it must receive it: by streaming, or from the archive
    /// (HA-144, HA-407).
    private func demoteToStandbyCluster() async throws(JobFailure) {
        let isArchiving = await parts.server.archiver.isArchiving(by: now + .seconds(5))
        let ending = await stopAndHandOver(
            observation(of: cluster, job: nil), purpose: .becomingStandby(isArchiving: isArchiving))
        if case .stopFailed(let why) = ending { throw JobFailure(why) }
        guard isArchiving else {
            return log.info("Not archiving latest checkpoint WAL file. Archiving is not configured.")
        }
        do throws(JobFailure) {
            try await parts.server.archiver.archiveShutdownSegment(by: now + .seconds(60))
        } catch { log.error("Failed to archive WAL file with the shutdown checkpoint: \(error)") }
    }

    /// Writes a checkpoint while clients can still write, so that the stop itself is short; then a standby that has all WAL can
    /// take over.
    private func handOver() async throws(JobFailure) {
        await checkpointUnderLease()
        if case .stopFailed(let why) = await stopAndHandOver(observation(of: cluster, job: nil)) {
            throw JobFailure(why)
        }
    }

    /// Clients can write during the checkpoint, so the wait for it must end before the lease does.
    func checkpointUnderLease() async {
        let server = parts.server
        let deadline = now + settings.ttl
        let work = Task { () -> JobFailure? in
            do throws(JobFailure) { try await server.postmaster.checkpoint(by: deadline) } catch { return error }
            return nil
        }
        defer { work.cancel() }
        while now < deadline, !isLeaseEnding {
            let step = now + .milliseconds(250)
            guard let ended = await abandoning(by: step, time: parts.time, { await work.value }) else { continue }
            if let ended { log.warning("checkpoint before stopping failed, the stop takes longer: \(ended)") }
            return
        }
        log.warning("no time left for a checkpoint before stopping")
    }

    /// A leading primary has only time left to stop. In maintenance mode no standby takes over, so there is no such limit.
    var isLeaseEnding: Bool {
        if settings.isPaused { return false }
        if case .held(let until) = lease.claim { return now >= until - Self.hardStopMargin }
        return true
    }
}
