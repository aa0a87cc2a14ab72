// Converts the configuration tree into the types that the agent uses.

import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import SystemPackage

extension AgentConfiguration {
    /// Validates and parses the local configuration `tree`. Only the `postgresql` and `backup` sections of
    /// `dynamic` are used (CFG-013). Performs no I/O.
    package init(
        local tree: JSONObject, dynamic: JSONObject = [:], at pathContext: PathResolutionContext? = nil
    ) throws(ConfigurationError) {
        let tree = LegacyConfigurationSyntax.convertedToCurrentSyntax(tree)
        try Self.validate(local: tree)
        let reader = SettingsReader(tree)
        let dcs = try DCSSettings(tree: tree)
        guard let scope = reader.text("scope"), let name = reader.text("name"),
            let listen = reader.address("restapi.listen")
        else { throw ConfigurationError("settings \"scope\", \"name\" and \"restapi.listen\" are required") }
        self.init(
            scope: scope, name: MemberName(name), restAPI: RestAPISettings(reader, listen: listen),
            postgres: try PostgresSettings(local: tree, dynamic: dynamic, at: pathContext), dcs: dcs)
        site = Site(named: reader.text("site"))
        namespace = reader.namespace
        unusedDCSSettings = DCSSettings.configuredButUnused(in: tree)
        apiClient = APIClientSettings(reader, isAgent: true)
        bootstrap = tree["bootstrap"].map { BootstrapSettings(reader, $0.object ?? JSONObject()) }
        if citus != nil { bootstrap = BootstrapSettings(applyingCitusDefaultsTo: bootstrap) }
        log = LogSettings(reader)
        flightRecord = FlightRecordSettings(reader, log: log, dataDirectory: postgres.dataDirectory)
        fencerMode =
            reader.value("fencer.mode") == false
            ? .off : reader.text("fencer.mode").flatMap { FencerMode(rawValue: $0.lowercased()) } ?? fencerMode
        watchdog = WatchdogSettings(reader)
        tags = Tags(reader.mapping("tags"))
        notifications = NotificationSettings(reader)
        virtualIP = try VirtualIPSettings(local: tree)
        backup = MemberBackupSettings(
            local: tree, dynamic: dynamic, cluster: clusterID, dataDirectory: postgres.dataDirectory)
        backup.addArchiveParameters(to: &postgres.parameters)
        if backup.shared != nil { postgres.backup = backup }
    }

    /// Validates the local configuration. Throws one error that lists all problems, with missing required settings
    /// first.
    private static func validate(local tree: JSONObject) throws(ConfigurationError) {
        var problems: [String] = []
        for setting in Schema.localSettings where setting.isRequired {
            if case .missing = tree.lookUp(setting.pathComponents) {
                problems.append("required setting \"\(setting.path)\" is missing: \(setting.help)")
            }
        }
        problems += Schema.problems(in: tree, settings: Schema.localSettings)
        if let dcs = tree.value("bootstrap.dcs")?.object {
            problems += Schema.problems(
                in: dcs, settings: Schema.dynamicSettings.withoutRangeLimits, prefix: "bootstrap.dcs.")
        }
        if tree["bootstrap"]?.isFalsy == false, tree["bootstrap"]?.object == nil {
            problems.append("invalid value for setting \"bootstrap\": expected a mapping")
        }
        for option in tree.value("bootstrap.initdb").flatMap(CommandLineToolOption.read) ?? []
        where ["pgdata", "nosync", "pwfile", "sync-only", "version"].contains(option.name) {
            problems.append(
                """
                option "\(option.name)" is not allowed in setting "bootstrap.initdb": the agent controls this \
                option
                """
            )
        }
        if tree.value("postgresql.authentication") != nil,
            tree.value("postgresql.authentication.replication.username") == nil
        {
            problems.append(
                """
                required setting "postgresql.authentication.replication.username" is missing: \
                \(replicationUserHelpText)
                """
            )
        }
        for (key, check) in ValueChecksByPath.identityChecks {
            if let problem = tree[key].flatMap(check) {
                problems.append("invalid value for setting \"\(key)\": \(problem)")
            }
        }
        problems += IneffectiveProtectionChecks.problems(in: tree)
        if !problems.isEmpty { throw ConfigurationError(problems) }
    }

