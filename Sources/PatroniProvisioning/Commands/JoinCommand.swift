// `patroni join ADDRESS`: sets up a new node as a streaming replica or a witness.

import ArgumentParser
import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniPlatform
import PatroniSupport
import SystemPackage

struct JoinCommand: NodeCommand {
    static let configuration = CommandConfiguration(
        commandName: "patroni join", abstract: "Add this node to a cluster created by \"patroni init\".",
        discussion: """
            Fetches certificates and passwords from the node that issued the token, joins etcd, takes a base backup, \
            and exits when the new replica is streaming. If the command is interrupted, run it again to resume.
            """)

    @Argument(help: ArgumentHelp("IP address or host name of the node that issued the token.", valueName: "node"))
    var machine: String

    @Option(name: .customLong("token"), help: "Join token. Other users of this node can read it in the process list.")
    var token: String?

    @Option(
        name: .customLong("token-file"),
        help: "Read the join token, as printed by \"patroni init\" or \"patroni token\", from this file.",
        completion: .file(),
        transform: { try FileReading.userText(FilePath($0), limit: 4096) })
    var tokenFile: String?

    @Flag(
        name: .customLong("witness"),
        help: "Run only etcd, without PostgreSQL. A witness provides etcd quorum for a cluster with two database nodes."
    )
    var witness = false

    @OptionGroup var options: NodeOptions
    @OptionGroup var certificate: ServerCertificateOptions

    func validate() throws {
        if (token == nil) == (tokenFile == nil) {
            throw ValidationError("specify exactly one of --token and --token-file")
        }
        if witness, options.port != nil || options.dataDir != nil || options.binDir != nil || certificate.isSpecified {
            throw ValidationError("--witness cannot be used with --port, --data-dir, --bin-dir or --server-cert")
        }
    }

    func execute() async throws(NodeError) {
        let token = try JoinToken(token ?? tokenFile ?? "")
        guard let (name, port) = Endpoint.splitHostAndPort(machine, defaultPort: NodeLayout.Ports().joinService),
            !name.contains("/")
        else {
            throw NodeError(
                """
                invalid address "\(machine)": expected the IP address or host name of the node that issued the token
                """)
        }
        try await Host.withExclusiveAccess { host throws(NodeError) in
            try await host.services.requireSystemdUnitsInstalled()
            try SetupPreflight.requireBinaries(["openssl"], from: .openssl)
            var setup: SetupProcedure
            if let existing = try NodeRecord.read(host.layout) {
                let text =
                    existing.unfinishedSetupPlan?.pemFiles[SetupPlan.caCertificateFileName]
                    ?? (try? OwnedFile.read(host.layout.caCertificate)) ?? ""
                let hash = try? await CertificateAuthority.firstCertificate(in: text, host.tools).hash
                let catchUp = RotationCatchUp(host: host, node: existing)
                if await catchUp.isRequired(tokenHasOtherCA: hash != token.caHash) {
                    return try await catchUp.run(
                        using: JoinClient(endpoint: Endpoint(host: name, port: port), token: token, host: host))
                }
                let isSame = existing.role == (witness ? .witness : .joinedDatabaseNode) && hash == token.caHash
                try await NodeMembership(host: host, node: existing).requireNotRemoved()
                try options.requireSameAsFirstRun(recordedIn: existing, isSameCommand: isSame)
                try certificate.requireSameAsFirstRun(of: existing, on: host)
                setup = SetupProcedure(host: host, node: existing)
            } else {
                let client = JoinClient(endpoint: Endpoint(host: name, port: port), token: token, host: host)
                var new = try await planSetup(on: host, from: try await client.fetchBundle(asWitness: witness))
                if witness { new = try await client.addingCertificate(to: new) }
                host.printLine(SetupProcedure.planDescription(new, host.layout))
                setup = SetupProcedure(host: host, node: new)
            }
            let joined = try await setup.run()
            host.printLine(
                "Node \"\(joined.name)\" has joined cluster \"\(joined.scope)\"\(witness ? " as a witness" : "").")
            let voters = joined.runsEtcd ? try? await EtcdAdmin(host, joined).clusterStatus().voters.count : nil
            if let advice = voters.flatMap(EtcdClusterStatus.voterCountWarning(voters:)) { host.printLine(advice.text) }
        }
    }

    private func check(_ node: NodeRecord, against bundle: JoinBundle, on host: Host) throws(NodeError) {
        if let obstacle = bundle.operationObstacle {
            throw NodeError("could not start the membership change: \(obstacle)")
        }
        if witness, !node.runsEtcd {
            throw NodeError(
                "cannot add a witness (a node that runs only etcd): cluster \"\(node.scope)\" uses an external DCS")
        }
        guard node.site == nil, bundle.peerConfiguration["site"] != nil else { return }
        host.printLine(
            """
            WARNING: the cluster uses sites, but --site was not specified
            HINT: After the setup, add "site" to "\(host.layout.configurationFile)" and restart the agent.
            """)
    }

