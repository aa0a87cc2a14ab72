// `patroni init CLUSTER`: sets up a new node as the primary of a new cluster.

import ArgumentParser
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

struct InitCommand: NodeCommand {
    static let configuration = CommandConfiguration(
        commandName: "patroni init", abstract: "Create a new cluster with this node as the primary.",
        discussion: """
            Creates certificates, passwords, an etcd member, a PostgreSQL data directory and /etc/patroni/patroni.yml, \
            starts the services, and prints the command that adds more nodes. Shows the plan and prompts for \
            confirmation first. If the command is interrupted, run it again to resume.
            """)

    @Argument(help: "Name of the new cluster.")
    var cluster: String

    @OptionGroup var options: NodeOptions
    @OptionGroup var virtualIP: VirtualIPOptions
    @OptionGroup var backup: BackupOptions
    @OptionGroup var dataSource: DataSourceOptions
    @OptionGroup var certificate: ServerCertificateOptions
    @OptionGroup var networks: AllowedNetworks

    @Flag(
        name: .customLong("pooler"),
        help: "Run PgBouncer on port 6432 of this node and of every node that joins. It routes clients to the primary.")
    var pooler = false

    @Flag(
        name: .customLong("adopt"),
        help: "Use the PostgreSQL server running on this node as the first member. The server is restarted once.")
    var adopt = false

    @Flag(
        name: .customLong("accept-data-loss"),
        help: "With --adopt, continue even though unlogged tables and sequences will be reset.")
    var acceptDataLoss = false

    @Flag(
        name: [.customLong("synchronous"), .customLong("sync")],
        help: """
            Use synchronous replication, which is the default. Commits wait for a standby if one is available. A failover takes seconds and \
            loses no acknowledged commit.
            """)
    var synchronous = false

    @Flag(
        name: [.customLong("asynchronous"), .customLong("async")],
        help: """
            Use asynchronous replication. Commits do not wait for a standby. A failover takes longer than with \
            --synchronous and might lose the latest commits.
            """)
    var asynchronous = false

    @Option(
        name: .customLong("locale"),
        help: "Locale of the new database. It must be installed on every node. (default: C.UTF-8)"
    )
    var locale: String?

    @Option(
        name: .customLong("etcd"),
        help: """
            Use an existing etcd cluster at [https://]HOST:PORT[,...]. Credentials and certificates are read from the \
            PATRONI_ETCD3_* environment variables.
            """)
    var etcd: String?

    @Option(
        name: .customLong("consul"),
        help: """
            Use an existing Consul agent at [https://]HOST:PORT. The token and certificates are read from the \
            PATRONI_CONSUL_* environment variables.
            """)
    var consul: String?

    @Option(
        name: .customLong("zookeeper"),
        help: """
            Use an existing ZooKeeper ensemble at HOST:PORT[,...]. Other settings are read from the \
            PATRONI_ZOOKEEPER_* environment variables.
            """)
    var zookeeper: String?

    @Flag(
        name: [.customLong("yes"), .customShort("y")],
        help: "Do not prompt for confirmation.")
    var yes = false

    func validate() throws {
        if [etcd, consul, zookeeper].count(where: { $0 != nil }) > 1 {
            throw ValidationError("only one of --etcd, --consul and --zookeeper can be specified")
        }
        if synchronous, asynchronous { throw ValidationError("--synchronous cannot be used with --asynchronous") }
        if dataSource.isSpecified, adopt || locale != nil {
            throw ValidationError("--restore-from and --standby-of cannot be used with --adopt or --locale")
        }
        if adopt, certificate.isSpecified || networks.isSpecified {
            throw ValidationError(
                "--adopt keeps the server's certificate and pg_hba, and cannot be used with --server-cert or --allow-network"
            )
        }
        if adopt, locale != nil || options.dataDir != nil || options.binDir != nil {
            throw ValidationError("--adopt cannot be used with --locale, --data-dir or --bin-dir")
        }
    }

