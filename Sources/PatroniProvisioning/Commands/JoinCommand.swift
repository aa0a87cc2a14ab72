// `patroni join ADDRESS --token TOKEN`: sets up a new node as a streaming replica or a witness.

import ArgumentParser
import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import SystemPackage

struct JoinCommand: NodeCommand {
    static let configuration = CommandConfiguration(
        commandName: "patroni join", abstract: "Make this machine a member of a cluster that patroni init has begun.",
        discussion: """
            Gets certificates and passwords from the machine that made the token, joins etcd, copies the database, and \
            ends when it streams. When it is interrupted, repeat it.
            """)

    @Argument(help: "The machine that made the token.")
    var machine: String

    @Option(name: .customLong("token"), help: "As patroni init or patroni token has printed it.")
    var token: String?

    @Option(
        name: .customLong("token-file"), help: "A file with the token, which keeps it out of the list of processes.",
        completion: .file(),
        transform: { try FileReading.text(FilePath($0), limit: 4096) })
    var tokenFile: String?

    @Flag(name: .customLong("witness"), help: "Run etcd only: the third machine beside two database servers.")
    var witness = false

    @OptionGroup var options: NodeOptions

    func validate() throws {
        if (token == nil) == (tokenFile == nil) { throw ValidationError("give either --token or --token-file") }
        if witness, options.port != nil || options.dataDir != nil || options.binDir != nil {
            throw ValidationError("a witness runs no PostgreSQL, so it has no --port, --data-dir or --bin-dir")
        }
    }

    func execute() async throws(NodeError) {
        let token = try JoinToken(token ?? tokenFile ?? "")
        guard let (name, port) = Endpoint.splitHostAndPort(machine, defaultPort: NodeLayout.Ports().joinService),
            !name.contains("/")
        else {
            throw NodeError(
                "\(machine) is no address: give the IP address or host name that stands before --token")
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
                let isSame = existing.role == (witness ? .witness : .joinedDatabaseNode) && hash == token.caHash
                try await NodeMembership(host: host, node: existing).requireNotRemoved()
                try options.requireSameAsFirstRun(recordedIn: existing, isSameCommand: isSame)
                setup = SetupProcedure(host: host, node: existing)
            } else {
                let client = JoinClient(endpoint: Endpoint(host: name, port: port), token: token, host: host)
                var new = try await planSetup(on: host, from: try await client.fetchBundle(asWitness: witness))
                if witness { new = try await client.addingCertificate(to: new) }
                host.printLine(SetupProcedure.planDescription(new, host.layout))
                setup = SetupProcedure(host: host, node: new)
            }
            let joined = try await setup.run()
            host.printLine("\(joined.name) is a \(witness ? "witness" : "member") of \(joined.scope).")
            let voters = joined.runsEtcd ? try? await EtcdAdmin(host, joined).clusterStatus().voters.count : nil
            if let advice = voters.flatMap(EtcdClusterStatus.voterCountWarning(voters:)) { host.printLine(advice) }
        }
    }

    private func planSetup(on host: Host, from bundle: JoinBundle) async throws(NodeError) -> NodeRecord {
        try NodeRecord.validateName(bundle.scope, describedAs: "the cluster's name")
        let address = try LocalAddresses.current.chooseAddress(
            specified: options.address, seenByJoinService: bundle.clientAddress)
        var new = NodeRecord(
            scope: bundle.scope, name: try options.memberName(), address: address,
            role: witness ? .witness : .joinedDatabaseNode, runsEtcd: !bundle.etcdMembers.isEmpty, stage: .fullMember)
        if witness, !new.runsEtcd {
            throw NodeError("\(new.scope) uses a store that is not its own, and needs no witness")
        }
        let etcdStatus = EtcdClusterStatus(members: bundle.etcdMembers)
        if let obstacle = etcdStatus.blocker(toAdding: new.name, at: address, hasData: false) {
            throw NodeError(obstacle)
        }
        // Names that differ only in case or punctuation would share a replication slot.
        if let conflictingName = bundle.memberNames.first(where: {
            MemberName($0).slotName == MemberName(new.name).slotName
        }) {
            throw NodeError(
                "\(new.scope) has a member \(conflictingName)\nHINT: Choose another --name. If that node has just failed or left, "
                    + "repeat this command when its key has expired, after at most the cluster's ttl.")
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
            plan.settings = MemberConfigurationBuilder(layout: host.layout, name: new.name, address: address)
                .joiningMemberConfiguration(bundle, database)
        }
        try await preflight.check(new, &plan)
        if new.runsEtcd { try await EtcdJoinCheck(host: host).run(etcdStatus, address: address) }
        for section in ["postgresql", "restapi"] {
            guard let text = bundle.peerConfiguration[section]?["connect_address"]?.string,
                let (peer, port) = Endpoint.splitHostAndPort(text, defaultPort: 0),
                await !SetupPreflight.isListening(port, at: peer)
            else { continue }
            host.printLine(
                "WARNING: could not connect to \(text) (\(section)). Open that port between all database nodes.")
        }
        new.stage = .settingUp(plan)
        return new
    }
}
