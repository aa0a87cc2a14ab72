// A DCS client with a deliberate bug.

import PatroniClusterModel
import PatroniDCSCore
import PatroniHA
import PatroniPorts
import PatroniSupport

/// Forwards every call to the simulated DCS, except where the bug applies.
struct FaultyDCS: DCSClient {
    let inner: PathBasedDCSClient
    let world: SimulationWorld
    let agentProcessID: Int
    let bug: InjectedBug

    var dcsType: String { inner.dcsType }
    var capabilities: DCSCapabilities { inner.capabilities }
    var changes: AsyncStream<DCSChange> { inner.changes }

    private var member: Int { world.agentProcesses[agentProcessID].memberIndex }
    private var name: MemberName { world.members[member].name }

    // MARK: Injected bugs

    private func treatingUnknownAsGranted(_ outcome: LeaderLockResponse) -> LeaderLockResponse {
        if bug == .timeoutTreatedAsSuccess, case .unknown = outcome {
            return .held(for: world.agentProcesses[agentProcessID].dcsTimings.ttl)
        }
        return outcome
    }

    private func treatingUnknownAsConflict(_ outcome: WriteOutcome) -> WriteOutcome {
        if bug == .timeoutTreatedAsRejection, case .unknown = outcome { return .conflict }
        return outcome
    }

    func acquireLeader(by deadline: Moment) async -> LeaderLockResponse {
        await inner.acquireLeader(by: deadline)
    }

    func renewLeader(reporting status: ClusterStatus?, by deadline: Moment) async -> LeaderLockResponse {
        if bug == .rebootedLeaderLosesLock, world.agentProcesses[agentProcessID].lease == .none { return .lostTo(nil) }
        return treatingUnknownAsGranted(await inner.renewLeader(reporting: status, by: deadline))
    }

    func writeSync(_ state: SyncState, ifVersion: KeyVersion?, by deadline: Moment) async -> WriteOutcome {
        let old = world.dcs.cluster.sync
        let isOurs = old.leader == name && state.leader == name
        let isShrinking = isOurs && state.standbys.count < old.standbys.count && ifVersion != nil
        if bug == .keepsRemovedStandbyInSync, isShrinking { return .written(ifVersion) }
        if bug == .keepsOldSyncKey, !isOurs, !old.isEmpty, ifVersion != nil { return .written(ifVersion) }
        if bug == .dropsStandbyBeforeSyncKey, isShrinking {
            let names = SynchronousNames.waitingForAll(of: state.standbys).settingValue
            try? world.postgresServers.setSynchronousNames(names, on: ServerID(member), at: world.now)
            world.fireTriggers(.synchronousStandbyDropped(member))
            await world.suspend(world.agentProcesses[agentProcessID], .milliseconds(20))
        }
        return treatingUnknownAsConflict(await inner.writeSync(state, ifVersion: ifVersion, by: deadline))
    }

    func releaseLeader(position: LSN?, by deadline: Moment) async -> WriteOutcome {
        guard bug == .delayedLockReleaseDeletesNewLock else {
            return await inner.releaseLeader(position: position, by: deadline)
        }
        let (world, name) = (world, name)
        world.schedule(after: world.random.duration(.milliseconds(5)...(.seconds(40)))) {
            world.mutateDCS { $0.deleteLeaderKey(ifHeldBy: name) }
        }
        // The delayed request was abandoned, and this retry succeeds.
        return await inner.releaseLeader(position: position, by: deadline)
    }

    func takeOver(_ sync: SyncState, ifVersion: KeyVersion, by deadline: Moment) async -> LeaderLockResponse {
        await inner.takeOver(sync, ifVersion: ifVersion, by: deadline)
    }

    func writeSuccessors(_ list: TakeoverList, ifVersion: KeyVersion?, by deadline: Moment) async -> WriteOutcome {
        let old = world.dcs.cluster.successors
        let isShrinking = old.isLed(by: name) && list.standbys.count < old.standbys.count
        if bug == .dropsSuccessorWithoutDCSWrite, isShrinking {
            // Delay the fake response so that simulated time advances. The leader retries this write until the
            // successor list changes, and would otherwise loop forever.
            await world.suspend(world.agentProcesses[agentProcessID], .milliseconds(20))
            return .written(nil)
        }
        return await inner.writeSuccessors(list, ifVersion: ifVersion, by: deadline)
    }

