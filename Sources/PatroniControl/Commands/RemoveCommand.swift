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

    /// A question whose answer the operator must type exactly.
    private struct Challenge {
        let question: String
        let answer: String
        let refusal: String
    }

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
        for challenge in challenges(leader: view.leaderName) {
            let answer = try await session.terminal.prompt(challenge.question)
            if answer != challenge.answer { throw .failed(challenge.refusal) }
        }
        let dcs = try session.dcsClient(scope: clusterName, group: group.number)
        try session.requireSuccessfulDCSWrite(await dcs.deleteCluster(by: session.deadline(.seconds(30))))
    }

    private func challenges(leader: MemberName?) -> [Challenge] {
        let phrase = "Yes I am aware"
        return [
            Challenge(
                question: "Please confirm the cluster name to remove", answer: clusterName,
                refusal: "Cluster names specified do not match"),
            Challenge(
                question:
                    "You are about to remove all information in DCS for \(clusterName), please type: \"\(phrase)\"",
                answer: phrase, refusal: "You did not exactly type \"\(phrase)\""),
            leader.map {
                Challenge(
                    question: "This cluster currently is healthy. Please specify the leader name to continue",
                    answer: $0.text, refusal: "You did not specify the current leader of the cluster")
            },
        ].compactMap(\.self)
    }
}
