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
        // If the name is a member's, the error below replaces the general hint.
        session.hasCheckedClusterName.withLock { $0 = true }
        let view = try await session.readCluster(scope: clusterName, group: group.number)
        if view.isCitus, group.number == nil { throw .failed(GroupOption.missingGroupMessage) }
        if let mistake = await session.memberNameExplanation(for: clusterName, read: view.cluster, group: group.number)
        {
            throw .failed(
                """
                \(mistake)
                HINT: To remove a member, stop its agent. If "patroni join" added it, run "patroni leave" on its node.
                """)
        }
        session.terminal.write(MemberTable(view: view, layout: .list(format)).text())
        func require(_ answer: String, to question: String, else refusal: String) async throws(ControlError) {
            if try await session.terminal.prompt(question) != answer { throw .failed(refusal) }
        }
        try await require(
            clusterName, to: "Please confirm the cluster name to remove", else: "Cluster names specified do not match")
        let phrase = "Yes I am aware"
        try await require(
            phrase, to: "You are about to remove all information in DCS for \(clusterName), please type: \"\(phrase)\"",
            else: "You did not exactly type \"\(phrase)\"")
        if let leader = view.leaderName {
            try await require(
                leader.text, to: "This cluster currently is healthy. Please specify the leader name to continue",
                else: "You did not specify the current leader of the cluster")
        }
        let dcs = try session.dcsClient(scope: clusterName, group: group.number)
        try session.requireSuccessfulDCSWrite(await dcs.deleteCluster(by: session.deadline(.seconds(30))))
    }
}