    func takeOver(
        from leader: MemberName, writing successors: TakeoverList, ifVersion: KeyVersion, by deadline: Moment
    ) async -> LeaderLockResponse {
        let version =
            bug == .takesOverOnOutdatedSuccessorList ? world.dcs.cluster.successors.version ?? ifVersion : ifVersion
        return await inner.takeOver(from: leader, writing: successors, ifVersion: version, by: deadline)
    }

    func claimInitialize(by deadline: Moment) async -> WriteOutcome {
        let outcome = await inner.claimInitialize(by: deadline)
        return bug == .bootstrapsAfterLosingRace ? .written(nil) : outcome
    }

    private func corrupting(_ cluster: Cluster) -> Cluster {
        var cluster = cluster
        switch bug {
        case .keepsClaimsPrivate: cluster.claim = world.agentProcesses[agentProcessID].privateClaim
        case .ignoresPlanVersions: cluster.planVersions = nil
        case .ignoresPlansOfOtherMembers where cluster.restore?.leader ?? name != name:
            (cluster.restore, cluster.planVersions) = (nil, nil)
        default: break
        }
        return cluster
    }

    func readCluster(by deadline: Moment) async throws(DCSError) -> Cluster {
        corrupting(try await inner.readCluster(by: deadline))
    }

    func readLatestCluster(by deadline: Moment) async throws(DCSError) -> Cluster {
        corrupting(try await inner.readLatestCluster(by: deadline))
    }

    func write<Value: OperationKeyValue>(_ value: Value, over last: Value?, by deadline: Moment) async -> WriteOutcome {
        if bug == .keepsClaimsPrivate, let claim = value as? ClusterOperation {
            world.agentProcesses[agentProcessID].privateClaim = claim
            return .written(nil)
        }
        let outcome = await inner.write(value, over: last, by: deadline)
        return outcome.isWritten && [.ignoresPlanVersions, .ignoresPlansOfOtherMembers].contains(bug)
            ? .written(nil) : outcome
    }

    // MARK: Forwarded operations

    func publishMember(_ value: JSONObject, by deadline: Moment) async -> WriteOutcome {
        await inner.publishMember(value, by: deadline)
    }
    func removeMember(by deadline: Moment) async -> WriteOutcome { await inner.removeMember(by: deadline) }
    func writeStatus(_ status: ClusterStatus, by deadline: Moment) async -> WriteOutcome {
        await inner.writeStatus(status, by: deadline)
    }
    func claimTimeline(_ timeline: Timeline, after last: Timeline?, by deadline: Moment) async -> WriteOutcome {
        await inner.claimTimeline(timeline, after: last, by: deadline)
    }
    func writeHistory(_ history: TimelineHistory, over last: TimelineHistory?, by deadline: Moment) async
        -> WriteOutcome
    {
        await inner.writeHistory(history, over: last, by: deadline)
    }
    func writeFailsafe(_ members: [MemberName: String], by deadline: Moment) async -> WriteOutcome {
        await inner.writeFailsafe(members, by: deadline)
    }
    func writeFailover(_ request: FailoverRequest?, ifVersion: KeyVersion?, by deadline: Moment) async -> WriteOutcome {
        treatingUnknownAsConflict(await inner.writeFailover(request, ifVersion: ifVersion, by: deadline))
    }
    func writeConfiguration(_ values: JSONObject, ifVersion: KeyVersion?, by deadline: Moment) async -> WriteOutcome {
        treatingUnknownAsConflict(await inner.writeConfiguration(values, ifVersion: ifVersion, by: deadline))
    }
    func restoreConfiguration(_ values: JSONObject, by deadline: Moment) async -> WriteOutcome {
        treatingUnknownAsConflict(await inner.restoreConfiguration(values, by: deadline))
    }
    func writeInitialize(_ identifier: SystemIdentifier, by deadline: Moment) async -> WriteOutcome {
        await inner.writeInitialize(identifier, by: deadline)
    }
    func cancelInitialize(by deadline: Moment) async -> WriteOutcome { await inner.cancelInitialize(by: deadline) }
    func deleteCluster(by deadline: Moment) async -> WriteOutcome { await inner.deleteCluster(by: deadline) }
    func apply(_ timings: DCSTimings) async { await inner.apply(timings) }
    func close() async { await inner.close() }
}