    private static let replicationUserHelpText = "Name of the role that replicas use for replication."

    /// Warnings about tags that contradict each other: `nofailover` and `failover_priority`, or `nosync` and
    /// `sync_priority` (CFG-034).
    package var tagWarnings: [String] {
        [("nofailover", "failover_priority"), ("nosync", "sync_priority")].compactMap { flag, priority in
            guard let value = tags.values[flag],
                let number = tags.values[priority].flatMap({ SettingNumberParser.integer($0) })
            else { return nil }
            if value.isFalsy ? number > 0 : number <= 0 { return nil }
            return "Conflicting configuration between \(flag): \(value.pythonText) and \(priority): \(number)."
                + " Defaulting to \(flag): \(value.pythonText)"
        }
    }
}

extension [Setting] {
    /// The same settings with unlimited integer ranges. Use them where an out-of-range value is corrected later instead
    /// of being rejected (CFG-206).
    var withoutRangeLimits: [Setting] {
        map { setting in
            guard case .integer(_, let unit) = setting.valueType else { return setting }
            return setting.with(valueType: .integer(.min ... .max, unit: unit))
        }
    }
}

extension SettingsReader {
    var namespace: String {
        let bare = (text("namespace") ?? "").split(separator: "/").joined(separator: "/")
        return bare.isEmpty ? "service" : bare
    }
}

extension RestAPISettings {
    init(_ reader: SettingsReader, listen: Endpoint) {
        self.init(listen: listen, connectAddress: reader.address("restapi.connect_address") ?? listen)
        credentials = reader.credentials("restapi.authentication")
        alternatePassword = reader.nonEmptyText("restapi.alternate_password")
        let identity = reader.tlsIdentity(
            "restapi.certfile", key: "restapi.keyfile", password: "restapi.keyfile_password")
        if let identity {
            var tls = ServerTLSSettings(identity: identity)
            tls.clientCAFile = reader.path("restapi.cafile")
            tls.ciphers = reader.nonEmptyText("restapi.ciphers")
            if let word = reader.text("restapi.verify_client")?.lowercased() {
                tls.verifyClient = ServerTLSSettings.ClientVerification(rawValue: word) ?? .none
            }
            self.tls = tls
        }
        allowlist = reader.list("restapi.allowlist") ?? []
        allowlistIncludesMembers = reader.flag("restapi.allowlist_include_members")
        extraHeaders = reader.stringPairs(in: "restapi.http_extra_headers")
        extraHTTPSHeaders = reader.stringPairs(in: "restapi.https_extra_headers")
        requestQueueSize = reader.integer("restapi.request_queue_size")
        handshakeTimeout = reader.integer("restapi.handshake_timeout").map { .seconds(min(max($0, 1), 86_400)) }
        requestTimeout = reader.integer("restapi.request_timeout").map { .seconds(min(max($0, 1), 86_400)) }
        serverTokens = (reader.text("restapi.server_tokens") ?? "original").lowercased()
    }
}

extension APIClientSettings {
    /// Reads the TLS settings and credentials for calling REST APIs (CFG-083, CFG-085).
    ///
    /// An agent checks no host name, because the addresses of pods change, and verifies a certificate only against a
    /// configured CA. `isInsecure` has the effect of `ctl.insecure`, which does not stop the verification if there is a
    /// client certificate.
    init(_ reader: SettingsReader, isAgent: Bool, isInsecure: Bool = false) {
        self.init()
        let isInsecure = isInsecure || reader.flag("ctl.insecure")
        credentials = reader.credentials("ctl.authentication") ?? reader.credentials("restapi.authentication")
        tls.caFile = reader.path("ctl.cacert") ?? reader.path("restapi.cafile")
        tls.identity = reader.tlsIdentity("ctl.certfile", key: "ctl.keyfile", password: "ctl.keyfile_password")
        tls.verifiesServer = tls.identity != nil || !isInsecure && (!isAgent || tls.caFile != nil)
        tls.verifiesHostname = !isInsecure && !isAgent
    }
}

