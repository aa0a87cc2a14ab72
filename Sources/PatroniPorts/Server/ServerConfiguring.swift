// The port through which the agent configures PostgreSQL.

import PatroniClusterModel
import PatroniConfiguration
import PatroniSupport

/// Applies settings to the local server and explains their effective values.
package protocol ServerConfiguring: Sendable {
    /// Applies new local or dynamic configuration. If the server is running and its parameters have changed, or if `force` is
    /// true, the method rewrites the configuration files, reloads the server and records which changes require a restart.
    func apply(_ settings: PostgresSettings, cluster: ClusterSettings, force: Bool) async
    /// Sets the hosts of the other members, for `postgresql.pg_hba_admits_members`.
    func admitMembers(on hosts: [String]) async
    /// Selects the settings of a standby leader or of a replica, for as long as the server is in recovery.
    func setStandbyLeader(_ isStandbyLeader: Bool) async
    /// Sets whether a standby leader confirms to the other site that this cluster is demoted. The initial value is true.
    func setConfirmsDemotion(_ confirmsDemotion: Bool) async

    /// Returns the value of a server parameter and every source that sets it, or nil if the server does not respond.
    func parameter(_ name: String, by deadline: Moment) async -> ParameterReading?
}
