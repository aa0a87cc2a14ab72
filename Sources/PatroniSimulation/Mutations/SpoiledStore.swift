// A DCS client with a deliberate bug.

import PatroniClusterModel
import PatroniDCSCore
import PatroniHA
import PatroniPorts
import PatroniSupport

/// Forwards every call to the simulated DCS, except where the bug applies.
struct SpoiledStore: ConfigurationStore {
    let inner: PathStore
    let world: World
    let life: Int
    let spoil: Spoil

    var kind: String { inner.kind }
    var abilities: StoreAbilities { inner.abilities }
    var changes: AsyncStream<StoreChange> { inner.changes }

    private var member: Int { world.lives[life].member }
    private var name: MemberName { world.members[member].name }

    // MARK: Injected bugs

    private func granted(_ outcome: LeaderKeyAnswer) -> LeaderKeyAnswer {
        if spoil == .silenceIsSuccess, case .unknown = outcome { return .held(for: world.lives[life].timings.ttl) }
        return outcome
    }

    private func settled(_ outcome: WriteOutcome) -> WriteOutcome {
        if spoil == .silenceIsRefusal, case .unknown = outcome { return .conflict }
        return outcome
    }

    func acquireLeader(by deadline: Moment) async -> LeaderKeyAnswer {
        await inner.acquireLeader(by: deadline)
    }

    func renewLeader(reporting status: ClusterStatus?, by deadline: Moment) async -> LeaderKeyAnswer {
        granted(await inner.renewLeader(reporting: status, by: deadline))
    }

    func writeSync(_ state: SyncState, ifVersion: KeyVersion?, by deadline: Moment) async -> WriteOutcome {
        let old = world.store.cluster.sync
        let isOurs = old.leader == name && state.leader == name
        let isShrinking = isOurs && state.standbys.count < old.standbys.count && ifVersion != nil
        if spoil == .forgetsToShrink, isShrinking { return .written(ifVersion) }
        if spoil == .keepsOldSyncKey, !isOurs, !old.isEmpty, ifVersion != nil { return .written(ifVersion) }
        if spoil == .namesBeforeKey, isShrinking {
            let names = SynchronousNames.all(state.standbys).text
            try? world.fleet.setNames(names, on: ServerID(member), at: world.now)
            world.happened(.namesLoosened(member))
            await world.pass(world.lives[life], .milliseconds(20))
        }
        return settled(await inner.writeSync(state, ifVersion: ifVersion, by: deadline))
    }

    func releaseLeader(position: LSN?, by deadline: Moment) async -> WriteOutcome {
        guard spoil == .strayRelease else { return await inner.releaseLeader(position: position, by: deadline) }
        let (world, name) = (world, name)
        world.after(world.chance.duration(.milliseconds(5)...(.seconds(4)))) {
            world.change { $0.freeLeaderKey(of: name) }
        }
        return .unknown(SimulatedKeys.silence)
    }

    func takeOver(_ sync: SyncState, ifVersion: KeyVersion, by deadline: Moment) async -> LeaderKeyAnswer {
        await inner.takeOver(sync, ifVersion: ifVersion, by: deadline)
    }

    func writeSuccessors(_ list: TakeoverList, ifVersion: KeyVersion?, by deadline: Moment) async -> WriteOutcome {
        let old = world.store.cluster.successors
        let isShrinking = old.isLed(by: name) && list.standbys.count < old.standbys.count
        if spoil == .dropsSuccessorsAlone, isShrinking {
            // The response must take some time, because the leader repeats the write for as long as the DCS shows the
            // old list.
            await world.pass(world.lives[life], .milliseconds(20))
            return .written(nil)
        }
        return await inner.writeSuccessors(list, ifVersion: ifVersion, by: deadline)
    }

    func succeed(
        _ leader: MemberName, writing successors: TakeoverList, ifVersion: KeyVersion, by deadline: Moment
    ) async -> LeaderKeyAnswer {
        let version = spoil == .succeedsOnAnyList ? world.store.cluster.successors.version ?? ifVersion : ifVersion
        return await inner.succeed(leader, writing: successors, ifVersion: version, by: deadline)
    }

    func claimInitialize(by deadline: Moment) async -> WriteOutcome {
        let outcome = await inner.claimInitialize(by: deadline)
        return spoil == .createsAnyway ? .written(nil) : outcome
    }

    // MARK: Forwarded operations

    func readCluster(by deadline: Moment) async throws(StoreFailure) -> Cluster {
        try await inner.readCluster(by: deadline)
    }
    func readNewest(by deadline: Moment) async throws(StoreFailure) -> Cluster {
        try await inner.readNewest(by: deadline)
    }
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
    /// Always fails, because the simulator does not model major upgrades.
    func writeUpgrade(_ plan: MajorUpgrade, over last: MajorUpgrade?, by deadline: Moment) async -> WriteOutcome {
        .unknown(StoreFailure(.unavailable, "\(kind) keeps no plans of upgrades"))
    }
    func writeFailsafe(_ members: [MemberName: String], by deadline: Moment) async -> WriteOutcome {
        await inner.writeFailsafe(members, by: deadline)
    }
    func writeFailover(_ request: FailoverRequest?, ifVersion: KeyVersion?, by deadline: Moment) async -> WriteOutcome {
        settled(await inner.writeFailover(request, ifVersion: ifVersion, by: deadline))
    }
    func writeConfiguration(_ values: JSONObject, ifVersion: KeyVersion?, by deadline: Moment) async -> WriteOutcome {
        settled(await inner.writeConfiguration(values, ifVersion: ifVersion, by: deadline))
    }
    func restoreConfiguration(_ values: JSONObject, by deadline: Moment) async -> WriteOutcome {
        settled(await inner.restoreConfiguration(values, by: deadline))
    }
    func writeInitialize(_ identifier: SystemIdentifier, by deadline: Moment) async -> WriteOutcome {
        await inner.writeInitialize(identifier, by: deadline)
    }
    func cancelInitialize(by deadline: Moment) async -> WriteOutcome { await inner.cancelInitialize(by: deadline) }
    func deleteCluster(by deadline: Moment) async -> WriteOutcome { await inner.deleteCluster(by: deadline) }
    func use(_ timings: StoreTimings) async { await inner.use(timings) }
    func close() async { await inner.close() }
}
