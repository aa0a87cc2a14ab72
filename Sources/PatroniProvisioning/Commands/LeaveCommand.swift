// `patroni leave` and `patroni remove`: take this node, or a permanently failed one, out of the cluster.

import ArgumentParser
import PatroniClusterModel
import PatroniSupport

struct LeaveCommand: NodeCommand {
    static let configuration = CommandConfiguration(
        commandName: "patroni leave", abstract: "Take this machine out of its cluster and out of etcd.",
        discussion: """
            A primary hands over first. It refuses where the other machines could not go on. PostgreSQL's data stay. It \
            also undoes an init or join that has not ended.
            """)

    @Flag(
        name: .customLong("force"),
        help: "Don't ask or tell the cluster: for its last machine, and for one that was removed already.")
    var force = false

    @Flag(name: [.customLong("yes"), .customShort("y")], help: "Don't ask the operator.")
    var yes = false

    func execute() async throws(NodeError) {
        try await Host.withExclusiveAccess { host throws(NodeError) in
            guard let node = try NodeRecord.read(host.layout) else {
                return host.printLine("This machine belongs to no cluster that patroni init has made: nothing to do.")
            }
            var departure = LeaveProcedure(host: host, node: node)
            // A replacement might already use this node's name and address, so a removed node must not contact the
            // cluster.
            let isRemoved = await NodeMembership(host: host, node: node).isRemoved()
            if !force, !isRemoved { try await departure.requireClusterCanContinue() }
            host.printLine(
                "\(node.name) leaves \(node.scope): its services stop, and its certificates and its copy of etcd "
                    + "are deleted."
                    + (force && !isRemoved ? " Other machines count on it until patroni remove is run there." : ""))
            try await host.confirm(unless: yes)
            try await departure.run(withoutContactingCluster: force || isRemoved)
        }
    }
}

struct RemoveCommand: NodeCommand {
    static let configuration = CommandConfiguration(
        commandName: "patroni remove", abstract: "Take machines that are gone for good out of the cluster's etcd.",
        discussion: "Run it on a machine that is still there. Then a new one joins as any other.")

    @Argument(help: "Their names or addresses.")
    var machines: [String]

    @Flag(
        name: .customLong("force"),
        help: "Recover from loss of etcd quorum by making this node the only etcd member and the leader.")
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
                    "Nothing to do: the store is not the cluster's own, and a dead member's key ends by itself.")
            }
            if machines.contains(node.name) || machines.contains(node.address) {
                throw NodeError("\(node.name) is this machine: patroni leave takes it out")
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
                return try await removal.continueAsSingleNodeCluster(
                    etcdStatus, acceptsDataLoss: acceptDataLoss, skipsPrompt: yes)
            }
            let members = try await removal.membersToRemove(in: etcdStatus)
            if members.isEmpty { return host.printLine("Nothing to do: etcd has no such member any more.") }
            host.printLine(
                "\(members.map(\.displayName).joinedAsList("and")) will be removed from etcd, and can only come back by a new join."
            )
            await removal.warnOfEarlierReleases(
                members.filter { !$0.isLearner }.map(\.name), etcd: try admin.healthyVoterURL(in: etcdStatus))
            try await host.confirm(unless: yes)
            try await removal.run(members)
        }
    }
}
