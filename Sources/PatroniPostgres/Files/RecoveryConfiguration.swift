// Builds the recovery settings that specify a server's upstream and WAL archive.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPorts
import PatroniSupport
import SystemPackage

/// The complete recovery settings of a server.
package struct RecoverySettings: Sendable, Hashable {
    enum Signal: Sendable, Hashable {
        /// `standby.signal`: replicate until promoted.
        case standby
        /// `recovery.signal`: recover up to a target (custom bootstrap only).
        case recovery
    }

    var signal = Signal.standby
    /// The connection to the upstream, including the password. If nil, the server only restores from the archive or
    /// waits.
    var upstream: ConnectionString?
    /// All other recovery settings, including `primary_slot_name`.
    var parameters = Parameters()
    /// Whether the upstream is the source of a standby cluster.
    var isStandbyLeader = false

    /// Publishes ``isStandbyLeader`` to the other site, which can read it over a replication connection.
    static let standbyLeaderParameter = "patroni.standby_leader"

    /// Makes the server replay `pg_wal` without the archive and without a delay. An empty value also overrides included files.
    mutating func isolate() {
        (parameters["restore_command"], parameters["recovery_min_apply_delay"]) = ("", "0")
        if upstream == nil { parameters["primary_conninfo"] = "" }
    }
}

/// The host of a standby cluster's source that comes first in `primary_conninfo`.
struct SelectedSource: Sendable, Hashable {
    var address: ServerAddress
    var isPrimary: Bool
    var lacksSlot = false
}

/// Builds and renders recovery settings.
enum RecoveryConfiguration {
    static func following(
        _ upstream: Upstream, _ server: LocalServer, _ cluster: ClusterSettings, selected: SelectedSource?
    ) -> RecoverySettings {
        switch upstream {
        case .remote(let remote): following(remote: remote, server, useSlots: cluster.useSlots, selected: selected)
        case .member, .nobody:
            following(upstream.member, server, useSlots: cluster.useSlots, in: cluster.standbyCluster)
        }
    }

    /// Returns settings to replicate from `endpoint` through this member's slot, or from no server if `endpoint` is nil
    /// (HA-251 to HA-253). In a standby cluster, the archive settings come from `standbyCluster` (HA-225).
    static func following(
        _ endpoint: Endpoint?, _ server: LocalServer, useSlots: Bool, in standbyCluster: StandbyClusterSource? = nil
    ) -> RecoverySettings {
        var parameters = upstreamIndependentParameters(server, standbyCluster)
        guard let endpoint else {
            // This member might be the standby leader, and have WAL that must not be replayed yet.
            if let delay = standbyCluster?.recoveryMinApplyDelay { parameters["recovery_min_apply_delay"] = delay }
            return RecoverySettings(parameters: parameters)
        }
        return following(
            ServerAddress(endpoint), slot: useSlots ? server.name.slotName : nil, parameters, server)
    }

    /// Returns the recovery settings with which a standby leader replicates from the remote server or its archive
    /// (HA-223, HA-225). Of several hosts, only a primary is accepted, unless a standby is `selected`.
    static func following(
        remote: StandbyClusterSource, _ server: LocalServer, useSlots: Bool, selected: SelectedSource? = nil
    ) -> RecoverySettings {
        var parameters = upstreamIndependentParameters(server, remote)
        if let delay = remote.recoveryMinApplyDelay { parameters["recovery_min_apply_delay"] = delay }
        guard let address = ServerAddress(remote) else {
            return RecoverySettings(parameters: parameters, isStandbyLeader: true)
        }
        let selected = selected.flatMap { address.individualAddresses.contains($0.address) ? $0 : nil }
        let slot = useSlots && selected?.lacksSlot != true ? remote.slotName.map { MemberName($0).slotName } : nil
        var settings = following(address.movingToFront(selected?.address), slot: slot, parameters, server)
        if remote.hasSeveralHosts, selected?.isPrimary != false {
            settings.upstream?["target_session_attrs"] = "read-write"
        }
        settings.isStandbyLeader = true
        return settings
    }

    private static func following(
        _ address: ServerAddress, slot: String?, _ parameters: Parameters, _ server: LocalServer
    ) -> RecoverySettings {
        var settings = RecoverySettings(
            upstream: walReceiverConnection(to: address, for: server), parameters: parameters)
        if let slot { settings.parameters["primary_slot_name"] = slot }
        return settings
    }

    /// Settings that clear the recovery target, because a target in an included file would pause, promote or stop a
    /// replica. They stay in the configuration after a promotion, because removing them requires a restart and
    /// PostgreSQL would log an error at every reload until then.
    static let clearedTargetSettings: Parameters = [
        "recovery_target": "", "recovery_target_lsn": "", "recovery_target_name": "", "recovery_target_time": "",
        "recovery_target_timeline": "latest", "recovery_target_xid": "",
    ]