    func execute() async throws(NodeError) {
        try NodeRecord.validateName(cluster, describedAs: "cluster name")
        let dcs = try externalDCSSettings(variables: ProcessEnvironment.read())
        try await Host.withExclusiveAccess { host throws(NodeError) in
            try await host.services.requireSystemdUnitsInstalled()
            var setup: SetupProcedure
            let existing = try NodeRecord.read(host.layout)
            if let existing {
                try await NodeMembership(host: host, node: existing).requireNotRemoved()
                let isSame =
                    existing.role == .initialDatabaseNode && existing.scope == cluster
                    && existing.runsEtcd == (dcs == nil) && dataSource.matchesFirstRun(of: existing)
                try options.requireSameAsFirstRun(
                    recordedIn: existing,
                    isSameCommand: isSame && existing.unfinishedSetupPlan?.adoptsExistingServer ?? adopt == adopt)
                try dataSource.requireSameAsFinishedRun(of: existing, on: host)
                try backup.requireSameAsFirstRun(existing, on: host)
                try virtualIP.requireSameAsFirstRun(of: existing, on: host)
                try certificate.requireSameAsFirstRun(of: existing, on: host)
                try networks.requireSameAsFirstRun(of: existing, on: host)
                try resumeWithSameReplicationMode(existing, on: host)
                setup = SetupProcedure(host: host, node: existing)
            } else {
                let (node, changes) = try await planSetup(on: host, externalDCS: dcs)
                host.printLine(
                    SetupProcedure.planDescription(node, host.layout) + changes.map { "\n  - \($0)" }.joined())
                try await host.confirm(unless: yes)
                setup = SetupProcedure(host: host, node: node)
            }
            let node = try await setup.run()
            if pooler, !PoolerSetup.isConfigured(scope: node.scope, name: node.name) {
                try await PoolerSetup(host: host).run(forUnit: Services.agent)
            }
            try await NodeBackupSetup(host: host).takeFirstBackup()
            host.printLine("To add a node, run this command on it:\n")
            let entry = try await TokenCommand.issueTokenAndStartJoinService(
                on: host, reusing: TokenFile(host: host).validTokens.last)
            host.printLine(
                "    \(TokenCommand.joinCommandLine(node, entry.token))\n\n\(TokenCommand.notes(on: entry, host.layout))"
            )
            host.printLine(Self.connectionHelp(try LocalMember(host).settings, host.layout))
            if pooler {
                host.printLine("Applications connect to PgBouncer on port 6432, with their own role. See pgbouncer.md.")
            }
        }
    }

    static func connectionHelp(_ settings: JSONObject, _ layout: NodeLayout) -> String {
        let postgres = settings["postgresql"]
        let (address, port) =
            Endpoint.splitHostAndPort(postgres?["connect_address"]?.string ?? "", defaultPort: 5432) ?? ("", 5432)
        let virtualIP = (try? VirtualIPSettings.read(settings))?.addresses.first.map { "\($0.address)" }
        let failoverAdvice =
            virtualIP.map {
                "The virtual IP \($0) follows the primary. For recommended client timeouts, see virtual-ip.md."
            }
            ?? "List every database node in host=, separated by commas, so that clients find the primary after a failover."
        let isStandby = settings["bootstrap"]?["dcs"]?["standby_cluster"] != nil
        let attributes = isStandby ? "" : " target_session_attrs=read-write"
        let user = postgres?["authentication"]?["superuser"]?["username"]?.string ?? "postgres"
        // An adopted server can have a certificate from another CA.
        let usesClusterCA =
            postgres?["parameters"]?["ssl_cert_file"] == .string(layout.memberCertificateAndKeyFile.string)
        let tls = usesClusterCA ? "sslmode=verify-ca sslrootcert=\(layout.caCertificate)" : "sslmode=require"
        return """

            To connect from this node and to show the cluster status:

                cd /
                runuser -u postgres -- psql -p \(port)
                patronictl list

            To connect from another host\(usesClusterCA ? ", with the CA certificate copied to the same path" : ""):

                psql "host=\(virtualIP ?? address) port=\(port) user=\(user) dbname=postgres \(tls)\(attributes)"

            The password is in \(layout.configurationFile), under postgresql.authentication.superuser.password.
            \(failoverAdvice)
            """
    }

