// Gives up a leader whose shutdown does not end, because the rules do not replace a primary while it is stopping.

import Logging
import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// A slow shutdown is left alone, unless an operator requests a failover or only this member's storage has stalled.
final class StalledShutdownMonitor {
    private static let interval: Duration = .seconds(2)

    /// When the local storage last completed a test write, or when the shutdown began.
    private var storageWorkedAt: Moment?

    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let requests: RequestQueue
    private let lease: LeaseStatus
    private let leaseKeeper: LeaseKeeper
    private let dcs: any DCSClient
    private let peers: any PeerClient
    private let postmaster: any PostmasterControl
    private let monitor: any ServerMonitoring
    private let time: any TimeSource
    private let log: Logger

    init(
        config: ActiveConfiguration, cluster: ClusterCache, requests: RequestQueue, lease: LeaseStatus,
        leaseKeeper: LeaseKeeper, dcs: any DCSClient, peers: any PeerClient, postmaster: any PostmasterControl,
        monitor: any ServerMonitoring, time: any TimeSource, log: Logger
    ) {
        self.config = config
        self.cluster = cluster
        self.requests = requests
        self.lease = lease
        self.leaseKeeper = leaseKeeper
        self.dcs = dcs
        self.peers = peers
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
        storageWorkedAt = began
        return Task {
            let probing = Task { await probeStorage(isolation: isolation) }
            defer { probing.cancel() }
            await time.sleep(until: began + settings.ttl / 2)
            while !Task.isCancelled, lease.isValid {
                if let reason = await reasonToGiveUp(ignoring: earlierRequest), !Task.isCancelled, lease.isValid {
                    log.error("stopping PostgreSQL in immediate mode and releasing the leader lock: \(reason)")
                    // The caller cancels this task as soon as PostgreSQL has exited.
                    return await Task { await giveUp(isolation: isolation) }.value
                }
                await time.sleep(until: now + Self.interval)
            }
            return false
        }
    }

    private func probeStorage(isolation: isolated any Actor) async {
        while true {
            await time.sleep(until: now + Self.interval)
            if Task.isCancelled { return }
            if await monitor.isStorageWritable(by: now + settings.ttl) { storageWorkedAt = now }
        }
    }

    /// The request that has caused this shutdown is no reason to interrupt it.
    private func reasonToGiveUp(ignoring earlierRequest: FailoverRequest?) async -> String? {
        guard let state = try? await dcs.readCluster(by: now + Self.interval), state.leaderName == me else {
            return nil
        }
        let isFailoverRequested = state.failover.map { !$0.isSwitchover && $0.candidate != me } ?? false
        if isFailoverRequested, state.failover != earlierRequest { return "a manual failover has been requested" }
        // The lock of an exiting Patroni expires after `ttl`. Otherwise the failover must be one that loses no commits.
        guard requests.isShuttingDown || isFailoverRequested || state.sealedFailoverObstacle(settings) == nil,
            await hasCandidateWithWorkingStorage(in: state)
        else { return nil }
        return hasStorageStalled ? "the storage has completed no write for ttl, and another member can take over" : nil
    }

    private var hasStorageStalled: Bool { storageWorkedAt.map { now - $0 >= settings.ttl } ?? false }

    /// A running member that cannot report on its storage counts, because it runs Patroni or version 1.0.0.
    private func hasCandidateWithWorkingStorage(in state: Cluster) async -> Bool {
        guard hasStorageStalled else { return false }
        let candidates = state.members.filter {
            $0.name != me && $0.isEligibleForPromotion && (!settings.isSynchronous || state.sync.hasStandby($0.name))
        }
        let (peers, time) = (peers, time)
        return await candidates.queryAll { member in
            let status = await peers.status(of: [member], by: time.now + .seconds(2)).first?.response
            guard status?.position != nil else { return false }
            return await peers.probe(.storage, on: member, by: time.now + .seconds(2))?.isStorageWritable != false
        }.values.contains(true)
    }

    private func giveUp(isolation: isolated any Actor) async -> Bool {
        do throws(JobFailure) { try await postmaster.stop(.immediate, by: now + Timeouts.hungServerStop) } catch {
            log.error("could not stop PostgreSQL: \(error)")
            return false
        }
        await leaseKeeper.release(lastLSN: nil)
        return true
    }
}
