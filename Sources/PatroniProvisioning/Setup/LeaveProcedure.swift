// `patroni leave`: takes this node out of its cluster and out of etcd. The PostgreSQL data is kept.

import PatroniAssessment
import PatroniClusterModel
import PatroniConfiguration
import PatroniDCSCore
import PatroniDiagnostics
import PatroniPlatform
import PatroniSupport
import SystemPackage

struct LeaveProcedure {
    let host: Host
    var node: NodeRecord
    private var layout: NodeLayout { host.layout }

    /// Whether the node has an agent configuration. A witness has none, and neither does a node early in its setup.
    private var hasAgent: Bool { FileReading.exists(layout.configurationFile) }
    /// Whether other etcd members might list this node as a member. False during an unfinished `init`, because no other
    /// members exist, and during a `join` that has no certificates yet, because it cannot have changed etcd.
    private var mightBeListedByOtherEtcdMembers: Bool {
        node.runsEtcd && node.unfinishedSetupPlan?.nextStep != .certificates
            && !(node.role == .initialDatabaseNode && !hasAgent)
    }

    /// Whether `leave --force` might leave this node in the etcd member list of other nodes. False if the node is the
    /// only known etcd member.
    var mightNeedRemovalOnAnotherNode: Bool {
        mightBeListedByOtherEtcdMembers
            && EtcdEndpointsFile(layout: layout).urls != [layout.etcdClientURL(at: node.address)]
    }

    /// Throws if the remaining nodes could not continue without this one. Nothing is changed.
    func requireClusterCanContinue() async throws(NodeError) {
        guard node.stage != .leaving else { return }
        if mightBeListedByOtherEtcdMembers {
            let etcdStatus = try await EtcdAdmin(host, node).clusterStatus()
            guard let own = etcdStatus.member(at: node.address) else { return }
            if let obstacle = etcdStatus.blocker(toRemoving: own) { throw NodeError(obstacle) }
        }
        guard hasAgent else { return }
        let cluster = try await LocalMember(host).cluster()
        let others = cluster.members.filter { $0.name.text != node.name && $0.isRunning }
        guard others.isEmpty else { return }
        throw NodeError(
            """
            cannot leave cluster "\(node.scope)": no other database node is running
            HINT: Start or add another database node first. To leave anyway and keep the PostgreSQL data directory, \
            run "patroni leave --force".
            """)
    }

    /// Leaves the cluster. `withoutContactingCluster` skips the switchover and the removal from etcd's member list.
    mutating func run(withoutContactingCluster: Bool) async throws(NodeError) {
        if !withoutContactingCluster, hasAgent, node.stage == .fullMember {
            let claim = try await host.claim(.membership, for: "patroni leave", progress: "\(node.name) is leaving")
            try await claim.endAfter { [self] () throws(NodeError) in
                try await withdraw(withoutContactingCluster: false, under: claim)
            }
        } else {
            try await withdraw(withoutContactingCluster: withoutContactingCluster)
        }
        let data = (try? LocalMember(host))?.settings["postgresql"]?["data_dir"]?.string
            .flatMap { OwnedFile.isEmptyOrMissing(FilePath($0)) ? nil : $0 }
        if let plan = node.unfinishedSetupPlan { try await InitialDatabase(host: host, plan: plan).restored?.discard() }
        if let unfinished = node.unfinishedSetupPlan?.postgresSetting("data_dir"), node.role == .initialDatabaseNode,
            node.unfinishedSetupPlan?.adoptsExistingServer == false
        {
            try await host.toolsAsPostgresUser.run(["rm", "-rf", "--", unfinished + ".unfinished"])
        }
        node.stage = .leaving
        try node.write(layout)
        try await host.services.disableAndStop(Services.etcd)
        if withoutContactingCluster, FileReading.exists(layout.etcdDataDirectory.appending("member/snap/db")) {
            try await EtcdSnapshots(host: host).copyLocalDatabase(before: "leave")
        }
        if hasAgent {
            try NodeError.catching {
                try DurableFile.move(layout.configurationFile, to: layout.configurationFile.appendingSuffix(".left"))
            }
        }
        try OwnedFile.remove(
            layout.etcdDataDirectory, layout.etcdConfigurationDirectory, layout.etcdEndpointsFile,
            layout.certificateDirectory,
            layout.caKey, layout.rotationStateFile, layout.rotationSettingsFile, layout.rotationServiceIdentityFile,
            layout.catchUpMarkerFile, layout.peerLoginSettingsFile,
            FilePath(RotationRecord.missedRotationMarkerPath(scope: node.scope)),
            layout.tokensFile, FilePath(EtcdReport.path(scope: node.scope)),
            FilePath(EtcdReport.metricsPath(scope: node.scope)),
            NodeMembership(host: host, node: node).membershipFile, layout.nodeRecordFile)
        host.printLine(
            "Node \"\(node.name)\" has left cluster \"\(node.scope)\"."
                + (data.map { " The data directory \"\($0)\" was kept." } ?? ""))
    }

    /// Stops the services that take part in the cluster, and removes this node from etcd.
    private func withdraw(withoutContactingCluster: Bool, under claim: OperationClaim? = nil) async throws(NodeError) {
        if !withoutContactingCluster { try await switchOverIfLeader(under: claim) }
        try await claim?.require()
        try await host.services.disableAndStop(Services.maintenance)
        try await host.services.disableAndStop(Services.joinService)
        try await host.services.disableAndStop(Services.agent)
        if PoolerSetup.isConfigured(scope: node.scope, name: node.name) { try await PoolerSetup(host: host).disable() }
        try await removeVirtualIP()
        if !withoutContactingCluster, node.stage != .leaving, mightBeListedByOtherEtcdMembers {
            var admin = try EtcdAdmin(host, node)
            admin.claim = claim
            let rest = try await admin.removeMember(at: node.address)
            if let advice = EtcdClusterStatus.voterCountWarning(voters: rest.voters.count) {
                host.printLine(advice.text)
            }
        }
    }

    /// Warns that the switchover before the departure cancels a backup.
    func warnOfRunningBackup() async {
        guard hasAgent, await (try? LocalMember(host))?.fetchRESTResource("why")?["backup"]?["running"] == true else {
            return
        }
        host.printLine("WARNING: The backup that is running on \(node.name) will be cancelled.")
    }

    private func removeVirtualIP() async throws(NodeError) {
        guard try await host.tools.succeeds(["systemctl", "cat", Services.virtualIP]) else { return }
        try await host.services.disableAndStop(Services.virtualIP)
        guard let settings = VirtualIPSettings.of(node, layout) else { return }
        for virtualIP in settings.addresses { try await ManagedAddress.remove(virtualIP.address, using: host.tools) }
        try OwnedFile.remove(settings.socketFile, settings.statusFile)
    }

    private func switchOverIfLeader(under claim: OperationClaim?) async throws(NodeError) {
        guard hasAgent, try await host.services.isRunning(Services.agent) else { return }
        let member = try LocalMember(host)
        guard let leader = try await member.cluster().leaderMember, leader.name.text == node.name else { return }
        try await claim?.require()
        do {
            try await member.switchOver(from: leader)
        } catch {
            // An operation that has replaced the claim might have changed the leader.
            try await claim?.require()
            throw error
        }
        host.printLine("switched over to another member")
    }
}
