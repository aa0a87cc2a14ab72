// Computes the desired PostgreSQL parameters from the operator's settings, the parameters that Patroni controls and the
// cluster state.

import PatroniConfiguration
import SystemPackage

package enum ServerParameters {
    /// The parameters that are passed on the postmaster's command line, in Patroni's order (CFG-234 to CFG-248).
    static let commandLineParameterNames = [
        "listen_addresses", "port", "cluster_name", "wal_level", "hot_standby", "max_connections", "max_wal_senders",
        "max_prepared_transactions", "max_locks_per_transaction", "track_commit_timestamp", "max_replication_slots",
        "max_worker_processes", "wal_log_hints",
    ]

    /// Returns all desired parameters for `server`. They have not yet been validated against the rules for its version.
    package static func desired(_ server: LocalServer) -> Parameters {
        let settings = server.settings
        var result = Parameters(settings.parameters).merging(Parameters(settings.agentControlledParameters))
        result["cluster_name"] = server.scope
        result["listen_addresses"] = settings.listenAddresses
        result["port"] = String(settings.port)
        if result["max_locks_per_transaction"] == nil {
            // These values are PostgreSQL's defaults for `max_locks_per_transaction`. Version 19 enforces the limit
            // more strictly and has a higher default.
            result["max_locks_per_transaction"] = server.version >= 190_000 ? "128" : "64"
        }
        if settings.citus != nil {
            result = result.adjustedForCitus(
                localHost: settings.localAddress(usesUnixSocket: settings.usesUnixSocket)["host"])
        }
        if result["max_slot_wal_keep_size"] == nil, settings.slotRetentionPercent > 0, let size = server.walVolumeSize {
            // Some network file systems report more than PostgreSQL accepts.
            let megabytes = Int(size >> 20) * settings.slotRetentionPercent / 100
            result["max_slot_wal_keep_size"] = "\(min(max(megabytes, 64), Int(Int32.max)))MB"
        }
        if result["wal_level"] == "hot_standby" { result["wal_level"] = "replica" }
        convertWALKeepSegments(&result)
        for name in ["hba_file", "ident_file", "hosts_file"] {
            if let path = result[name], FilePath(path).isRelative {
                result[name] = server.files.configurationDirectory.appending(path).string
            }
        }
        return result
    }

    /// Converts `wal_keep_segments` (before PostgreSQL 13) to `wal_keep_size`, assuming 16 MB segments (CFG-242).
    private static func convertWALKeepSegments(_ parameters: inout Parameters) {
        let segments = parameters["wal_keep_segments"].flatMap { ParameterNumber.integer($0, unit: nil) } ?? 8
        parameters["wal_keep_segments"] = nil
        if parameters["wal_keep_size"] == nil { parameters["wal_keep_size"] = "\(segments * 16)MB" }
    }

    /// Returns the configured recovery settings. If `postgresql.parameters` contains any recovery settings, they are
    /// used instead of the whole `recovery_conf` section (CFG-254).
    package static func recoveryConfiguration(_ server: LocalServer) -> Parameters {
        let misplaced = Parameters(server.settings.parameters).filter(ParameterRules.isRecoverySetting)
        return misplaced.isEmpty ? Parameters(server.settings.recoveryConfiguration) : misplaced
    }

    /// Returns the launch configuration for a postmaster with these parameters (HA-312).
    static func launchConfiguration(_ server: LocalServer, _ parameters: Parameters) -> PostmasterLaunch {
        PostmasterLaunch(
            dataDirectory: server.files.dataDirectory, configurationFile: server.files.mainConfigurationFile,
            options: commandLineOptions(parameters))
    }

    /// Returns the command-line parameters as name-value pairs for ``PostmasterLaunch``.
    package static func commandLineOptions(_ parameters: Parameters) -> [(name: String, value: String)] {
        commandLineParameterNames.compactMap { name in parameters[name].map { (name, $0) } }
    }

    /// Maps parameter names to their labels in the output of pg_controldata.
    private static let controlDataLabels = [
        ("max_connections", "max_connections setting"),
        ("max_prepared_transactions", "max_prepared_xacts setting"),
        ("max_locks_per_transaction", "max_locks_per_xact setting"),
        ("max_worker_processes", "max_worker_processes setting"),
        ("max_wal_senders", "max_wal_senders setting"),
    ]

    /// The parameters that must be at least as high on a replica as on the primary that wrote its WAL.
    package static var namesOfLimitsThatMustCoverPrimary: [String] { controlDataLabels.map(\.0) }

    /// Raises parameters to the values that the primary used, because a replica with lower values shuts down
    /// immediately (CFG-250). `controlData` is the output of pg_controldata, keyed by label.
    static func raisedToPrimaryValues(
        _ parameters: Parameters, controlData: [String: String]
    ) -> (parameters: Parameters, pendingRestart: PendingRestart) {
        var result = parameters
        var pending = PendingRestart()
        for (name, label) in controlDataLabels {
            guard let desired = parameters[name].flatMap({ ParameterNumber.integer($0, unit: nil) }),
                let needed = controlData[label].flatMap({ Int64($0.trimmed) }), needed > desired
            else { continue }
            result[name] = String(needed)
            pending[name] = ParameterChange(oldValue: String(needed), newValue: String(desired))
        }
        return (result, pending)
    }
}