    /// Returns the configuration section for an external DCS, or nil if the cluster runs its own etcd.
    func externalDCSSettings(variables: [String: String]) throws(NodeError) -> JSONObject? {
        let given = [("etcd3", etcd), ("consul", consul), ("zookeeper", zookeeper)].compactMap { name, text in
            text.map { (name, $0) }
        }
        guard let (name, text) = given.first else { return nil }
        let servers = text.split(separator: ",").map { String($0.filter { !$0.isWhitespace }) }
        let isTLS = servers.contains { $0.hasPrefix("https://") }
        let hosts = servers.map { String($0.trimmingPrefix("https://").trimmingPrefix("http://").prefix { $0 != "/" }) }
        guard let first = hosts.first, name != "consul" || hosts.count == 1,
            hosts.allSatisfy({ Endpoint.splitHostAndPort($0, defaultPort: 1) != nil })
        else {
            let shown = Redaction.redactURL(text)
            throw NodeError("invalid DCS address \"\(shown)\": expected HOST:PORT (see \"patroni init --help\")")
        }
        var section: JSONObject = name == "consul" ? ["host": .string(first)] : ["hosts": JSON(strings: hosts)]
        if isTLS {
            section.apply(
                patch: name == "zookeeper" ? ["use_ssl": true] : [name == "consul" ? "scheme" : "protocol": "https"])
        }
        // Set `PATRONI_ETCD3_HOSTS`, because the loader otherwise ignores the environment variables that hold etcd's
        // credentials.
        let all = variables.merging(["PATRONI_ETCD3_HOSTS": first]) { $1 }
        let loader = ConfigurationLoader(path: nil, environment: all)
        let extras = try NodeError.catching { try loader.load(allowsEmpty: true).values }
        var tree: JSONObject = [name: extras[name] ?? [:]]
        tree.apply(patch: [name: .object(section), "namespace": extras["namespace"] ?? .null])
        return tree
    }

    var replicationMode: InitialReplicationMode { asynchronous ? .asynchronous : .synchronous }

    /// Throws if an option contradicts the replication mode of the first run, because a repeated `init` cannot change
    /// the mode. Otherwise prints the mode with which an unfinished setup resumes.
    func resumeWithSameReplicationMode(_ node: NodeRecord, on host: Host) throws(NodeError) {
        let settings = node.unfinishedSetupPlan?.settings ?? (try? LocalMember(host))?.settings
        guard let setting = settings?["bootstrap"]?["dcs"]?["synchronous_mode"] else { return }
        let isSynchronous = InitialReplicationMode(setting: setting) == .synchronous
        let first: InitialReplicationMode = isSynchronous ? .synchronous : .asynchronous
        let other: InitialReplicationMode = isSynchronous ? .asynchronous : .synchronous
        if isSynchronous ? asynchronous : synchronous {
            throw NodeError(
                """
                cannot use --\(other.rawValue): the first run of "patroni init" used \(first.rawValue) replication
                HINT: Run the command again without --\(other.rawValue). When it has finished, change the mode with \
                "patronictl edit-config -s synchronous_mode=\(isSynchronous ? "off" : "quorum")".
                """)
        }
        if node.unfinishedSetupPlan != nil {
            host.printLine("Resuming the setup of cluster \"\(node.scope)\" with \(first.rawValue) replication.")
        }
    }

