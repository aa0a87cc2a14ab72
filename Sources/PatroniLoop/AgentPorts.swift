// The interfaces through which the agent reaches the outside world.

import Logging
import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// The agent's external dependencies, such as the DCS, PostgreSQL and the clock. The executable passes real
/// implementations, and tests and the simulator pass substitutes.
package struct AgentPorts: Sendable {
    package var time: any TimeSource
    package var dcs: any DCSClient
    package var server: ManagedServer
    package var peers: any PeerClient
    package var callbacks: any RoleCallbacks
    package var logger: Logger
    /// Holds the snapshot that health checks read.
    package var status: StatusHolder
    package var host: any AgentHost
    /// The decision rules. The simulator substitutes deliberately faulty rules to test its own safety checks.
    package var rules = Rules.tables
    /// Receives every decision and every change to the lease.
    package var observer: (any AgentObserver)?
    /// Stores the flight record.
    package var flightRecorder: any FlightRecording = NoFlightRecord()
    /// Stops PostgreSQL when the lease expires, even if the agent has failed.
    package var leaseGuard: any LeaseGuard = NoLeaseGuard()
    /// Nil unless this member belongs to a Citus cluster.
    package var citus: CitusDependencies?
    /// Distinguishes this process from other agents with the same member name.
    package var instance = AgentInstance(
        id: "", hostBootAndDataDirectoryID: "", seniorityTimestamp: WallTime(microseconds: 0))
    /// Delivers notifications to operators.
    package var notifier: any Notifier = NoNotifier()

    package init(
        time: any TimeSource, dcs: any DCSClient, server: ManagedServer, peers: any PeerClient,
        callbacks: any RoleCallbacks, logger: Logger, status: StatusHolder, host: any AgentHost
    ) {
        self.time = time
        self.dcs = dcs
        self.server = server
        self.peers = peers
        self.callbacks = callbacks
        self.logger = logger
        self.status = status
        self.host = host
    }
}
