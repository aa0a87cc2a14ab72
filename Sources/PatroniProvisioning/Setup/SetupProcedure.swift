// Executes the setup plan of `init` or `join` step by step, and records each completed step.

import PatroniClusterModel
import PatroniConfiguration
import PatroniDCSCore
import PatroniPlatform
import PatroniSupport
import SystemPackage

struct SetupProcedure {
    let host: Host
    private(set) var node: NodeRecord
    private var layout: NodeLayout { host.layout }

    /// Returns a description of the plan for the operator.
    static func planDescription(_ node: NodeRecord, _ layout: NodeLayout) -> String {
        guard let plan = node.unfinishedSetupPlan else { return "" }
        var lines = [
            node.role == .initialDatabaseNode
                ? "create a certificate authority (CA), certificates and passwords" : "create this node's certificates"
        ]
        if plan.stopsUnusedDebianEtcd { lines.append("stop and disable etcd.service, which is unused") }
        if node.runsEtcd { lines.append("start an etcd member at \(layout.etcdClientURL(at: node.address))") }
        let data = plan.postgresSetting("data_dir")
        if plan.adoptsExistingServer {
            lines.append(
                """
                create the roles "\(ServerAdoption.superuser)" and "\(ServerAdoption.replicator)" on the PostgreSQL \
                server in "\(data)"
                """)
            lines.append(
                "disable the current PostgreSQL service, and RESTART the server once (it will listen on all addresses)"
            )
        } else if node.role != .witness {
            if let server = plan.existingServer {
                lines.append(
                    """
                    stop and disable the PostgreSQL server in "\(server.dataDirectory)", which uses the same port (its \
                    files are kept)
                    """)
            }
            if let source = plan.restoreSource {
                lines.append("restore stanza \"\(source.stanza)\" from \"\(source.repository)\" into \"\(data)\"")
            } else {
                let runsInitdb = node.role == .initialDatabaseNode && !plan.createsStandbyCluster
                lines.append(runsInitdb ? "run initdb in \"\(data)\"" : "copy the database into \"\(data)\"")
            }
        }
        if node.role != .witness { lines.append("write \"\(layout.configurationFile)\" and start patroni.service") }
        if let addresses = VirtualIPSettings.of(node, layout)?.addresses.map({ "\($0.address)" }) {
            lines.append("start patroni-vip.service, which assigns \(addresses.joinedAsList("and")) to the primary")
        }
        if plan.setsUpPooler { lines.append("configure PgBouncer on port 6432, and start patroni-pooler.service") }
        lines.append("start the maintenance service, patroni-care.service")
        let site = node.site.map { ", site \($0)" } ?? ""
        return "Setup plan for node \"\(node.name)\" (\(node.address)\(site)) in cluster \"\(node.scope)\":\n"
            + lines.map { "  - \($0)" }.joined(separator: "\n")
    }

    /// Runs the remaining steps. On a node that is already set up, it only starts stopped services and waits for them.
    mutating func run() async throws(NodeError) -> NodeRecord {
        try node.write(layout)
        try await performSteps(before: .etcd)
        if let plan = node.unfinishedSetupPlan, node.role == .joinedDatabaseNode {
            // The claim does not cover the base backup, which can take hours and must not delay a restore.
            let claim = try await host.claim(
                .membership, for: "patroni join", progress: "\(node.name) is joining", settings: plan.settings)
            try await claim.endAfter { () throws(NodeError) in try await performSteps(before: nil, under: claim) }
        } else {
            try await performSteps(before: nil)
        }
        if node.runsEtcd { try await host.services.enableAndStart(Services.etcd) }
        if node.role != .witness {
            let postgres = try LocalMember(host).settings["postgresql"]
            if let data = postgres?["data_dir"]?.string, postgres?["config_dir"] == nil {
                try await DebianClusterRegistry(host: host).unregister(FilePath(data))
            }
            if VirtualIPSettings.of(node, layout) != nil { try await host.services.enableAndStart(Services.virtualIP) }
            try await host.services.enableAndStart(Services.agent)
            host.printLine(
                "\(node.name) \(try await LocalMember(host).waitUntilWritableOrStreaming(report: host.printLine))")
            if node.unfinishedSetupPlan?.setsUpPooler == true {
                try await PoolerSetup(host: host).run(forUnit: Services.agent)
            }
        }
        node.stage = .fullMember
        try node.write(layout)
        try await host.services.enableAndStart(Services.maintenance)
        return node
    }

    private mutating func performSteps(before end: SetupPlan.Step?, under claim: OperationClaim? = nil)
        async throws(NodeError)
    {
        let steps = SetupPlan.Step.allCases
        while var plan = node.unfinishedSetupPlan, steps.prefix(while: { $0 != end }).contains(plan.nextStep) {
            try await claim?.require()
            try await performNextStep(plan, under: claim)
            guard let next = steps.drop(while: { $0 != plan.nextStep }).dropFirst().first else { break }
            plan.nextStep = next
            node.stage = .settingUp(plan)
            try node.write(layout)
        }
    }

