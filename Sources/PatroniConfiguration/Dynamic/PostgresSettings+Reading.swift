// Merges the local `postgresql` section over the dynamic one (CFG-016 to CFG-023).

import PatroniClusterModel
import PatroniSupport
import SystemPackage

extension PostgresSettings {
    /// Reads the `postgresql` sections of the complete `local` and `dynamic` configurations and merges them. The local
    /// values must already be validated. A dynamic value of the wrong type is ignored.
    init(local: JSONObject, dynamic: JSONObject, at pathContext: PathResolutionContext?) throws(ConfigurationError) {
        let localSection = local["postgresql"]?.object ?? JSONObject()
        let dynamicSection = Self.validPostgresSection(ofDynamic: dynamic)
        var merged = dynamicSection
        for (key, value) in localSection.pairs where key != "use_slots" && key != "parameters" { merged[key] = value }
        let reader = SettingsReader(["postgresql": .object(merged)])
        guard let listen = reader.address("postgresql.listen"), let data = reader.text("postgresql.data_dir") else {
            throw ConfigurationError("settings \"postgresql.listen\" and \"postgresql.data_dir\" are required")
        }
        // Normalizes the paths, so that other code can append to them, compare them and derive sibling names from them.
        func normalized(_ path: String) -> FilePath { pathContext?.absolute(path) ?? FilePath(path).normalized }
        self.init(
            listenAddresses: listen.host.isEmpty ? "*" : listen.host, port: listen.port,
            connectAddress: reader.address("postgresql.connect_address") ?? Self.defaultConnectAddress(listen),
            dataDirectory: normalized(data), passfile: normalized(reader.text("postgresql.pgpass") ?? "~/pgpass"))
        proxyAddress = reader.address("postgresql.proxy_address")
        configDirectory = normalized(reader.nonEmptyText("postgresql.config_dir") ?? data)
        configBaseName = reader.nonEmptyText("postgresql.config_base_name") ?? configBaseName
        binDirectory = reader.nonEmptyText("postgresql.bin_dir").map(normalized) ?? ""
        matchesDataVersion = reader.flag("postgresql.match_data_version")
        database = reader.nonEmptyText("postgresql.database") ?? database
        for program in Schema.postgresBinaryNames {
            if let name = reader.tree.value("postgresql.bin_name.\(program)")?.string { binaryNames[program] = name }
        }
        superuser = PostgresUser(reader, "superuser") ?? PostgresUser()
        replication = PostgresUser(reader, "replication") ?? PostgresUser()
        rewind = PostgresUser(reader, "rewind")
        citus = CitusSettings(SettingsReader(local))
        readOptionalSettings(reader)
        readParameters(local: localSection, dynamic: dynamicSection)
        let known = Set(Schema.postgresSettings.compactMap { $0.pathComponents.dropFirst().first }).subtracting([
            "basebackup"
        ])
        for (name, value) in merged.pairs where !known.contains(name) && !value.isScalar {
            replicaMethodSections[name] = value
        }
        lostWAL.directory = reader.nonEmptyText("postgresql.lost_wal.directory").map(normalized)
    }