    /// Returns the recovery settings that do not depend on the upstream.
    private static func upstreamIndependentParameters(_ server: LocalServer, _ standbyCluster: StandbyClusterSource?)
        -> Parameters
    {
        var parameters = ServerParameters.recoveryConfiguration(server).filter { name in
            let name = name.lowercased()
            return !name.hasPrefix("recovery_target") && name != "primary_conninfo" && name != "primary_slot_name"
                && name != "standby_mode"
        }
        for (name, value) in clearedTargetSettings.sorted { parameters[name] = value }
        if let command = standbyCluster?.restoreCommand { parameters["restore_command"] = command }
        if let command = standbyCluster?.archiveCleanupCommand { parameters["archive_cleanup_command"] = command }
        return parameters
    }

    /// Returns settings to replicate from a member. No upstream is set if the member is the local one or has not
    /// published its address (HA-252).
    static func following(
        _ member: Member?, _ server: LocalServer, useSlots: Bool, in standbyCluster: StandbyClusterSource? = nil
    ) -> RecoverySettings {
        let other = member.flatMap { $0.name == server.name ? nil : $0.endpoint }
        return following(other, server, useSlots: useSlots, in: standbyCluster)
    }

    /// Returns the WAL receiver's connection string (HA-252).
    static func walReceiverConnection(to address: ServerAddress, for server: LocalServer) -> ConnectionString {
        var connection = ConnectionString(
            to: address, as: server.settings.replication, database: server.settings.database)
        // Remove the default `connect_timeout` that is added for tools, because it has no effect on a WAL receiver.
        // Keep a value that the operator has configured.
        connection["connect_timeout"] = server.settings.replication.connectionOptions["connect_timeout"]
        connection["application_name"] = server.name.asciiName
        connection.setDefault("sslmode", "prefer")
        connection.setDefault("gssencmode", "prefer")
        connection.setDefault("channel_binding", "prefer")
        if server.version >= 170_000 { connection.setDefault("sslnegotiation", "postgres") }
        return connection
    }

    /// Returns the recovery settings from the section of a custom bootstrap method (HA-060).
    static func settings(fromBootstrapMethod section: JSONObject) -> RecoverySettings {
        var parameters = Parameters(section)
        let isStandby = parameters["standby_mode"].flatMap(ParameterText.boolean) ?? false
        parameters["standby_mode"] = nil
        let upstream = parameters["primary_conninfo"].flatMap(ConnectionString.init(parsing:))
        parameters["primary_conninfo"] = nil
        return RecoverySettings(signal: isStandby ? .standby : .recovery, upstream: upstream, parameters: parameters)
    }

    /// Renders the recovery section at the end of postgresql.conf, with warnings for the settings that were omitted.
    static func text(_ recovery: RecoverySettings, _ server: LocalServer) -> (text: String, warnings: [String]) {
        var parameters = recovery.parameters
        // `pause_at_recovery_target` is the name that older versions used for `recovery_target_action` (HA-262).
        if let pause = parameters["pause_at_recovery_target"].flatMap(ParameterText.boolean),
            parameters["recovery_target_action"] == nil
        {
            parameters["recovery_target_action"] = pause ? "pause" : "promote"
        }
        parameters["pause_at_recovery_target"] = nil
        if let upstream = recovery.upstream {
            parameters["primary_conninfo"] = primaryConninfo(to: upstream, for: server).text(version: server.version)
        }
        var text = "\n# recovery.conf\n"
        var warnings: [String] = []
        for (name, value) in parameters.sorted {
            let checked = ParameterRules.checkRecoverySetting(name: name, value: value, version: server.version)
            if let warning = checked.warning { warnings.append(warning) }
            if let value = checked.value { text += ConfigurationText.setting(name, value) }
        }
        if recovery.isStandbyLeader { text += ConfigurationText.setting(RecoverySettings.standbyLeaderParameter, "on") }
        return (text, warnings)
    }

    /// Returns the value for `primary_conninfo`. It refers to the passfile, so that the password does not appear in the
    /// configuration. It enables short keepalives, because `wal_receiver_timeout` does not apply until streaming starts.
    static func primaryConninfo(to upstream: ConnectionString, for server: LocalServer) -> ConnectionString {
        var connection = upstream
        for (keyword, value) in ConnectionString.keepalives.parameters where connection[keyword] == nil {
            connection[keyword] = value
        }
        if connection["password"] != nil { connection["passfile"] = server.settings.passfile.string }
        return connection
    }
}