    private func performNextStep(_ plan: SetupPlan, under claim: OperationClaim?) async throws(NodeError) {
        let database = InitialDatabase(host: host, plan: plan)
        switch plan.nextStep {
        case .certificates: try await writeCertificates(plan)
        case .etcd: if node.runsEtcd { try await startEtcd(plan, under: claim) }
        case .roles: if plan.adoptsExistingServer { try await database.addRoles() }
        case .database:
            guard node.role != .witness else { return }
            try await plan.existingServer?.stopAndDisable(host)
            let parent = FilePath(plan.postgresSetting("data_dir")).parent
            if !FileReading.exists(parent) {
                try OwnedFile.createDirectory(parent, ownedBy: layout.postgresUser, mode: 0o755)
            }
            if plan.adoptsExistingServer {
                try await database.prepareAdoptedConfigurationFiles()
            } else if node.role == .initialDatabaseNode {
                try await database.create()
            }
        case .configuration:
            guard node.role != .witness else { return }
            let settings = try await database.restored?.settings() ?? plan.settings
            try OwnedFile.write(
                layout.configurationFile, LocalConfigurationFile.text(settings),
                for: .group(of: layout.postgresUser))
        case .agent: break
        }
    }

    private func writeCertificates(_ plan: SetupPlan) async throws(NodeError) {
        let agent = OwnedFile.Readers.group(of: layout.postgresUser)
        try OwnedFile.createDirectory(layout.certificateDirectory, for: agent)
        var files = plan.pemFiles
        if node.role == .initialDatabaseNode {
            // Nothing trusts the CA until this step is complete, so a repeated step can safely create a new one.
            let new = try await CertificateAuthority(host: host).create(for: node.scope)
            (files[SetupPlan.caCertificateFileName], files[SetupPlan.caKeyFileName]) = (new.certificate, new.key)
        }
        for (name, text) in files {
            if name == SetupPlan.caKeyFileName {
                try OwnedFile.write(layout.caKey, text, for: .owner)
            } else {
                try OwnedFile.write(layout.certificateDirectory.appending(FilePath(name).fileName), text, for: agent)
            }
        }
        try SiteTrust(layout: layout).update()
        if node.runsEtcd {
            try OwnedFile.createDirectory(layout.etcdConfigurationDirectory, for: .group(of: layout.etcdUser))
            try OwnedFile.write(
                layout.etcdCACertificate, try OwnedFile.read(layout.caCertificate), for: .group(of: layout.etcdUser))
        }
        try await CertificateAuthority(host: host).installInitialCertificates(for: node)
    }

    /// Returns whether an interrupted setup left etcd data that must be deleted.
    ///
    /// On the cluster's first node, any data is stale: no agent has written to etcd yet, and an etcd whose first start
    /// was interrupted might never elect a leader. On other nodes, the data is stale if the etcd member has since been
    /// removed, because a removed member cannot start again.
    private func hasStaleEtcdData(_ admin: EtcdAdmin) async -> Bool {
        if OwnedFile.isEmptyOrMissing(layout.etcdDataDirectory) { return false }
        if node.role == .initialDatabaseNode { return true }
        guard let etcdStatus = try? await admin.clusterStatus() else { return false }
        return etcdStatus.hasQuorum && etcdStatus.member(at: node.address) == nil
    }

    private func startEtcd(_ plan: SetupPlan, under claim: OperationClaim?) async throws(NodeError) {
        if plan.stopsUnusedDebianEtcd { try await host.services.disableAndStop("etcd.service") }
        var admin = try EtcdAdmin(host, node)
        admin.claim = claim
        var others: [EtcdClusterStatus.Member] = []
        if await hasStaleEtcdData(admin) {
            try await host.services.stop(Services.etcd)
            try OwnedFile.remove(layout.etcdDataDirectory)
        }
        if node.role != .initialDatabaseNode {
            let etcdStatus = try await admin.addLearner(
                node.name, at: node.address, hasData: !OwnedFile.isEmptyOrMissing(layout.etcdDataDirectory))
            others = etcdStatus.members.filter { $0.address != node.address }
        }
        try OwnedFile.createDirectory(layout.etcdDataDirectory, ownedBy: layout.etcdUser, mode: 0o700)
        try EtcdSettings(layout: layout).write(for: node, joining: others)
        try await host.services.enableAndStart(Services.etcd)
        let etcdStatus = try await admin.promoteLearner(at: node.address)
        try await retrying(within: .seconds(30)) { () throws(NodeError) in
            try await admin.recordJoin(
                ofNode: node.name, as: node.role, etcdURL: try admin.healthyVoterURL(in: etcdStatus))
        }
        try EtcdEndpointsFile(layout: layout).update(etcdStatus)
        try await retrying(within: .seconds(30)) { () throws(NodeError) in
            guard try await NodeMembership(host: host, node: node).saveEtcdMemberIdentity(using: admin) else {
                throw NodeError("etcd on this node has no leader\nHINT: See \"journalctl -u patroni-etcd\".")
            }
        }
        host.printLine("etcd is running on \(etcdStatus.voters.map(\.displayName).joinedAsList("and"))")
    }
}
