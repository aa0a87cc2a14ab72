// `patroni leave` and `patroni remove`: take this node, or a permanently failed one, out of the cluster.

import ArgumentParser
import PatroniClusterModel
import PatroniSupport

struct LeaveCommand: NodeCommand {
    static let configuration = CommandConfiguration(
        commandName: "patroni leave", abstract: "Remove this node from its cluster and from etcd.",
        discussion: """
            If this node is the primary, a switchover is performed first. The command fails if etcd would lose quorum \
            or no database node would remain. The PostgreSQL data directory is kept. Also use this command to cancel \
            an unfinished "patroni init" or "patroni join".
            """)

    @Flag(
        name: .customLong("force"),
        help: """
            Leave without contacting the other nodes. Use this on the last node of a cluster, or on a node that has \
            already been removed.
            """)
    var force = false

    @Flag(name: [.customLong("yes"), .customShort("y")], help: "Do not prompt for confirmation.")
    var yes = false

    func execute() async throws(NodeError) {
        try await Host.withExclusiveAccess { host throws(NodeError) in
            guard let node = try NodeRecord.read(host.layout) else {
                return host.printLine(
                    "Nothing to do: this node was not set up by \"patroni init\" or \"patroni join\".")
            }
            var departure = LeaveProcedure(host: host, node: node)
            // A replacement might already use this node's name and address, so a removed node must not contact the
            // cluster.
            let isRemoved = await NodeMembership(host: host, node: node).isRemoved()
            if !force, !isRemoved { try await departure.requireClusterCanContinue() }
            host.printLine(
                """
                Node "\(node.name)" will leave cluster "\(node.scope)". Its services will be stopped, and its \
                certificates and local etcd data will be deleted.
                """)
            if force, !isRemoved, departure.mightNeedRemovalOnAnotherNode {
                host.printLine(
                    "If other nodes remain, run \"patroni remove\" on one of them to remove this node from etcd.")
            }
            await departure.warnOfRunningBackup()
            try await host.confirm(unless: yes)
            let hasOtherNodes = !force || isRemoved || !node.runsEtcd || departure.mightNeedRemovalOnAnotherNode
            try await departure.run(withoutContactingCluster: force || isRemoved)
            if hasOtherNodes { host.printLine(RotateCommand.recommendation) }
        }
    }
}

struct RemoveCommand: NodeCommand {
    static let configuration = CommandConfiguration(
        commandName: "patroni remove", abstract: "Remove permanently lost nodes from the cluster's etcd.",
        discussion: "Run this command on a surviving node. You can then add a replacement with \"patroni join\".")

    @Argument(help: ArgumentHelp("Names or IP addresses of the nodes to remove.", valueName: "nodes"))
    var machines: [String]

    @Flag(
        name: .customLong("force"),
        help: "Recover from loss of etcd quorum by making this node the only etcd member and the cluster's leader.")
    var force = false

    @Flag(
        name: .customLong("accept-data-loss"),
        help: "With --force, continue even if this node might lack committed transactions.")
    var acceptDataLoss = false

    @Flag(
        name: [.customLong("yes"), .customShort("y")],
        help: "Do not prompt for confirmation. This does not imply --accept-data-loss.")
    var yes = false

    func validate() throws {
        if acceptDataLoss, !force { throw ValidationError("--accept-data-loss requires --force") }
    }

    func execute() async throws(NodeError) {
        try await Host.withExclusiveAccess { host throws(NodeError) in
            let node = try NodeRecord.require(host.layout)
            guard node.runsEtcd else {
                return host.printLine(
                    """
                    Nothing to do: the cluster uses an external DCS. A failed member disappears automatically when its \
                    DCS key expires.
                    \(RotateCommand.recommendation)
                    """)
            }
            if machines.contains(node.name) || machines.contains(node.address) {
                throw NodeError(
                    "cannot remove \"\(node.name)\": it is the local node\nHINT: Run \"patroni leave\" instead.")
            }
            try await NodeMembership(host: host, node: node).requireNotRemoved()
            let admin = try EtcdAdmin(host, node)
            let removal = RemoveProcedure(host: host, localNode: node, admin: admin, nodesToRemove: machines)
            let etcdStatus: EtcdClusterStatus?
            do throws(NodeError) { etcdStatus = try await admin.clusterStatus() } catch {
                guard force else {
                    throw NodeError(
                        "\(error)\nHINT: If all other nodes are permanently lost, use --force.")
                }
                etcdStatus = nil
            }
            // Check whether an earlier `remove --force` left this node as the only etcd member but did not make it the
            // leader. In that case, this run completes the recovery.
            var isUnfinished = force && etcdStatus?.members.map(\.address) == [node.address]
            if isUnfinished {
                isUnfinished = (try? await LocalMember(host).cluster())?.leaderName?.text != node.name
            }
            guard let etcdStatus, etcdStatus.hasQuorum || !force, !isUnfinished else {
                try await removal.continueAsSingleNodeCluster(
                    etcdStatus, acceptsDataLoss: acceptDataLoss, skipsPrompt: yes)
                return host.printLine(RotateCommand.recommendation)
            }
            let members = try await removal.membersToRemove(in: etcdStatus)
            if members.isEmpty {
                return host.printLine("Nothing to do: the specified nodes have already been removed from etcd.")
            }
            host.printLine(
                """
                \(members.map(\.displayName).joinedAsList("and")) will be removed from etcd. A removed node can be \
                added again only with "patroni join".
                """
            )
            await removal.warnOfEarlierReleases(
                members.filter { !$0.isLearner }.map(\.name), etcd: try admin.healthyVoterURL(in: etcdStatus))
            try await host.confirm(unless: yes)
            try await removal.run(members)
            host.printLine(RotateCommand.recommendation)
        }
    }
}
