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
        commandName: "patroni init", abstract: "Begin a cluster on this machine.",
        discussion: """
            Makes certificates, passwords, a member of etcd, a database and /etc/patroni/patroni.yml, starts the \
            services, and prints the command for further machines. It says what it will do and asks first. When it is \
            interrupted, repeat it.
            """)

    @Argument(help: "The cluster's name.")
    var cluster: String

    @OptionGroup var options: NodeOptions

    @Flag(
        name: .customLong("adopt"),
        help: "Make the PostgreSQL server that runs here the first member; it is restarted once.")
    var adopt = false

    @Flag(
        name: .customLong("accept-data-loss"),
        help: "With --adopt, continue although unlogged tables and sequences are reset.")
    var acceptDataLoss = false

    @Flag(
        name: .customLong("synchronous"),
        help: "Commits wait for a standby once there is one: a failover loses none, and takes seconds.")
    var synchronous = false

    @Option(
        name: .customLong("locale"), help: "The new database's locale; every machine has to have it. (default: C.UTF-8)"
    )
    var locale: String?

    @Option(
        name: .customLong("etcd"),
        help: "Use this etcd: [https://]HOST:PORT,… Its login and certificates come from PATRONI_ETCD3_*.")
    var etcd: String?

    @Option(
        name: .customLong("consul"),
        help: "Use this Consul agent: [https://]HOST:PORT. Its token and certificates come from PATRONI_CONSUL_*.")
    var consul: String?

    @Option(
        name: .customLong("zookeeper"),
        help: "Use this ZooKeeper: HOST:PORT,… Further settings come from PATRONI_ZOOKEEPER_*.")
    var zookeeper: String?

    @Flag(name: [.customLong("yes"), .customShort("y")], help: "Don't ask.")
    var yes = false

    func validate() throws {
        if [etcd, consul, zookeeper].count(where: { $0 != nil }) > 1 {
            throw ValidationError("--etcd, --consul and --zookeeper exclude each other")
        }
        if adopt, locale != nil || options.dataDir != nil || options.binDir != nil {
            throw ValidationError("with --adopt the running server decides on --locale, --data-dir and --bin-dir")
        }
    }

    func execute() async throws(NodeError) {
        try NodeRecord.validateName(cluster, describedAs: "the cluster's name")
        let dcs = try externalDCSSettings(variables: ProcessEnvironment.read())
        try await Host.withExclusiveAccess { host throws(NodeError) in
            try await host.services.requireSystemdUnitsInstalled()
            var setup: SetupProcedure
            let existing = try NodeRecord.read(host.layout)
            if let existing {
                try await NodeMembership(host: host, node: existing).requireNotRemoved()
                let isSame =
                    existing.role == .initialDatabaseNode && existing.scope == cluster
                    && existing.runsEtcd == (dcs == nil)
                try options.requireSameAsFirstRun(
                    recordedIn: existing,
                    isSameCommand: isSame && existing.unfinishedSetupPlan?.adoptsExistingServer ?? adopt == adopt)
                setup = SetupProcedure(host: host, node: existing)
            } else {
                let (node, changes) = try await planSetup(on: host, externalDCS: dcs)
                host.printLine(
                    SetupProcedure.planDescription(node, host.layout) + changes.map { "\n  - \($0)" }.joined())
                try await host.confirm(unless: yes)
                setup = SetupProcedure(host: host, node: node)
            }
            let node = try await setup.run()
            host.printLine("To add a node, run this command on it:\n")
            let entry = try await TokenCommand.issueTokenAndStartJoinService(
                on: host, reusing: TokenFile(host: host).validTokens.last)
            host.printLine(
                "    \(TokenCommand.joinCommandLine(node, entry.token))\n\nThe token is valid until \(TokenCommand.formatted(entry.ends))."
            )
            host.printLine(Self.connectionHelp(try LocalMember(host).settings, host.layout))
        }
    }

    static func connectionHelp(_ settings: JSONObject, _ layout: NodeLayout) -> String {
        let postgres = settings["postgresql"]
        let (address, port) =
            Endpoint.splitHostAndPort(postgres?["connect_address"]?.string ?? "", defaultPort: 5432) ?? ("", 5432)
        let user = postgres?["authentication"]?["superuser"]?["username"]?.string ?? "postgres"
        // An adopted server can have a certificate from another CA.
        let usesClusterCA =
            postgres?["parameters"]?["ssl_cert_file"] == .string(layout.memberCertificateAndKeyFile.string)
        let tls = usesClusterCA ? "sslmode=verify-ca sslrootcert=\(layout.caCertificate)" : "sslmode=require"
        return """

            To connect on this node, and to show the cluster's status:

                runuser -u postgres -- psql -p \(port)
                patronictl list

            To connect from another host\(usesClusterCA ? ", with a copy of the CA certificate" : ""):

                psql "host=\(address) port=\(port) user=\(user) dbname=postgres \(tls) target_session_attrs=read-write"

            The password is postgresql.authentication.superuser.password in \(layout.configurationFile).
            List every database node in host=, separated by commas, so that clients find the primary after a failover.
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
        else { throw NodeError("\(text) names no server of the store: write HOST:PORT, as --help shows") }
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

    private func planSetup(on host: Host, externalDCS dcs: JSONObject?) async throws(NodeError) -> (
        NodeRecord, changes: [String]
    ) {
        try SetupPreflight.requireBinaries(["openssl"], from: .openssl)
        var node = NodeRecord(
            scope: cluster, name: try options.memberName(),
            address: try LocalAddresses.current.chooseAddress(specified: options.address),
            role: .initialDatabaseNode, runsEtcd: dcs == nil, stage: .fullMember)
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
                    "cannot adopt the server: its unlogged tables and sequences would be reset, as in every failover\n"
                        + "HINT: Convert them with ALTER ... SET LOGGED, or add --accept-data-loss.")
            }
            plan.supersededConfigurationFiles = found.supersededConfigurationFiles
        }
        database.binDirectory = try await preflight.findBinDirectory(
            version: nil, given: adoption?.binDirectory.string ?? options.binDir)
        if let locale,
            try await !host.tools.run(["env", "LC_ALL=\(locale)", "sh", "-c", "locale 2>&1"]).hasPrefix("LANG")
        {
            throw NodeError("this machine has no locale \(locale): locale -a lists those that it has")
        }
        let passwords = MemberConfigurationBuilder.Passwords(
            superuser: try await host.tools.randomSecret(), replication: try await host.tools.randomSecret(),
            restAPI: try await host.tools.randomSecret())
        plan.settings = MemberConfigurationBuilder(layout: host.layout, name: node.name, address: node.address)
            .firstMemberConfiguration(scope: cluster, database, passwords, dcs: dcs, locale: locale ?? "C.UTF-8")
        adoption?.apply(to: &plan.settings)
        PostgresTLSPolicy(layout: host.layout).apply(to: &plan.settings, isAdopted: adopt)
        plan.settings.set(.bool(synchronous), at: ["bootstrap", "dcs", "synchronous_mode"])
        var changes = try adoption?.settings.verifyPreserved(in: plan.settings) ?? []
        for cluster in await DebianClusterRegistry(host: host).clusters(owning: database.dataDirectory) {
            changes.append(
                "unregister Debian's cluster \(cluster.version)/\(cluster.name), so that apt cannot delete the data")
        }
        try await preflight.check(node, &plan)
        if let dcs { try await requireUnusedClusterName(inDCS: dcs, from: host) }
        node.stage = .settingUp(plan)
        return (node, changes)
    }

    /// Checks that the external DCS is reachable and has no cluster with this name.
    private func requireUnusedClusterName(inDCS dcs: JSONObject, from host: Host) async throws(NodeError) {
        for (path, _) in MemberConfigurationBuilder.dcsCertificateFiles(in: dcs) {
            let file = dcs.value(at: path[...])?.string ?? ""
            guard FilePath(file).isAbsolute, try await host.toolsAsPostgresUser.succeeds(["test", "-r", file]) else {
                throw NodeError(
                    "\(path.joined(separator: ".")): \(file) has to be an absolute path that postgres can read")
            }
        }
        var settings = dcs
        settings["scope"] = .string(cluster)
        guard try await LocalMember(settings, time: host.time).cluster().isEmpty else {
            throw NodeError(
                "the store knows a cluster \(cluster) already: choose another name, or join that one; patronictl "
                    + "remove forgets one that is gone")
        }
    }
}
