// Assembles the components that manage the local PostgreSQL server.

import Logging
import PatroniPorts

/// The real implementation of ``ManagedServer``. Each component is created after the components that it depends on.
///
/// The components rely on the HA loop to run one job at a time. Observations and REST requests can interleave with that job.
package struct LocalDatabase: Sendable {
    package let server: ManagedServer
    package let callbacks: any RoleCallbacks
    let base: BaseComponents
    let postmaster: PostmasterController
    let synchronous: SynchronousCommitManager

    @PostgresActor
    package init(
        _ base: BaseComponents, lostWAL: some LostWALKeeping & LostWALRecording,
        upgrader: some MajorUpgrading & UpgradeStateReporting, restorer: any ClusterRestoring,
        rebuilder: any ReplicaRebuilding
    ) {
        let apiReader = APIStatusReader(base)
        let restarts = PendingRestartTracker(base)
        let configuration = ConfigurationManager(base, restarts: restarts, apiReader: apiReader)
        let slotVerifier = LogicalSlotVerifier(base)
        let launcher = ServerLauncher(base, configuration: configuration, restarts: restarts, lostWAL: lostWAL)
        let formerPrimary = FormerPrimaryRecovery(base)
        let promotion = PromotionManager(
            base, configuration: configuration, slotVerifier: slotVerifier, lostWAL: lostWAL,
            formerPrimary: formerPrimary)
        let postmaster = PostmasterController(
            base, configuration: configuration, launcher: launcher, promotion: promotion, formerPrimary: formerPrimary)
        let synchronous = SynchronousCommitManager(base)
        let slots = SlotManager(base, controller: postmaster, verifier: slotVerifier)
        let rewinder = Rewinder(base, controller: postmaster, lostWAL: lostWAL, formerPrimary: formerPrimary)
        let archiver = ArchiveManager(base, formerPrimary: formerPrimary)
        let monitor = ServerMonitor(
            base, apiReader: apiReader, controller: postmaster, configuration: configuration, restarts: restarts,
            promotion: promotion, slots: slots, rewinder: rewinder, archiver: archiver, upgrade: upgrader,
            rebuilder: rebuilder, formerPrimary: formerPrimary)
        server = ManagedServer(
            monitor: monitor, postmaster: postmaster, configuration: configuration,
            replication: ReplicationManager(
                base, controller: postmaster, slots: slots, rebuilder: rebuilder, formerPrimary: formerPrimary),
            synchronousCommit: synchronous, slots: slots,
            rewinder: rewinder,
            bootstrapper: Bootstrapper(
                base, controller: postmaster, launcher: launcher, configuration: configuration, rebuilder: rebuilder),
            archiver: archiver, lostWAL: lostWAL, upgrader: upgrader, restorer: restorer)
        callbacks = base.scripts
        self.base = base
        self.postmaster = postmaster
        self.synchronous = synchronous
    }

    /// Returns the manager of `pg_dist_node` in the Citus coordinator's database `database`.
    package func citusNodes(in database: String, logger: Logger) -> any CitusNodeTable {
        CitusNodeManager(time: base.time, logger: logger) {
            [connections = base.connections] deadline throws(SQLError) in
            try await connections.openCitusConnection(to: database, by: deadline)
        }
    }
}
