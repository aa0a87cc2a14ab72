// Decides whether a replica links its own table files after a major upgrade, and performs the steps in order.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class ReplicaLinkCoordinator {
    /// The longest time for which the reserve postpones its base backup.
    private static let reserveTimeout = Duration.seconds(300)
    /// The reserve stops waiting if no other replica has been linking for this long.
    private static let inactivityTimeout = Duration.seconds(10)

    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let upgradeFiles: UpgradeFiles
    private let provisioner: DataProvisioner
    private let upgrader: any MajorUpgrading
    private let peers: any PeerClient
    private let time: any TimeSource
    private let log: Logger

    init(
        config: ActiveConfiguration, cluster: ClusterCache, upgradeFiles: UpgradeFiles, provisioner: DataProvisioner,
        upgrader: any MajorUpgrading, peers: any PeerClient, time: any TimeSource, log: Logger
    ) {
        (self.config, self.cluster, self.upgradeFiles, self.provisioner) = (config, cluster, upgradeFiles, provisioner)
        (self.upgrader, self.peers, self.time, self.log) = (upgrader, peers, time, log)
    }

    private var otherReplicas: [Member] {
        guard let state = cluster.lastKnown else { return [] }
        return state.members.filter { $0.name != config.memberName && $0.name != state.leaderName }
    }

    /// Returns the plan that the leader commits after pg_upgrade.
    func choosingReserve(for plan: MajorUpgrade) async -> MajorUpgrade {
        guard let checkpoint = plan.linking?.bundle?.finalCheckpoint else { return plan }
        let replicas = otherReplicas
        let complete = await peers.status(of: replicas, by: time.now + .seconds(2)).filter {
            $0.server.position ?? .zero > checkpoint && $0.response?.timeline ?? plan.oldTimeline == plan.oldTimeline
        }.map(\.name)
        var plan = plan
        plan.linking?.chooseReserve(among: replicas.filter { complete.contains($0.name) })
        return plan
    }

    /// Stages the upgraded cluster from this replica's own files. Returns false if the replica needs a base backup.
    func stageLinkedData(for plan: MajorUpgrade, isolation: isolated any Actor = #isolation)
        async throws(JobFailure) -> Bool
    {
        guard let linking = plan.linking, linking.members.contains(config.memberName) else {
            log.info("taking a base backup, because the upgrade's plan does not list this member for linking")
            return false
        }
        do throws(JobFailure) {
            guard let bundle = linking.bundle else {
                throw JobFailure("the leader has not published the new catalogs: \(linking.problem ?? "unknown error")")
            }
            let method = "linking its own table files"
            await upgrader.linker.report(method: method, isTentative: true)
            try await upgrader.linker.replay(to: bundle)
            try await provisioner.stopReplica(cleanly: true)
            try await upgrader.linker.verifyStoppedReplica(for: bundle)
            try await waitForTurn(linking.turn(of: config.memberName))
            await upgrader.linker.report(method: method, isTentative: true)
            guard let leader = cluster.lastKnown?.leaderMember else { throw JobFailure("the cluster has no leader") }
            try await upgrader.stageLinkedData(of: leader, plan, bundle)
        } catch {
            if Task.isCancelled { throw error }
            log.warning("taking a base backup instead of linking the table files: \(error)")
            await upgrader.linker.report(method: "base backup, because \(error)", isTentative: false)
            return false
        }
        log.info("linked the table files into the upgraded cluster")
        await upgrader.linker.report(method: "linked its own table files", isTentative: false)
        return true
    }

    private func waitForTurn(_ turn: ReplicaLinkPlan.Turn, isolation: isolated any Actor = #isolation)
        async throws(JobFailure)
    {
        if turn == .now { return }
        if turn == .afterAnotherReplica {
            let method = "keeping the old data until another replica has caught up, and then linking its table files"
            log.info("this replica is the reserve: \(method)")
            await upgrader.linker.report(method: method, isTentative: true)
        }
        let start = time.now
        var lastActivity = start
        while !Task.isCancelled {
            if let state = cluster.current, await upgradeFiles.isUpgradedReplicaRunning(in: state) { return }
            guard turn == .afterAnotherReplica, time.now - start < Self.reserveTimeout,
                time.now - lastActivity < Self.inactivityTimeout
            else { break }
            if await isAnotherReplicaLinking() { lastActivity = time.now }
            await time.sleep(until: time.now + .milliseconds(500))
        }
        throw JobFailure("this replica might have the last complete copy of the old cluster")
    }

    /// A replica that is running might be about to link its files, or be catching up afterwards.
    private func isAnotherReplicaLinking(isolation: isolated any Actor = #isolation) async -> Bool {
        let replicas = otherReplicas
        for status in await peers.status(of: replicas, by: time.now + .seconds(2)) {
            let state = status.response?.state
            if state == .starting || state == .running { return true }
            guard state == .creatingReplica, let member = replicas.first(where: { $0.name == status.name }) else {
                continue
            }
            let page = await peers.fetchJSON("why", from: member, by: time.now + .seconds(2))
            if page?["rebuild_method_tentative"] == true { return true }
        }
        return false
    }
}
