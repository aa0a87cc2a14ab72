// Demotes a primary. PostgreSQL always stops accepting writes before the leader lock is released.

import Logging
import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class Demoter {
    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let ruleState: RuleStateHolder
    private let postgres: PostgresStateCache
    private let lease: LeaseStatus
    private let leaseKeeper: LeaseKeeper
    private let shutdown: ShutdownCoordinator
    private let switchover: SwitchoverCoordinator
    private let postmaster: any PostmasterControl
    private let archiver: any WALArchiving
    private let callbacks: any RoleCallbacks
    private let time: any TimeSource
    private let log: Logger

    init(
        config: ActiveConfiguration, cluster: ClusterCache,
        ruleState: RuleStateHolder, postgres: PostgresStateCache, lease: LeaseStatus, leaseKeeper: LeaseKeeper,
        shutdown: ShutdownCoordinator,
        switchover: SwitchoverCoordinator, postmaster: any PostmasterControl, archiver: any WALArchiving,
        callbacks: any RoleCallbacks, time: any TimeSource, log: Logger
    ) {
        self.config = config
        self.cluster = cluster
        self.ruleState = ruleState
        self.postgres = postgres
        self.lease = lease
        self.leaseKeeper = leaseKeeper
        self.shutdown = shutdown
        self.switchover = switchover
        self.postmaster = postmaster
        self.archiver = archiver
        self.callbacks = callbacks
        self.time = time
        self.log = log
    }

    private var now: Moment { time.now }

    func demote(_ demotion: DemotionMode, isolation: isolated any Actor = #isolation) async throws(JobFailure)
        -> JobOutcome
    {
        var role = ruleState.role
        switch demotion {
        case .graceful(let request): return try await switchover.handOver(for: request)
        case .withoutDCS: try await shutdown.stopWithoutDCS()
        case .immediate:
            // A hung server is killed, so that the next primary does not have to wait for it.
            let isHung = if case .unresponsive = postgres.status { true } else { false }
            try await postmaster.stop(.immediate, by: now + (isHung ? Timeouts.hungServerStop : Timeouts.immediateStop))
            await leaseKeeper.release(lastLSN: nil)
        case .toStandbyCluster:
            try await demoteToStandbyCluster()
            if !lease.isValid { role = .demoted }
        case .immediateWithoutLock:
            leaseKeeper.endLeaseWithoutReleasingLock()
            // A restart or an operator might have begun a shutdown.
            if await postmaster.isFenced() {
                try await shutdown.stopWithoutDCS()
            } else {
                try await postmaster.stop(.immediate, by: now + .seconds(2))
            }
        }
        leaseKeeper.record(.writesStopped)
        await callbacks.didStop(as: role)
        return .succeeded
    }

    /// Stops the primary so that this cluster can become a standby cluster. The new primary cluster must receive this
    /// server's last WAL record, by streaming or from the archive, because it continues from that record (HA-144,
    /// HA-407).
    private func demoteToStandbyCluster(isolation: isolated any Actor = #isolation) async throws(JobFailure) {
        let isArchiving = await archiver.isArchiving(by: now + .seconds(5))
        let isStreamed = isArchiving ? await isStreamingToOtherSite() : false
        if isStreamed { postmaster.limitArchiver(skipping: .backlog) }
        try await shutdown.stopForDemotion(.becomingStandbyCluster(isArchiving: isArchiving))
        if isStreamed { return log.info("not archiving the last WAL segment, because the other site has streamed it") }
        guard isArchiving else {
            return log.info("Not archiving latest checkpoint WAL file. Archiving is not configured.")
        }
        do throws(JobFailure) {
            try await archiver.archiveShutdownSegment(by: now + .seconds(60))
        } catch { log.error("Failed to archive WAL file with the shutdown checkpoint: \(error)") }
    }

    /// Both sites can use the same member names, so each member accounts for only one replica.
    private func isStreamingToOtherSite(isolation: isolated any Actor = #isolation) async -> Bool {
        guard config.settings.standbyCluster?.hosts != nil, let members = cluster.lastKnown?.members else {
            return false
        }
        let replicas = await archiver.streamingReplicaNames(by: now + .seconds(2))
        return replicas.count > members.count { $0.name != config.memberName && replicas.contains($0.name.text) }
    }
}