    private func planSetup(on host: Host, externalDCS dcs: JSONObject?) async throws(NodeError) -> (
        NodeRecord, changes: [String]
    ) {
        try SetupPreflight.requireBinaries(["openssl"], from: .openssl)
        var node = NodeRecord(
            scope: cluster, name: try options.memberName(),
            address: try LocalAddresses.current.chooseAddress(specified: options.address),
            role: .initialDatabaseNode, runsEtcd: dcs == nil, stage: .fullMember, site: Site(named: options.site))
        let (preflight, port) = (SetupPreflight(host: host), options.port ?? 5432)
        var plan = SetupPlan()
        var database = MemberConfigurationBuilder.PostgresInstallation(
            dataDirectory: options.dataDirectory(scope: cluster), binDirectory: "", port: port)
        var adoption: ServerAdoption?
        if adopt {
            let found = try await ServerAdoption(LocalSQLRunner(host: host, port: port))
            (adoption, plan.adoptsExistingServer) = (found, true)
            database.dataDirectory = found.dataDirectory
            let debian = try await ExistingServer.debian(on: port, host)
            plan.existingServer = debian?.isRunning == true ? debian : .unmanaged(in: found.dataDirectory)
            try plan.existingServer?.requireNoDebianEnvironmentVariables()
            if !acceptDataLoss, try await found.hasUnloggedRelations(host.toolsAsPostgresUser) {
                throw NodeError(
                    """
                    cannot adopt the server: its unlogged tables and sequences would be reset during the adoption and \
                    at every failover\n
                    """
                        + "HINT: Convert them with ALTER ... SET LOGGED, or add --accept-data-loss.")
            }
            plan.supersededConfigurationFiles = found.supersededConfigurationFiles
        }
        database.binDirectory = try await preflight.findBinDirectory(
            version: nil, given: adoption?.binDirectory.string ?? options.binDir)
        if let locale,
            try await !host.tools.run(["env", "LC_ALL=\(locale)", "sh", "-c", "locale 2>&1"]).hasPrefix("LANG")
        {
            throw NodeError(
                """
                locale "\(locale)" is not installed on this node
                HINT: Run "locale -a" to list the installed locales.
                """)
        }
        let passwords = MemberConfigurationBuilder.Passwords(
            superuser: try await host.tools.randomSecret(), replication: try await host.tools.randomSecret(),
            restAPI: try await host.tools.randomSecret())
        plan.settings = MemberConfigurationBuilder(
            layout: host.layout, name: node.name, address: node.address, site: node.site
        )
        .firstMemberConfiguration(scope: cluster, database, passwords, dcs: dcs, locale: locale ?? "C.UTF-8")
        adoption?.apply(to: &plan.settings)
        let accessLines = try await planClientAccess(&plan, of: node, on: host)
        try await preflight.check(node, &plan)
        let sourceLines = try await dataSource.apply(to: &plan, binDirectory: options.binDir, on: host)
        if let dcs { try await requireUnusedClusterName(inDCS: dcs, from: host) }
        plan.settings.set(replicationMode.setting, at: ["bootstrap", "dcs", "synchronous_mode"])
        var changes = sourceLines + accessLines + ["use \(replicationMode.rawValue) replication"]
        changes +=
            adoption?.limitSlots(in: &plan.settings)
            ?? DiskLimits(volumeOf: database.dataDirectory)?.apply(to: &plan.settings) ?? []
        changes += try adoption?.settings.verifyPreserved(in: plan.settings) ?? []
        changes += try await NodeBackupSetup(host: host).plan(backup, scope: cluster, &plan)
        for cluster in await DebianClusterRegistry(host: host).clusters(owning: database.dataDirectory) {
            changes.append(
                """
                unregister the Debian cluster \(cluster.version)/\(cluster.name), so that purging its package does not \
                delete the data directory
                """)
        }
        (node.stage, node.dataSourceArguments) = (.settingUp(plan), dataSource.arguments)
        return (node, changes)
    }

    /// Returns the lines for the plan's description.
    private func planClientAccess(_ plan: inout SetupPlan, of node: NodeRecord, on host: Host) async throws(NodeError)
        -> [String]
    {
        plan.setsUpPooler = pooler
        let lines = try await certificate.apply(to: &plan, on: host)
        PostgresTLSPolicy(layout: host.layout).apply(to: &plan.settings, isAdopted: adopt)
        try await virtualIP.apply(to: &plan.settings, on: host)
        return lines + (try networks.apply(to: &plan.settings, nodeAddress: node.address))
    }

    /// Checks that the external DCS is reachable and has no cluster with this name.
    private func requireUnusedClusterName(inDCS dcs: JSONObject, from host: Host) async throws(NodeError) {
        for (path, _) in MemberConfigurationBuilder.dcsCertificateFiles(in: dcs) {
            let file = dcs.value(at: path[...])?.string ?? ""
            guard FilePath(file).isAbsolute, try await host.toolsAsPostgresUser.succeeds(["test", "-r", file]) else {
                throw NodeError(
                    """
                    invalid value "\(file)" for setting "\(path.joined(separator: "."))": expected the absolute path \
                    of a file that user "postgres" can read
                    """)
            }
        }
        var settings = dcs
        settings["scope"] = .string(cluster)
        guard try await LocalMember(settings, time: host.time).cluster().isEmpty else {
            throw NodeError(
                """
                cluster "\(cluster)" already exists in the DCS
                HINT: Choose another name, or join the existing cluster. If that cluster is no longer in use, delete \
                it from the DCS with "patronictl remove".
                """)
        }
    }
}
