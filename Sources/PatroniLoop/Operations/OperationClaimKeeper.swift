// Keeps the `operation` key current: the leader copies the progress of a plan into it, and every member ends the claim
// of a command that no longer renews it.

import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class OperationClaimKeeper {
    private var lastSeen: (claim: ClusterOperation, since: Moment)?
    private var isWriting = false

    private let cluster: ClusterCache
    private let lease: LeaseStatus
    private let dcs: any DCSClient
    private let time: any TimeSource

    init(cluster: ClusterCache, lease: LeaseStatus, dcs: any DCSClient, time: any TimeSource) {
        (self.cluster, self.lease, self.dcs, self.time) = (cluster, lease, dcs, time)
    }

    /// It is called at the end of every cycle. The write is conditional, so a stale read does no harm.
    func reconcileInBackground(isolation: isolated any Actor = #isolation) {
        guard let state = cluster.current, let claim = state.claim, claim.isActive else { return lastSeen = nil }
        if lastSeen?.claim != claim { lastSeen = (claim, time.now) }
        guard !isWriting, let next = successor(of: claim, in: state) else { return }
        isWriting = true
        Task {
            _ = isolation
            _ = await dcs.write(next, over: claim, by: lease.dcsRequestDeadline())
            isWriting = false
        }
    }

    private func successor(of claim: ClusterOperation, in state: Cluster) -> ClusterOperation? {
        if claim.isHeldByCommand {
            return lastSeen.flatMap { time.now - $0.since >= ClusterOperation.lifetime ? claim.expired : nil }
        }
        guard lease.isValid, state.unreadablePlanKey == nil else { return nil }
        guard let plan = state.currentPlans.first(where: { type(of: $0).kind == claim.kind }) else {
            return claim.updated { $0.phase = .cancelled }
        }
        let reflected = claim.reflecting(plan)
        return reflected == claim ? nil : reflected.updated()
    }
}
