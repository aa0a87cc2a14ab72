// Gives up a leader whose shutdown does not end, because the rules do not replace a primary while it is stopping.

import Logging
import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// A slow shutdown is not interrupted, unless an operator requests a failover, only this member's storage or server has
/// stalled, or a session keeps an exiting agent from handing over.
final class StalledShutdownMonitor {
    private static let interval: Duration = .seconds(2)

    /// When the local storage last completed a test write, or when the shutdown began.
    private var storageWorkedAt: Moment?
    /// The highest LSN of a replica at the previous check of the sessions.
    private var lastReplicatedLSN: LSN?

    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let postgres: PostgresStateCache
    private let postgresObserver: PostgresObserver
    private let ruleState: RuleStateHolder
    private let observations: ObservationBuilder
    private let factFetcher: FactFetcher
    private let lease: LeaseStatus
    private let leaseKeeper: LeaseKeeper
    private let dcs: any DCSClient
    private let postmaster: any PostmasterControl
    private let monitor: any ServerMonitoring
    private let time: any TimeSource
    private let log: Logger

    init(
        config: ActiveConfiguration, cluster: ClusterCache, postgres: PostgresStateCache,
        postgresObserver: PostgresObserver, ruleState: RuleStateHolder,
        observations: ObservationBuilder, factFetcher: FactFetcher, lease: LeaseStatus, leaseKeeper: LeaseKeeper,
        dcs: any DCSClient, postmaster: any PostmasterControl, monitor: any ServerMonitoring, time: any TimeSource,
        log: Logger
    ) {
        self.config = config
        self.cluster = cluster
        self.postgres = postgres
        self.postgresObserver = postgresObserver
        self.ruleState = ruleState
        self.observations = observations
        self.factFetcher = factFetcher
        self.lease = lease
        self.leaseKeeper = leaseKeeper
        self.dcs = dcs
        self.postmaster = postmaster
        self.monitor = monitor
        self.time = time
        self.log = log
    }

    private var me: MemberName { config.memberName }
    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    /// Monitors a shutdown until the returned task is cancelled. The task returns true if it has stopped PostgreSQL in
    /// immediate mode and released the leader lock.
    func start(isolation: isolated any Actor = #isolation) -> Task<Bool, Never> {
        let (began, earlierRequest) = (now, cluster.lastKnown?.failover)
        (storageWorkedAt, lastReplicatedLSN) = (began, nil)
        return Task {
            let probing = Task { await probeStorage(isolation: isolation) }
            defer { probing.cancel() }
            await time.sleep(until: (postgres.unresponsiveSince ?? began) + settings.ttl / 2)
            while !Task.isCancelled, lease.isValid {
                if let reason = await reasonToGiveUp(since: began, ignoring: earlierRequest, isolation: isolation),
                    !Task.isCancelled, lease.isValid
                {
                    log.error("stopping PostgreSQL in immediate mode and releasing the leader lock: \(reason)")
                    // The caller cancels this task as soon as PostgreSQL has exited.
                    return await Task { await giveUp(isolation: isolation) }.value
                }
                await time.sleep(until: now + Self.interval)
            }
            return false
        }
    }