extension BootstrapSettings {
    /// Applies the Citus defaults. Synchronous replication is enabled by default, because data loss in one Citus group
    /// affects every distributed table (CFG-025). Every member is allowed to bootstrap its group, even if `settings` is
    /// nil.
    init(applyingCitusDefaultsTo settings: BootstrapSettings?) {
        self = settings ?? BootstrapSettings()
        if initialDynamicConfiguration["synchronous_mode"] == nil {
            initialDynamicConfiguration["synchronous_mode"] = "quorum"
        }
    }

    init(_ reader: SettingsReader, _ section: JSONObject) {
        self.init()
        initialDynamicConfiguration = reader.mapping("bootstrap.dcs")
        initdbOptions = reader.commandLineOptions("bootstrap.initdb")
        hbaLines = reader.lines("bootstrap.pg_hba") ?? []
        postBootstrapCommand =
            reader.nonEmptyText("bootstrap.post_bootstrap") ?? reader.nonEmptyText("bootstrap.post_init")
        let known = Set(Schema.bootstrapSettings.compactMap { $0.pathComponents.last })
        for (name, value) in section.pairs where !known.contains(name) && value.object != nil {
            customMethodSections[name] = value
        }
        method = reader.nonEmptyText("bootstrap.method") ?? method
    }
}

extension FlightRecordSettings {
    init(_ reader: SettingsReader, log: LogSettings, dataDirectory: FilePath) {
        let inLogDirectory = log.options.directory.map { $0.appending("patroni" + Self.fileNameSuffix) }
        let usual = inLogDirectory ?? dataDirectory.appendingSuffix(Self.fileNameSuffix)
        self.init(path: reader.path("flight_record.path") ?? usual)
        isEnabled = reader.flag("flight_record.enabled")
        maximumFileSize = reader.integer("flight_record.size") ?? maximumFileSize
    }
}

extension LogSettings {
    init(_ reader: SettingsReader) {
        self.init()
        options.level = Self.canonicalLevel(reader.text("log.level")) ?? options.level
        if let format = reader.value("log.format")?.string, !format.isEmpty { options.format = format }
        if reader.text("log.type") == "json" {
            options.jsonFields = Self.jsonLogFields(from: reader.value("log.format")) ?? LogFields(in: options.format)
            options.jsonFields?.constantFields = reader.mapping("log.static_fields")
        }
        options.dateFormat = reader.nonEmptyText("log.dateformat")
        options.directory = reader.path("log.dir")
        options.maximumFileSize = reader.integer("log.file_size") ?? options.maximumFileSize
        options.rotatedFileCount = reader.integer("log.file_num") ?? options.rotatedFileCount
        options.maximumQueueSize = reader.integer("log.max_queue_size") ?? options.maximumQueueSize
        if options.maximumFileSize <= 0 || options.rotatedFileCount < 0 { options.maximumFileSize = .max }
        if options.maximumQueueSize <= 0 { options.maximumQueueSize = .max }
        options.fileMode = reader.integer("log.mode")
        for (name, value) in reader.mapping("log.loggers").pairs {
            options.levelsByLogger[name] = Self.canonicalLevel(value.pythonText)
        }
        deduplicatesHACycleLogLines = reader.flag("log.deduplicate_heartbeat_logs")
    }

    /// Parses a list of field names, or of mappings that rename fields. Returns nil if `value` has no fields.
    private static func jsonLogFields(from value: JSON?) -> LogFields? {
        let fields = (value?.array ?? []).flatMap { item -> [LogFields.Field] in
            guard let table = item.object else { return [LogFields.Field(item.pythonText)] }
            return table.pairs.map { LogFields.Field($0.key, as: $0.value.pythonText) }
        }
        return fields.isEmpty ? nil : LogFields(fields)
    }

    /// Normalizes a log level name. Any case and legacy spellings are accepted.
    static func canonicalLevel(_ word: String?) -> String? {
        switch word?.uppercased() {
        case "WARN", "WARNING": "WARNING"
        case "FATAL", "CRITICAL": "CRITICAL"
        case "DEBUG", "NOTSET": "DEBUG"
        case "INFO": "INFO"
        case "ERROR": "ERROR"
        default: nil
        }
    }
}
