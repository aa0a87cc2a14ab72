// The local PostgreSQL server as the HA loop uses it: one port for each capability.

/// The capabilities of a member's PostgreSQL server. The HA loop observes the server in every cycle and changes it in jobs.
///
/// A method with a deadline returns by that deadline. A long-running method returns promptly when its task is cancelled.
///
/// An implementation checks ``JobToken/current`` immediately before it starts, stops or promotes the server, or removes its
/// data. If the permission ends while a primary is opening, the implementation stops that primary. `ServerContract` in the tests
/// verifies this for every implementation.
package struct ManagedServer: Sendable {
    package var monitor: any ServerMonitoring
    package var postmaster: any PostmasterControl
    package var configuration: any ServerConfiguring
    package var replication: any ReplicationControl
    package var synchronousCommit: any SynchronousCommitControl
    package var slots: any SlotManaging
    package var rewinder: any Rewinding
    package var bootstrapper: any Bootstrapping
    package var archiver: any WALArchiving
    package var lostWAL: any LostWALKeeping
    package var upgrader: any MajorUpgrading
    package var restorer: any ClusterRestoring

    package init(
        monitor: any ServerMonitoring, postmaster: any PostmasterControl, configuration: any ServerConfiguring,
        replication: any ReplicationControl, synchronousCommit: any SynchronousCommitControl, slots: any SlotManaging,
        rewinder: any Rewinding, bootstrapper: any Bootstrapping, archiver: any WALArchiving,
        lostWAL: any LostWALKeeping, upgrader: any MajorUpgrading, restorer: any ClusterRestoring
    ) {
        self.monitor = monitor
        self.postmaster = postmaster
        self.configuration = configuration
        self.replication = replication
        self.synchronousCommit = synchronousCommit
        self.slots = slots
        self.rewinder = rewinder
        self.bootstrapper = bootstrapper
        self.archiver = archiver
        self.lostWAL = lostWAL
        self.upgrader = upgrader
        self.restorer = restorer
    }

    /// Uses one value, such as a simulated server, for every capability other than the replacement of its data.
    package init(_ server: some AllServerCapabilities, upgrader: any MajorUpgrading, restorer: any ClusterRestoring) {
        self.init(
            monitor: server, postmaster: server, configuration: server, replication: server, synchronousCommit: server,
            slots: server, rewinder: server, bootstrapper: server, archiver: server, lostWAL: server,
            upgrader: upgrader, restorer: restorer)
    }
}

/// A type that implements the ports of ``ManagedServer`` that do not replace its data.
package typealias AllServerCapabilities = ServerMonitoring & PostmasterControl & ServerConfiguring & ReplicationControl
    & SynchronousCommitControl & SlotManaging & Rewinding & Bootstrapping & WALArchiving & LostWALKeeping