    /// Waits until the leader lock should be released before the shutdown checkpoint, and returns the end of the WAL. Returns
    /// nil if the stop has a result first, or the task is cancelled.
    ///
    /// Patroni's lock can expire after the same time, because it is not renewed during an exit or a demotion without the DCS.
    /// This member's lock might never expire, because it can share its DCS session with the member key.
    func waitForEarlyHandover(during stop: ShutdownFence.StopResult, isolation: isolated any Actor = #isolation) async
        -> LSN?
    {
        var heldSince: Moment?
        repeat {
            heldSince = lease.isValid || cluster.current?.leaderName == me ? heldSince ?? now : nil
            // A restart or a switchover waits for the checkpoint, because the server would otherwise need a rewind.
            guard !lease.isValid || observations.current().isAgentShuttingDown,
                let heldSince, now - heldSince >= settings.ttl - settings.loopWait,
                let end = await endOfWALThatSuccessorHas(isolation: isolation), stop.resolvedValue == nil
            else { continue }
            log.warning("releasing the leader lock during a slow shutdown, because a replica has all WAL")
            return end
        } while await stop.value(by: now + Self.interval, time: time) == nil && !Task.isCancelled
        return nil
    }

    private func probeStorage(isolation: isolated any Actor) async {
        while true {
            await time.sleep(until: now + Self.interval)
            if Task.isCancelled { return }
            if await monitor.isStorageWritable(by: now + settings.ttl) { storageWorkedAt = now }
        }
    }

    /// The request that has caused this shutdown is no reason to interrupt it.
    private func reasonToGiveUp(
        since began: Moment, ignoring earlierRequest: FailoverRequest?, isolation: isolated any Actor
    ) async -> String? {
        guard let state = try? await dcs.readCluster(by: now + Self.interval), state.leaderName == me else {
            return nil
        }
        let observation = observations.observation(of: .cluster(state))
        if Situation(observation, ruleState.current, CycleFacts()).isFailoverToOtherMemberRequested,
            state.failover != earlierRequest
        {
            return "a manual failover has been requested"
        }
        if observation.isAgentShuttingDown, await !postmaster.isFenced() {
            // No HA cycle observes PostgreSQL while the agent exits.
            await postgresObserver.refresh()
            // The lock of an exiting Patroni can expire after the same time.
            if now - began >= settings.ttl - settings.loopWait,
                await areOnlySessionsLeft(observation, isolation: isolation)
            {
                return "a session has not exited, and another member can take over"
            }
        }
        guard hasStorageStalled || isServerUnresponsive,
            await situationWithPeers(observation, isolation: isolation).shouldAbandonStalledShutdown
        else { return nil }
        if hasStorageStalled { return "the storage has completed no write for ttl, and another member can take over" }
        return await isServerHung() ? "PostgreSQL shows no activity, and another member can take over" : nil
    }

    /// Whether the shutdown is waiting for sessions, a successor exists, and no WAL has reached it since the previous call.
    private func areOnlySessionsLeft(_ observation: Observation, isolation: isolated any Actor) async -> Bool {
        // The title of a logical sender can look like that of a session. Senders have their own limits.
        guard await postmaster.isShutdownWaitingForSessions(ignoringWALSenders: true) else { return false }
        let situation = await situationWithPeers(observation, isolation: isolation)
        let replicated = situation.runningReplicas.compactMap(\.server.position).max()
        return exchange(&lastReplicatedLSN, with: replicated) == replicated && situation.shouldAbandonStalledShutdown
    }

    /// Returns the end of the WAL if this server will never commit again, and a promotion would lose none of its commits.
    private func endOfWALThatSuccessorHas(isolation: isolated any Actor) async -> LSN? {
        guard await postmaster.isFenced(),
            let state = try? await dcs.readCluster(by: now + Self.interval), state.leaderName == me,
            let end = await monitor.endOfWAL(by: now + settings.retryTimeout)
        else { return nil }
        let situation = await situationWithPeers(observations.observation(of: .cluster(state)), isolation: isolation)
        return situation.hasSuccessor(withWALUpTo: end) ? end : nil
    }

    /// Queries the status of the other members, and the storage of the running replicas.
    private func situationWithPeers(_ observation: Observation, isolation: isolated any Actor) async -> Situation {
        var facts = CycleFacts()
        var situation: Situation { Situation(observation, ruleState.current, facts) }
        facts.peers = await factFetcher.peerStatuses()
        facts.storageOfPeers = await factFetcher.storage(of: situation.runningReplicas.map(\.name))
        return situation
    }

    private var isServerUnresponsive: Bool {
        postgres.unresponsiveSince.map { now - $0 >= settings.silentPrimaryTimeout } ?? false
    }

    /// A server that has ended its sessions is making progress, even if it does not respond.
    private func isServerHung(isolation: isolated any Actor = #isolation) async -> Bool {
        guard isServerUnresponsive, await monitor.isStorageWritable(by: now + Self.interval),
            await !monitor.checkLiveness(by: now + Timeouts.query).showsActivity(
                within: settings.silentPrimaryTimeout, at: now), await !postmaster.isFenced()
        else { return false }
        // A stall of shared storage might have ended since the last query.
        await postgresObserver.refresh()
        return isServerUnresponsive
    }

    private var hasStorageStalled: Bool { storageWorkedAt.map { now - $0 >= settings.ttl } ?? false }

    private func giveUp(isolation: isolated any Actor) async -> Bool {
        do throws(JobFailure) { try await postmaster.stop(.immediate, by: now + Timeouts.hungServerStop) } catch {
            log.error("could not stop PostgreSQL: \(error)")
            return false
        }
        await leaseKeeper.release(lastLSN: nil)
        return true
    }
}
