// A member's simulated PostgreSQL as seen by its agent. It adds the latency of queries and operations to the server
// model in `ModelPostgresServers`.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

struct SimulatedServer: AllServerCapabilities {
    let world: SimulationWorld
    let agentProcessID: Int

    var agentProcess: SimulatedAgentProcess { world.agentProcesses[agentProcessID] }
    var member: Int { agentProcess.memberIndex }
    var id: ServerID { ServerID(agentProcess.memberIndex) }
    var changeEvents: AsyncStream<Void> { agentProcess.postmasterExits }
    var time: SimulatedTime { SimulatedTime(world: world, agentProcessID: agentProcessID) }
    var isDiskStalled: Bool { world.members[member].isDiskStalled }

    func globalTime(_ deadline: Moment) -> Moment { world.members[member].clock.globalTime(atLocal: deadline) }

    /// Waits for a random time in `span`. Returns false if the task was cancelled or the agent died.
    func cancellableDelay(_ span: ClosedRange<Duration>) async -> Bool {
        let delay = world.random.duration(span)
        await world.sleep(agentProcess, until: world.now + delay)
        return !Task.isCancelled && !agentProcess.isDead
    }

    /// Waits for a random time in `span`, even if the task is cancelled.
    func uninterruptibleDelay(_ span: ClosedRange<Duration>) async {
        await world.suspend(agentProcess, world.random.duration(span))
    }

    /// Simulates a disk write, which cannot be cancelled and does not complete while the disk is stalled.
    func simulateDiskWrite(_ span: ClosedRange<Duration>) async {
        await uninterruptibleDelay(span)
        while isDiskStalled, !agentProcess.isDead { await world.suspend(agentProcess, .milliseconds(500)) }
    }

    /// Throws if the agent is dead or the current job was cancelled. If `asPrimary` is true, also throws if the lease
    /// has expired. Call it immediately before each change to the server.
    func checkJobToken(asPrimary: Bool = false) throws(JobFailure) {
        if agentProcess.isDead { throw JobFailure("the agent is gone") }
        if let refusal = JobToken.current.reasonToAbort(at: time.now, asPrimary: asPrimary) {
            throw JobFailure(refusal)
        }
    }

    /// Waits for as long as the disk is stalled, as a disk operation would.
    private func waitForDisk() async {
        while isDiskStalled, !agentProcess.isDead, !Task.isCancelled {
            await world.sleep(agentProcess, until: world.now + .milliseconds(500))
        }
    }

    /// Waits until `condition` is true. Returns false at the deadline or if the task was cancelled.
    func waitUntil(_ deadline: Moment, _ condition: () -> Bool) async -> Bool {
        let end = globalTime(deadline)
        while !agentProcess.isDead {
            world.postgresServers.advance(to: world.now)
            if condition() { return true }
            if world.now >= end || Task.isCancelled { return false }
            let change = world.postgresServers.nextChange(of: id) ?? world.now + .milliseconds(200)
            let next = min(end, max(change, world.now + .milliseconds(1)))
            await world.sleep(agentProcess, until: next)
        }
        return false
    }

    // MARK: Monitoring

    func observe(leaderTimeline: Timeline?, by deadline: Moment) async -> ServerObservation {
        await uninterruptibleDelay(.microseconds(300)...(.milliseconds(3)))
        await waitForDisk()
        world.postgresServers.advance(to: world.now)
        if world.postgresServers[id].isFrozen, world.postgresServers[id].hasPostmaster {
            let rest = globalTime(deadline) - world.now
            if rest > .zero { await world.suspend(agentProcess, rest) }
        }
        guard !agentProcess.isDead else {
            return ServerObservation(directory: .inaccessible("the agent is gone"), status: .stopped)
        }
        if world.members[member].baseBackupID != nil, world.members[member].baseBackupAgentProcessID != agentProcessID {
            return ServerObservation(
                directory: .inaccessible("a program of an earlier agent works there"), status: .stopped)
        }
        let status = status
        var look = ServerObservation(
            directory: world.postgresServers.directory(of: id), status: status,
            slotLSNs: status.loginRefusal == nil ? world.postgresServers.slotPositions(of: id) : [:],
            timelineOrigin: world.postgresServers.timelineStart(of: id))
        (look.hasPromotionRequest, look.isSuspended) = (isPromoting, world.members[member].isSuspended)
        if case .converted(let identifier)? = world.members[member].stagedData[.upgrade]?.state {
            (look.directory, look.stagedUpgradedClusterID) = (
                .inaccessible("an upgrade is being completed"), identifier
            )
        }
        look.isUnconfirmedClone = world.members[member].isUnconfirmedClone
        look.timelineContinuation = world.plan.seed % 2 == 1 ? nil : .desirable
        return look
    }