    private func planClientAccess(_ plan: inout SetupPlan, at address: String, from bundle: JoinBundle, on host: Host)
        async throws(NodeError)
    {
        plan.setsUpPooler = bundle.hasPooler
        try AllowedNetworks.requireReplication(from: address, under: bundle.peerConfiguration)
        if certificate.isSpecified, plan.postgresSetting("authentication", "replication", "sslmode").hasPrefix("verify")
        {
            throw NodeError(
                """
                cannot use --server-cert: the members accept only certificates from the cluster's CA
                HINT: Join without the option, and then follow "Changing an existing cluster" in client-tls.md.
                """)
        }
        for line in try await certificate.apply(to: &plan, clusterAuthority: bundle.serverAuthority, on: host) {
            host.printLine("This node will \(line).")
        }
        guard let virtualIP = try VirtualIPSettings.read(plan.settings) else { return }
        do throws(NodeError) { try VirtualIPNetwork().requireUsable(virtualIP) } catch {
            throw NodeError(
                """
                \(error)
                HINT: Every database node inherits the cluster's virtual IP, and needs an address of its own in the \
                same subnet. See "Requirements" in virtual-ip.md.
                """)
        }
    }

    private func planSetup(on host: Host, from bundle: JoinBundle) async throws(NodeError) -> NodeRecord {
        try NodeRecord.validateName(bundle.scope, describedAs: "cluster name")
        let address = try LocalAddresses.current.chooseAddress(
            specified: options.address, seenByJoinService: bundle.clientAddress)
        var new = NodeRecord(
            scope: bundle.scope, name: try options.memberName(), address: address,
            role: witness ? .witness : .joinedDatabaseNode, runsEtcd: !bundle.etcdMembers.isEmpty, stage: .fullMember,
            site: Site(named: options.site))
        try check(new, against: bundle, on: host)
        let etcdStatus = EtcdClusterStatus(members: bundle.etcdMembers)
        if let obstacle = etcdStatus.blocker(toAdding: new.name, at: address, hasData: false) {
            throw NodeError(obstacle)
        }
        // Names that differ only in case or punctuation would share a replication slot.
        if let conflictingName = bundle.memberNames.first(where: {
            MemberName($0).slotName == MemberName(new.name).slotName
        }) {
            throw NodeError(
                """
                cluster "\(new.scope)" already has a member named "\(conflictingName)"
                HINT: Choose another name with --name. If that member has just failed or left, wait for its DCS key to \
                expire (at most ttl seconds) and run this command again.
                """)
        }
        let preflight = SetupPreflight(host: host)
        var plan = SetupPlan()
        (plan.pemFiles, plan.etcdURLs) = (bundle.pemFiles, etcdStatus.clientURLs)
        if !witness {
            let peerSettings = bundle.peerConfiguration["postgresql"]
            let binaries = try await preflight.findBinDirectory(
                version: bundle.postgresVersion, given: options.binDir,
                hint: peerSettings?["bin_dir"]?.string.map { FilePath($0) })
            let port = peerSettings?["connect_address"]?.string.flatMap {
                Endpoint.splitHostAndPort($0, defaultPort: 5432)?.port
            }
            let database = MemberConfigurationBuilder.PostgresInstallation(
                dataDirectory: options.dataDirectory(scope: new.scope), binDirectory: binaries,
                port: options.port ?? port ?? 5432)
            plan.settings = MemberConfigurationBuilder(
                layout: host.layout, name: new.name, address: address, site: new.site
            )
            .joiningMemberConfiguration(bundle, database)
            try await planClientAccess(&plan, at: address, from: bundle, on: host)
        }
        try await preflight.check(new, &plan)
        if !witness { try await NodeBackupSetup(host: host).plan(joining: bundle, &plan) }
        if new.runsEtcd { try await EtcdJoinCheck(host: host).run(etcdStatus, address: address) }
        for section in ["postgresql", "restapi"] {
            guard let text = bundle.peerConfiguration[section]?["connect_address"]?.string,
                let (peer, port) = Endpoint.splitHostAndPort(text, defaultPort: 0),
                await !SetupPreflight.isListening(port, at: peer)
            else { continue }
            host.printLine(
                """
                WARNING: could not connect to \(section == "restapi" ? "the REST API" : "PostgreSQL") at \(text)
                HINT: Open that port between all database nodes.
                """)
        }
        new.stage = .settingUp(plan)
        return new
    }
}