    private mutating func readOptionalSettings(_ reader: SettingsReader) {
        hbaLines = reader.lines("postgresql.pg_hba")
        hbaAdmitsMembers = reader.flag("postgresql.pg_hba_admits_members")
        slotRetentionPercent = max(0, min(reader.integer("postgresql.max_slot_wal_keep_percent") ?? 0, 100))
        identLines = reader.lines("postgresql.pg_ident")
        hostsLines = reader.lines("postgresql.pg_hosts")
        for role in ServerRole.allCases { roleOverrides[role] = RoleOverrides(role, reader) }
        rewindOptions = reader.commandLineOptions("postgresql.rewind")
        customConfigurationFile = reader.path("postgresql.custom_conf")
        recoveryConfiguration = reader.mapping("postgresql.recovery_conf")
        usesUnixSocket = reader.flag("postgresql.use_unix_socket")
        usesUnixSocketForReplication = reader.flag("postgresql.use_unix_socket_repl")
        if let seconds = reader.integer("postgresql.pg_ctl_timeout") { startTimeout = .seconds(seconds) }
        if let seconds = reader.integer("postgresql.prewarm_timeout") { prewarmTimeout = .seconds(min(seconds, 300)) }
        walReserveSize = Int64(max(0, min(reader.integer("postgresql.wal_reserve_size") ?? 0, 1 << 40)))
        for event in Schema.callbackNames { callbacks[event] = reader.nonEmptyText("postgresql.callbacks.\(event)") }
        let methods =
            reader.tree.value("postgresql.create_replica_methods").flatMap(Setting.stringList)
            ?? reader.list("postgresql.create_replica_method") ?? []
        if !methods.isEmpty { (replicaCreationMethods, hasExplicitReplicaCreationMethods) = (methods, true) }
        prePromoteCommand = reader.nonEmptyText("postgresql.pre_promote")
        beforeStopCommand = reader.nonEmptyText("postgresql.before_stop")
        poolerFile = reader.path("postgresql.pooler_config")
        lostWAL.maximumTotalSize = reader.integer("postgresql.lost_wal.size") ?? lostWAL.maximumTotalSize
        lostWAL.retentionDays = reader.integer("postgresql.lost_wal.days") ?? lostWAL.retentionDays
    }

    private mutating func readParameters(local: JSONObject, dynamic: JSONObject) {
        var merged: [(name: String, value: JSON)] = []
        func merge(_ name: String, _ value: JSON) {
            let lowered = name.lowercased()
            if let index = merged.firstIndex(where: { $0.name.lowercased() == lowered }) {
                merged[index].value = value
            } else {
                merged.append((name, value))
            }
        }
        for section in [dynamic, local] {
            for (name, value) in (section["parameters"]?.object ?? JSONObject()).pairs
            where !AgentControlledParameter.isControlled(name) && !value.isNull {
                merge(name, value)
            }
        }
        parameters = JSONObject(merged.map { ($0.name, $0.value) })
        agentControlledParameters =
            AgentControlledParameter.validatedValues(in: dynamic["parameters"]?.object ?? JSONObject()).values
    }

    /// Returns the `postgresql` section of the dynamic configuration, without local-only settings and without values of
    /// the wrong type.
    private static func validPostgresSection(ofDynamic dynamic: JSONObject) -> JSONObject {
        guard let section = dynamic["postgresql"]?.object else { return JSONObject() }
        var result = JSONObject()
        for (key, value) in section.pairs where !Schema.localOnlyPostgresKeys.contains(key) {
            let settings = Schema.postgresSettings.filter { $0.pathComponents.dropFirst().first == key }
            let tree: JSONObject = ["postgresql": [key: value]]
            if Schema.problems(in: tree, settings: settings).isEmpty { result[key] = value }
        }
        return result
    }

    /// Returns the address to use if `connect_address` is not set (CFG-087). If PostgreSQL listens on all addresses,
    /// the host is `localhost`. Otherwise it is a loopback host from `listen`, or the first host if there is no
    /// loopback host.
    private static func defaultConnectAddress(_ listen: Endpoint) -> Endpoint {
        let hosts = listen.host.split(separator: ",").map { $0.trimmed }
        let wildcards: Set<String> = ["", "*", "0.0.0.0", "::"]
        if hosts.isEmpty || hosts.contains(where: wildcards.contains) {
            return Endpoint(host: "localhost", port: listen.port)
        }
        let host = hosts.first { $0 == "localhost" || $0 == "127.0.0.1" } ?? hosts[0]
        return Endpoint(host: host, port: listen.port)
    }
}

extension PostgresUser {
    /// Fails if the configuration has no section for this user.
    init?(_ reader: SettingsReader, _ user: String) {
        let section = "postgresql.authentication.\(user)"
        guard reader.tree.value(section)?.object != nil else { return nil }
        self.init()
        username = reader.text("\(section).username") ?? ""
        password = reader.text("\(section).password")
        for option in Schema.connectionOptions { connectionOptions[option] = reader.text("\(section).\(option)") }
        // All members use the same Kerberos service name, whether the client is a replica, pg_basebackup or pg_rewind
        // (CFG-120).
        connectionOptions["krbsrvname"] = reader.nonEmptyText("postgresql.krbsrvname")
    }
}
