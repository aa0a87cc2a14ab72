// Keeps `pg_dist_node` on the Citus coordinator in line with the workers' leaders.

import Logging
import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// All methods have no effect unless this member belongs to the coordinator group.
final class CitusCoordinator {
    /// The members of the other groups, as last read from the DCS.
    private(set) var workerMembers: [Member] = []
    /// Whether this member is the coordinator's primary.
    private var isCoordinatorPrimary = false
    private var isReconciling = false

    private let config: ActiveConfiguration
    private let postgres: PostgresStateCache
    private let jobs: JobStatus
    private let lease: LeaseStatus
    private let citus: CitusDependencies?
    private let time: any TimeSource
    private let log: Logger

    init(
        config: ActiveConfiguration, postgres: PostgresStateCache, jobs: JobStatus, lease: LeaseStatus,
        citus: CitusDependencies?,
        time: any TimeSource, log: Logger
    ) {
        self.config = config
        self.postgres = postgres
        self.jobs = jobs
        self.lease = lease
        self.citus = citus
        self.time = time
        self.log = log
    }

    private var me: MemberName { config.memberName }
    private var now: Moment { time.now }

    /// Updates `pg_dist_node` in the background to match the workers' leaders in the DCS. Notifications from the
    /// workers are not enough, because a failed worker cannot send one.
    func reconcileNodes(isolation: isolated any Actor = #isolation) {
        guard let citus, let nodes = citus.nodeTable else { return }
        let isPrimary = lease.isValid && postgres.status.isPrimary && jobs.isIdle
        if isCoordinatorPrimary, !isPrimary { Task { await nodes.reset() } }
        isCoordinatorPrimary = isPrimary
        guard !isReconciling else { return }
        isReconciling = true
        let (start, deadline) = (now, lease.dcsRequestDeadline())
        Task {
            _ = isolation
            defer { isReconciling = false }
            do throws(DCSError) {
                let groups = try await citus.groupReader.readGroups(by: deadline)
                workerMembers = groups.filter { $0.key != citus.group }.flatMap(\.value.members)
                guard isCoordinatorPrimary, let own = groups[citus.group] else { return }
                let coordinator = CitusTopology(group: citus.group, own, leader: me)
                await nodes.reconcile(
                    (coordinator.map { [$0] } ?? []) + CitusTopology.runningWorkers(groups), observedAt: start)
            } catch {
                log.warning(
                    """
                    Citus: could not read the worker groups from the DCS, so pg_dist_node might be out of date: \
                    \(error)
                    """)
            }
        }
    }

    /// Handles a worker's notification (`POST /citus`). Notifications can arrive late, so the sender must still be the
    /// leader of its worker group. Otherwise the notification is ignored.
    func handle(_ notice: CitusWorkerNotification) async {
        guard isCoordinatorPrimary, let citus, let nodes = citus.nodeTable else { return }
        let worker = try? await citus.groupReader.readGroups(by: lease.dcsRequestDeadline())[notice.group]
        guard notice.group != citus.group, let worker, worker.leader?.name == notice.leader,
            let topology = CitusTopology(group: notice.group, worker, leader: notice.leader)
        else {
            return log.info(
                """
                Citus: ignoring event "\(notice.kind.rawValue)" from member "\(notice.leader)": it is not the \
                leader of its group
                """
            )
        }
        await nodes.handle(notice, topology: topology)
    }
}
