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
    private let plans: ReplacementPlanClient<MajorUpgrade>
    private let upgradeFiles: UpgradeFiles
    private let provisioner: DataProvisioner
    private let upgrader: any MajorUpgrading
    private let peers: any PeerClient
    private let time: any TimeSource
    private let log: Logger

    init(
        config: ActiveConfiguration, cluster: ClusterCache, plans: ReplacementPlanClient<MajorUpgrade>,
        upgradeFiles: UpgradeFiles, provisioner: DataProvisioner, upgrader: any MajorUpgrading, peers: any PeerClient,
        time: any TimeSource, log: Logger
    ) {
        (self.config, self.cluster, self.upgradeFiles, self.provisioner) = (config, cluster, upgradeFiles, provisioner)
        (self.plans, self.upgrader, self.peers, self.time, self.log) = (plans, upgrader, peers, time, log)
    }

    private var otherReplicas: [Member] {
        guard let state = cluster.lastKnown else { return [] }
        return state.members.filter { $0.name != config.memberName && $0.name != state.leaderName }
    }

    /// Returns the plan that the leader commits after pg_upgrade.
    func choosingReserve(for plan: MajorUpgrade) async -> MajorUpgrade {
        guard let checkpoint = plan.linking?.bundle?.finalCheckpoint else { return plan }
        let replicas = otherReplicas
        let statuses = await peers.status(of: replicas, by: time.now + .seconds(2))
        // Writes are blocked, so the LSN of a slow replica is taken from its member key instead of waiting for it.
        let latest = statuses.contains { $0.server.position == nil } ? try? await plans.readCluster() : nil
        let complete = statuses.filter { status in
            let member = status.server.position == nil ? latest?.member(status.name) : nil
            let (position, timeline) = (
                member?.position ?? status.server.position, member?.timeline ?? status.response?.timeline
            )
            return position ?? .zero > checkpoint && timeline ?? plan.oldTimeline == plan.oldTimeline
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
            if await mightAnotherReplicaBeLinking() { lastActivity = time.now }
            await time.sleep(until: time.now + .milliseconds(500))
        }
        throw JobFailure("this replica might have the last complete copy of the old cluster")
    }

    /// A replica that is running might be about to link its files, or be catching up afterwards. One that does not
    /// respond counts until its member key expires.
    private func mightAnotherReplicaBeLinking(isolation: isolated any Actor = #isolation) async -> Bool {
        let replicas = otherReplicas
        for (member, status) in zip(replicas, await peers.status(of: replicas, by: time.now + .seconds(2))) {
            switch status.response?.state {
            case nil, .starting, .running: return true
            case .creatingReplica:
                let page = await peers.fetchJSON("why", from: member, by: time.now + .seconds(2))
                if page == nil || page?["rebuild_method_tentative"] == true { return true }
            default: break
            }
        }
        return false
    }
}
