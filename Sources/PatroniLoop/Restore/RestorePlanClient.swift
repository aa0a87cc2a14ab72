// Reads and updates the plan of a restore in the DCS.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class RestorePlanClient {
    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let lease: LeaseStatus
    private let dcs: any DCSClient
    private let time: any TimeSource
    private let log: Logger

    init(
        config: ActiveConfiguration, cluster: ClusterCache, lease: LeaseStatus, dcs: any DCSClient,
        time: any TimeSource, log: Logger
    ) {
        self.config = config
        self.cluster = cluster
        self.lease = lease
        self.dcs = dcs
        self.time = time
        self.log = log
    }

    private var me: MemberName { config.memberName }

    func readCluster() async throws(JobFailure) -> Cluster {
        do throws(DCSError) {
            let stored = try await dcs.readLatestCluster(by: lease.dcsRequestDeadline())
            return cluster.rollbackDetector.correctingPlans(in: stored)
        } catch {
            throw JobFailure("could not read the restore plan from the DCS: \(error)")
        }
    }

    /// Applies `change` to the stored plan, retrying until the DCS confirms it, and returns the result. Throws if the
    /// plan has left the attempt or the step of `current`, or if this member is no longer the leader.
    @discardableResult
    func update(
        _ current: ClusterRestore, _ change: (inout ClusterRestore) -> Void
    ) async throws(JobFailure) -> ClusterRestore {
        var next = current
        change(&next)
        var wasSent = false
        while true {
            let state = try? await readCluster()
            // The write might have succeeded even though its response was lost.
            if wasSent, let stored = state?.restore, stored.isSameAttempt(as: next), stored.step == next.step { break }
            if Task.isCancelled { throw JobFailure("the restore was interrupted") }
            guard lease.isValid, state == nil || state?.leaderName == me else {
                throw JobFailure("this member is no longer the leader")
            }
            if let state {
                guard let stored = state.restore, stored.isSameAttempt(as: current), stored.step == current.step else {
                    throw JobFailure("the restore plan in the DCS was changed by another member or an administrator")
                }
                wasSent = true
                if await dcs.writeRestore(next, over: stored, by: lease.dcsRequestDeadline()).isWritten { break }
            }
            await time.sleep(until: time.now + .milliseconds(200))
        }
        if next.step != current.step || next.attempts != current.attempts {
            log.warning("restore to \(next.request): \(next.statusMessage)")
        }
        return next
    }

    /// Reserves a timeline ID that is at least `minimum` and higher than every ID in the DCS.
    func reserveTimeline(atLeast minimum: Timeline) async throws(JobFailure) -> Timeline {
        for _ in 0..<3 {
            guard let state = try? await readCluster() else { continue }
            let timeline = max(
                minimum, (state.members.compactMap(\.timeline) + [state.newestTimeline]).reduce(.init(1), max).next)
            let outcome = await dcs.claimTimeline(
                timeline, after: state.newestReservedTimeline, by: lease.dcsRequestDeadline())
            guard outcome.isWritten else { continue }
            cluster.recordReservedTimeline(timeline)
            return timeline
        }
        throw JobFailure("could not reserve a timeline ID in the DCS")
    }

    /// Returns why a replica with this data directory must not be promoted, or nil. An uncommitted restore is taken over first,
    /// so that the former leader can no longer commit it.
    func promotionObstacle(for directory: DataDirectoryState, in state: Cluster?) async -> String? {
        guard let plan = state?.currentRestore, !config.settings.isStandbyCluster else { return nil }
        if case .initialized(let control) = directory, plan.hasReplaced(control) {
            return "the cluster was restored, but this member has the previous data"
        }
        guard plan.isUncommitted else { return nil }
        var next = plan
        next.reassign(to: me)
        if await dcs.writeRestore(next, over: plan, by: lease.dcsRequestDeadline()).isWritten { return nil }
        return """
            could not take over the unfinished restore from the former leader: the restore plan has changed, or the \
            DCS did not respond
            """
    }
}
