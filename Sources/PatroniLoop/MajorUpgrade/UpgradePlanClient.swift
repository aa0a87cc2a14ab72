// Reads and updates the plan of a major upgrade in the DCS.

import Logging
import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class UpgradePlanClient {
    /// The timeout of the long steps. The duration of pg_upgrade grows with the size of the schema.
    static let stepTimeout: Duration = .seconds(6 * 3600)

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
    private var now: Moment { time.now }

    func read() async throws(JobFailure) -> MajorUpgrade? {
        do throws(DCSError) { return try await dcs.readLatestCluster(by: lease.dcsRequestDeadline()).upgrade } catch {
            throw JobFailure("could not read the upgrade plan from the DCS: \(error)")
        }
    }

    /// Writes the updated upgrade plan `next`, retrying until the DCS confirms it, and returns that plan. Throws if
    /// another member or the operator has changed the plan, or if this member has lost the leader lock.
    func advance(_ current: MajorUpgrade, to next: MajorUpgrade) async throws(JobFailure) -> MajorUpgrade {
        while true {
            try JobToken.current.requireLeadership(at: now)
            if Task.isCancelled { throw JobFailure("the upgrade was cancelled") }
            if case .written = await dcs.writeUpgrade(next, over: current, by: lease.dcsRequestDeadline()) { break }
            // The write might have succeeded even though its response was lost.
            if let state = try? await dcs.readLatestCluster(by: lease.dcsRequestDeadline()) {
                if state.upgrade == next { break }
                if state.upgrade != current {
                    throw JobFailure("the upgrade plan in the DCS was changed by another member or an administrator")
                }
            }
            await time.sleep(until: now + .milliseconds(200))
        }
        log.warning("upgrade to PostgreSQL \(next.targetVersion): \(next.statusMessage)")
        return next
    }

    /// Marks the upgrade as failed in the DCS, unless the new database has already replaced the old one. Has no effect
    /// if this member has lost the leader lock, because the next leader takes over the plan.
    func reportFailure(_ reason: String) async {
        guard JobToken.current.reasonToAbort(at: now, asPrimary: true) == nil, let plan = try? await read(),
            plan.needsConversion,
            plan.leader == me
        else { return }
        _ = await dcs.writeUpgrade(plan.markedAsFailed(because: reason), over: plan, by: lease.dcsRequestDeadline())
    }

    /// Publishes why the new version is not running after the commit point.
    func reportProblemAfterCommitPoint(_ reason: String) async {
        guard let plan = try? await read(), plan.step == .activateNewDatabase, plan.leader == me, plan.problem != reason
        else {
            return
        }
        _ = await dcs.writeUpgrade(plan.recordingProblem(reason), over: plan, by: lease.dcsRequestDeadline())
    }

    /// Takes over an unfinished upgrade plan before this replica is promoted with its pre-upgrade data. This prevents
    /// the former leader from committing a pg_upgrade that might still be running. Returns nil on success, or the
    /// reason why the promotion must not proceed.
    func takeOverPendingUpgrade() async -> String? {
        guard let plan = cluster.current?.upgrade, plan.needsConversion else { return nil }
        let outcome = await dcs.writeUpgrade(plan.startingAttempt(by: me), over: plan, by: lease.dcsRequestDeadline())
        return outcome.isWritten
            ? nil
            : """
            could not take over the unfinished major upgrade from the former leader: the upgrade plan has \
            changed, or the DCS did not respond
            """
    }
}