    func readStatusForRESTAPI(leaderTimeline: Timeline?, by deadline: Moment) async -> ServerStatusQueryResult {
        let asked = world.members[member].clock.localTime(atGlobal: world.now)
        let status = await observe(leaderTimeline: leaderTimeline, by: deadline).status
        if world.postgresServers[id].isAwaitingSnapshot {
            return ServerStatusQueryResult(
                status: .unresponsive("the database system is starting up"), requestedAt: asked)
        }
        if rejectsLogins { return ServerStatusQueryResult(status: nil, requestedAt: asked) }
        let senders = (world.postgresServers.replicationStatuses(of: id) ?? []).map {
            WalSender(
                user: nil, applicationName: $0.name.text, clientAddress: nil, state: nil, syncState: $0.syncState,
                syncPriority: 0)
        }
        return ServerStatusQueryResult(status: status, walSenders: senders, requestedAt: asked)
    }

    func isStorageWritable(by deadline: Moment) async -> Bool { await waitUntil(deadline) { !isDiskStalled } }
    // The model has neither free space nor an archiver.
    func hasRoom(by deadline: Moment) async -> Bool { true }
    func isArchiverStalled() -> Bool { false }

    func shutdownCheckpoint(by deadline: Moment) async -> ShutdownCheckpoint? {
        await uninterruptibleDelay(.milliseconds(1)...(.milliseconds(8)))
        if isDiskStalled || agentProcess.isDead { return nil }
        world.postgresServers.advance(to: world.now)
        return world.postgresServers.shutdownCheckpoint(of: id)
    }

    func endOfWAL(by deadline: Moment) async -> LSN? {
        await uninterruptibleDelay(.milliseconds(1)...(.milliseconds(8)))
        if isDiskStalled || agentProcess.isDead { return nil }
        world.postgresServers.advance(to: world.now)
        return world.postgresServers[id].files?.wal.end
    }

    func history(of timeline: Timeline, by deadline: Moment) async -> TimelineHistory? {
        await world.suspend(agentProcess, .milliseconds(2))
        world.postgresServers.advance(to: world.now)
        return isDiskStalled ? nil : world.postgresServers.history(of: timeline, on: id)
    }

    func synchronousStatus(by deadline: Moment) async -> SynchronousStatus? {
        if rejectsLogins { return nil }
        await uninterruptibleDelay(.milliseconds(1)...(.milliseconds(3)))
        if world.postgresServers[id].isFrozen, world.postgresServers[id].hasPostmaster {
            let rest = globalTime(deadline) - world.now
            if rest > .zero { await world.suspend(agentProcess, rest + .milliseconds(1)) }
            return nil
        }
        world.postgresServers.advance(to: world.now)
        return agentProcess.isDead ? nil : world.postgresServers.synchronousStatus(of: id)
    }

    func compareRecoverySettings(with upstream: Upstream, by deadline: Moment) async -> RecoverySettingsStatus {
        await world.suspend(agentProcess, .microseconds(100))
        return world.postgresServers[id].upstream == server(for: upstream) ? .upToDate : .needsReload
    }

    func configuredUpstream() async -> Upstream {
        Upstream(member: world.postgresServers[id].upstream.map { Member(name: world.postgresServers[$0].name) })
    }

    func server(for upstream: Upstream) -> ServerID? {
        switch upstream {
        case .nobody: nil
        case .member(let member): world.postgresServers.server(named: member.name)
        case .remote(let remote): server(of: remote)
        }
    }

    /// Returns the model server that a standby cluster streams from, or nil if the source is a WAL archive.
    func server(of remote: StandbyClusterSource) -> ServerID? { remote.hasRemoteServer ? world.remoteSiteServer : nil }

