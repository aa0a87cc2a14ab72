// The `remove` command, which deletes all of a cluster's keys from the DCS (CTL-033).

import ArgumentParser
import PatroniClusterModel
import PatroniPorts
import Synchronization

struct RemoveCommand: ControlCommand {
    static let configuration = CommandConfiguration(commandName: "remove", abstract: "Remove a cluster from the DCS")

    @ParentCommand var patronictl: Patronictl
    @Argument(help: "Cluster name") var clusterName: String
    @OptionGroup var group: GroupOption
    @Option(name: [.customLong("format"), .customShort("f")], help: "Output format")
    var format = OutputFormat.pretty

    func execute(_ session: ControlSession) async throws(ControlError) {
        session.hasCheckedClusterName.withLock { $0 = true }
        let view = try await session.readCluster(scope: clusterName, group: group.number)
        if view.isCitus, group.number == nil { throw .failed(GroupOption.missingGroupMessage) }
        if let explanation = await session.memberNameExplanation(
            for: clusterName, read: view.cluster, group: group.number)
        {
            throw .failed(
                """
                \(explanation)
                HINT: To remove a member, stop its agent. If "patroni join" added it, run "patroni leave" on its node.
                """)
        }
        session.terminal.write(MemberTable(view: view, layout: .list(format)).text())
        let name = try await session.terminal.prompt("Please confirm the cluster name to remove")
        if name != clusterName { throw .failed("Cluster names specified do not match") }
        let message = "Yes I am aware"
        let typed = try await session.terminal.prompt(
            "You are about to remove all information in DCS for \(clusterName), please type: \"\(message)\"")
        if typed != message { throw .failed("You did not exactly type \"\(message)\"") }
        if let leader = view.leaderName {
            let typed = try await session.terminal.prompt(
                "This cluster currently is healthy. Please specify the leader name to continue")
            if typed != leader.text { throw .failed("You did not specify the current leader of the cluster") }
        }
        try session.requireSuccessfulDCSWrite(
            await (try session.dcsClient(scope: clusterName, group: group.number)).deleteCluster(
                by: session.deadline(.seconds(30))))
    }
}
