// `patroni remove`: runs on a surviving node and removes permanently lost nodes from etcd.

import PatroniClusterModel
import PatroniConfiguration
import PatroniDCSCore
import PatroniDiagnostics
import PatroniPlatform
import PatroniSupport

struct RemoveProcedure: Sendable {
    let host: Host
    let localNode: NodeRecord
    let admin: EtcdAdmin
    /// The names or addresses of the nodes to remove.
    let nodesToRemove: [String]
    private var layout: NodeLayout { host.layout }

    /// Returns the named members that are still in etcd. Throws if one of them is still running or is unknown.
    func membersToRemove(in etcdStatus: EtcdClusterStatus) async throws(NodeError) -> [EtcdClusterStatus.Member] {
        var found: [EtcdClusterStatus.Member] = []
        for name in nodesToRemove {
            guard let member = etcdStatus.members.first(where: { $0.name == name || $0.address == name }) else {
                if (try? await admin.departedNodeNames(etcdURL: try admin.healthyVoterURL(in: etcdStatus)))?.contains(
                    name) == true
                {
                    continue
                }
                throw NodeError(
                    """
                    "\(name)" is not an etcd member (members: \
                    \(etcdStatus.members.map(\.displayName).joined(separator: ", ")))
                    """)
            }
            if let obstacle = etcdStatus.blocker(toRemoving: member) { throw NodeError(obstacle) }
            // A voter must be unreachable before it is removed. A learner, which is left over from an abandoned join,
            // can still be running, because a learner has no vote and its node has no agent.
            if !member.isLearner {
                try await requireUnreachable(address: member.address, displayName: member.displayName)
            }
            found.append(member)
        }
        return found
    }

    func run(_ members: [EtcdClusterStatus.Member]) async throws(NodeError) {
        // A witness has no configuration for a DCS client.
        guard FileReading.exists(layout.configurationFile) else { return try await remove(members) }
        let progress = "removing \(members.map(\.displayName).joinedAsList("and"))"
        let claim = try await host.claim(.membership, for: "patroni remove", progress: progress)
        try await claim.endAfter { () throws(NodeError) in try await remove(members, under: claim) }
    }

    private func remove(_ members: [EtcdClusterStatus.Member], under claim: OperationClaim? = nil)
        async throws(NodeError)
    {
        var admin = admin
        admin.claim = claim
        for member in members {
            let rest = try await admin.removeMember(at: member.address)
            host.printLine(
                """
                removed \(member.displayName) from etcd (remaining voting members: \
                \(rest.voters.map(\.displayName).joined(separator: ", ")))
                """
            )
        }
    }

    /// Warns about nodes that have published no maintenance status and so might run an earlier release. Earlier
    /// releases do not detect their removal and could rejoin the cluster.
    func warnOfEarlierReleases(_ nodes: [String], etcd url: String) async {
        let current = (try? await MaintenanceKeys(admin: admin, etcdURL: url).valuesByNode(.status)) ?? [:]
        for node in nodes where current[node] == nil {
            host.printLine(
                """
                WARNING: \(node) might be running an earlier release of patroni-swift, and could rejoin the cluster \
                when it comes back online. Keep that node off the network until you have run "patroni leave --force" \
                on it.
                """)
        }
    }

    // MARK: Loss of quorum

    /// Checks that all other etcd voters are unreachable from this node. Two voters that are still running and can
    /// reach each other would continue as a second cluster.
    private func requireOtherVotersUnreachable(_ etcdStatus: EtcdClusterStatus?) async throws(NodeError) {
        let known = EtcdEndpointsFile(layout: layout).urls.compactMap(EtcdClusterStatus.host(of:))
        for address in etcdStatus?.members.map(\.address) ?? known where address != localNode.address {
            let label = etcdStatus?.member(at: address)?.displayName ?? address
            try await requireUnreachable(address: address, displayName: label, advice: "patroni leave --force")
            if etcdStatus != nil, !nodesToRemove.contains(label), !nodesToRemove.contains(address) {
                throw NodeError(
                    """
                    --force requires the names of all other nodes, but "\(label)" is missing
                    HINT: Add "\(label)" to the command, or bring that node back online.
                    """)
            }
        }
        guard !OwnedFile.isEmptyOrMissing(layout.etcdDataDirectory) else {
            throw NodeError("this node has no etcd data\nHINT: Run this command on a node that has its etcd data.")
        }
    }

    /// Continues the cluster with this node alone. The caller must have established that etcd has no quorum, or that
    /// this node is already its only member.
    func continueAsSingleNodeCluster(_ etcdStatus: EtcdClusterStatus?, acceptsDataLoss: Bool, skipsPrompt: Bool)
        async throws(NodeError)
    {
        try await requireOtherVotersUnreachable(etcdStatus)
        let recovery = QuorumRecovery(host: host, node: localNode, admin: admin)
        var state = try await recovery.readLocalState(etcdVoterCount: etcdStatus?.voters.count ?? .max)
        host.printLine(
            """
            \(localNode.name) will become the only etcd member, and the cluster will continue with the data on that \
            node.
            WARNING: \(state.dataLossRisk.warning(for: localNode.name))
            WARNING: Make sure that the other nodes are shut down and stay off. Otherwise, they can cause split-brain.
            """)
        if let operation = state.cluster?.operationStatus {
            host.printLine(
                "WARNING: A cluster operation was in progress when etcd lost quorum. \(operation.withFullStop)")
        }
        guard acceptsDataLoss || !state.dataLossRisk.requiresAcceptDataLossFlag else {
            throw NodeError(
                """
                committed transactions might be lost, so nothing was changed
                HINT: If possible, bring another node back online. To continue with the data on \(localNode.name), add \
                --accept-data-loss.
                """)
        }
        try await host.confirm(unless: skipsPrompt)
        if etcdStatus?.hasQuorum != true { try await recovery.restartEtcdAlone() }
        for name in nodesToRemove {
            try await admin.recordDeparture(
                ofNode: name, hasDeparted: true, etcdURL: layout.etcdClientURL(at: localNode.address))
        }
        host.printLine("etcd is running with \(localNode.name) as its only member")
        await warnOfEarlierReleases(nodesToRemove, etcd: layout.etcdClientURL(at: localNode.address))
        state = try await recovery.readLocalState(etcdVoterCount: 1)
        if let obstacle = recovery.promotionBlocker(state) {
            return host.printLine(
                "WARNING: \(localNode.name) was not promoted because \(obstacle)")
        }
        try await recovery.requestPromotion(state)
        guard try await LocalMember(host).fetchRESTResource("patroni") != nil else {
            return host.printLine(
                "WARNING: The agent is not responding. The cluster has no leader until patroni.service is running.")
        }
        host.printLine("waiting for \(localNode.name) to become the leader")
        try await recovery.waitForPromotion(state)
        let isStrict = state.configuration.cluster.isSynchronous && state.configuration.cluster.isSynchronousModeStrict
        host.printLine(
            "\(localNode.name) is the leader."
                + (isStrict ? " Commits block until a second node joins, because synchronous_mode_strict is on." : ""))
    }

    private func requireUnreachable(address: String, displayName label: String, advice: String = "patroni leave")
        async throws(NodeError)
    {
        for port in [layout.ports.etcdPeers, layout.ports.restAPI]
        where await SetupPreflight.isListening(port, at: address) {
            throw NodeError(
                """
                cannot remove "\(label)": the node is still responding on port \(port)
                HINT: Run "\(advice)" on that node.
                """)
        }
    }
}
