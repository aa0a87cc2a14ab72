// Creates, clones, compares and rewinds the data directories of model servers.

import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHA
import PatroniPorts
import PatroniSupport

extension SimulatedServer {
    func bootstrap(_ settings: BootstrapSettings) async throws(JobFailure) {
        guard await cancellableDelay(.seconds(1)...(.seconds(3))) else { throw JobFailure("cancelled") }
        if isDiskStalled { throw JobFailure("initdb failed") }
        try withPostgresServers { fleet throws(ModelFailure) in try fleet.createDatabase(on: id, at: world.now) }
        try await start(.primary, timeout: .seconds(3600))
        let isPrimary = { world.postgresServers[id].phase == .primary }
        guard await waitUntil(time.now + .seconds(3600), { isPrimary() || !world.postgresServers[id].hasPostmaster }),
            isPrimary()
        else {
            throw JobFailure("PostgreSQL ended before it accepted writes; its own log tells why")
        }
    }

    func setAsideFailedBootstrap() async {
        if agentProcess.isDead { return }
        world.killServer(member)
        try? world.postgresServers.removeData(on: id, at: world.now)
        world.members[member].savedConfiguration = nil
        world.members[member].seal = nil
        world.members[member].lastSeenDCSState = nil
    }

    func removeDataDirectory() async throws(JobFailure) {
        await simulateDiskWrite(.milliseconds(50)...(.seconds(1)))
        try checkJobToken()
        try withPostgresServers { fleet throws(ModelFailure) in try fleet.removeData(on: id, at: world.now) }
        world.members[member].savedConfiguration = nil
        world.members[member].lastSeenDCSState = nil
    }

    func confirmClone(by deadline: Moment) async -> Bool {
        if agentProcess.isDead || isDiskStalled { return false }
        world.members[member].isUnconfirmedClone = false
        return true
    }

    func canCloneWithoutLeader() async -> Bool { world.repositoryBackup != nil }

    func clone(from source: Member?) async throws(JobFailure) {
        if source == nil, let backup = world.repositoryBackup { return try await restore(backup) }
        guard let source, let from = world.postgresServers.server(named: source.name) else {
            throw JobFailure("there is no member to copy from, and no replica method that works without")
        }
        try await takeBaseBackup(from: from)
    }

    func clone(from remote: StandbyClusterSource) async throws(JobFailure) {
        guard let from = server(of: remote) else { throw JobFailure("there is no server to copy from") }
        try await takeBaseBackup(from: from)
    }

    private func restore(_ backup: ModelDataDirectory) async throws(JobFailure) {
        guard await cancellableDelay(.seconds(1)...(.seconds(12))), !isDiskStalled else {
            throw JobFailure("the backup was not restored")
        }
        try withPostgresServers { fleet throws(ModelFailure) in
            try fleet.replaceData(on: id, with: backup, at: world.now)
        }
        world.members[member].isUnconfirmedClone = true
        log("the backup is restored from the repository")
    }

    /// Takes a base backup and waits for it. Cancelling the task aborts the backup, but an agent crash does not.
    private func takeBaseBackup(from: ServerID) async throws(JobFailure) {
        if isDiskStalled { throw JobFailure("nothing can be written") }
        try withPostgresServers { fleet throws(ModelFailure) in try fleet.beginBaseBackup(on: id, at: world.now) }
        let copy = world.beginBaseBackup(member, from: from)
        let isEnded = await waitUntil(time.now + .seconds(36_000)) {
            world.members[member].baseBackupID != copy
        }
        if agentProcess.isDead { throw JobFailure("the agent is gone") }
        if !isEnded { world.members[member].baseBackupID = nil }
        if case .initialized = world.postgresServers.directory(of: id) { return }
        world.killServer(member)
        try? world.postgresServers.removeData(on: id, at: world.now)
        throw JobFailure(isEnded ? "no replica could be created" : "the creation of the replica was cancelled")
    }

    func divergence(from leader: Member) async -> Divergence {
        await divergence(from: world.postgresServers.server(named: leader.name))
    }

    func divergence(from remote: StandbyClusterSource) async -> Divergence {
        await divergence(from: server(of: remote))
    }

    private func divergence(from other: ServerID?) async -> Divergence {
        guard await cancellableDelay(.milliseconds(30)...(.milliseconds(300))), let other else {
            return .comparisonFailed("cancelled")
        }
        if isDiskStalled { return .comparisonFailed("the control data can't be read") }
        let found = world.postgresServers.divergence(of: id, from: other, at: world.now)
        log("compared with \(world.postgresServers[other].name): \(JobOutcome.divergenceChecked(found).text)")
        return found
    }

    /// Waits for as long as a fault delays the crash recovery of a stopped primary. Returns false if cancelled.
    private func waitForSingleUserRecovery() async -> Bool {
        let server = world.postgresServers[id]
        guard let span = world.members[member].crashRecoveryDuration ?? world.plan.slowness?.crashRecovery,
            !server.hasPostmaster, let files = server.files,
            files.state.wasPrimary, files.state.isUnclean, !files.hasBackupLabel
        else { return true }
        return await cancellableDelay(span...span)
    }

    func rewind(from leader: Member) async -> RewindOutcome {
        await rewind(from: world.postgresServers.server(named: leader.name))
    }

    /// Rewinds from the remote primary. A checkpoint is always requested first, because there is no way to determine
    /// whether the remote primary has written one since its promotion.
    func rewind(from remote: StandbyClusterSource) async -> RewindOutcome {
        let other = server(of: remote)
        if let other,
            !world.postgresServers.isReachable(other, from: id)
                || !world.postgresServers.checkpoint(other, at: world.now)
        {
            return .postponed("the remote primary does not answer")
        }
        return await rewind(from: other)
    }

    private func rewind(from other: ServerID?) async -> RewindOutcome {
        guard await cancellableDelay(.seconds(1)...(.seconds(8))), let other, await waitForSingleUserRecovery() else {
            return .cancelled
        }
        if isDiskStalled { return .failed("nothing can be written", isFinal: false) }
        let outcome = world.postgresServers.rewind(id, from: other, at: world.now)
        log("pg_rewind from \(world.postgresServers[other].name): \(outcome.text)")
        return outcome
    }
}