    // MARK: Synchronous standbys

    func setSynchronousNames(_ names: SynchronousStandbyNamesSource, by deadline: Moment) async throws(JobFailure) {
        world.postgresServers.advance(to: world.now)
        if agentProcess.isDead { throw JobFailure("the agent is gone") }
        agentProcess.synchronousSettings.order(names)
        let text = standbyNamesToWrite()
        if world.postgresServers[id].synchronousStandbyNames != text { try await write(names: text) }
        guard text?.isEmpty == false, world.postgresServers[id].hasPostmaster,
            world.plan.injectedBug != .trustsStandbyNamesTooEarly
        else { return }
        let end = time.now + .milliseconds(400)
        if !(await waitUntil(min(deadline, end), { world.postgresServers.commitsWaitForStandbys(on: id) })) {
            throw JobFailure("the checkpointer is busy, and commits don't wait")
        }
    }

    /// Returns the value that a write of the configuration files gives `synchronous_standby_names`.
    func standbyNamesToWrite() -> String? {
        let inFile = SynchronousStandbySettings.Values(standbyNames: world.postgresServers[id].synchronousStandbyNames)
        agentProcess.synchronousSettings.inherit(inFile)
        return agentProcess.synchronousSettings.values(configured: .init(), agentProcess.clusterSettings)?.standbyNames
    }

    func write(names text: String?) async throws(JobFailure) {
        let before = world.postgresServers[id].synchronousStandbyNames
        if isDiskStalled { throw JobFailure("the configuration can't be written") }
        // Queries report the new names immediately, but each server process applies them only when it rereads its
        // configuration.
        let takes = world.random.duration(.zero...(.milliseconds(80)))
        let busy = world.random.chance(10) ? world.random.duration(.seconds(1)...(.seconds(40))) : .zero
        try withPostgresServers { fleet throws(ModelFailure) in
            try fleet.setSynchronousNames(text, on: id, takes: takes, busy: busy, at: world.now)
        }
        world.trace.addToHash(world.now, .member(member), named: text ?? "")
        log("synchronous_standby_names = '\(text ?? "")'")
        world.fireTriggers(.standbyNamesSet(member))
        if Self.dropsSynchronousStandby(text, comparedWith: before) {
            world.fireTriggers(.synchronousStandbyDropped(member))
        }
        if world.postgresServers[id].hasPostmaster {
            await world.suspend(agentProcess, .milliseconds(100))
            if !agentProcess.isDead { _ = world.postgresServers.commit(on: id, at: world.now) }
        }
    }

    /// Returns whether commits no longer wait for all of the standbys that they waited for before.
    static func dropsSynchronousStandby(_ text: String?, comparedWith before: String?) -> Bool {
        guard let before = SynchronousNames(parsing: before ?? ""), let after = SynchronousNames(parsing: text ?? "")
        else { return false }
        return after.requiredConfirmations < before.requiredConfirmations
            || before.names.contains { !after.names.contains($0) }
    }

    // MARK: Operations with little effect on the model

    func apply(_ settings: PostgresSettings, cluster: ClusterSettings, force: Bool) async {
        // Record the start of maintenance mode before the simulated disk write, because the real agent notifies the
        // fencer and the watchdog first. The end of maintenance mode is recorded during an HA cycle instead.
        if cluster.isPaused {
            (agentProcess.isInMaintenanceMode, world.members[agentProcess.memberIndex].wasInMaintenanceMode) = (
                true, true
            )
        }
        agentProcess.clusterSettings = cluster
        await world.suspend(agentProcess, .milliseconds(5))
        await waitForDisk()
        guard world.postgresServers[id].hasPostmaster, !agentProcess.isDead else { return }
        let names = standbyNamesToWrite()
        if names != world.postgresServers[id].synchronousStandbyNames { try? await write(names: names) }
    }

    func reconcileSlots(_ desired: SlotRequirements, by deadline: Moment) async {}

    func reconnectWALReceiverNow() async {
        if agentProcess.isDead { return }
        world.postgresServers.wakeReceiver(id, at: world.now)
    }
}
