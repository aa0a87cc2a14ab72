// The one executable: the agent, or by the name of the link that started it patronictl or one of the helper programs.

import PatroniAgent
import PatroniControl
import PatroniHelpers
import PatroniProvisioning
import PatroniWALRecovery

@main
enum Main {
    static func main() {
        LossDecoderProgram(Array(CommandLine.arguments.dropFirst()))?.start()
        if ControlProgram.isPatronictl(executablePath: CommandLine.arguments.first) { ControlProgram.start() }
        HelperProgram(startedAs: CommandLine.arguments.first)?.start()
        NodeCommandLine(Array(CommandLine.arguments.dropFirst()))?.start()
        PatroniCommand.start(nodeCommands: nodeCommands)
    }

    /// The subcommands of ``NodeCommandLine`` for `patroni --help`. A test compares them with its dispatch table.
    private static let nodeCommands: [SubcommandSummary] = [
        ("init", "Create a new cluster with this node as the primary."),
        ("join", "Add this node to a cluster created by \"patroni init\"."),
        ("leave", "Remove this node from its cluster and from etcd."),
        ("remove", "Remove permanently lost nodes from the cluster's etcd."),
        ("token", "Create a join token and print the command that adds a node to the cluster."),
        ("unregister", "Unregister this member's data directory from Debian's cluster list (pg_lsclusters)."),
        ("etcd", "Save or restore a snapshot of the etcd cluster created by \"patroni init\"."),
    ]
}
