// The `demote-cluster` and `promote-cluster` commands, which convert a cluster to a standby cluster and back (CTL-072
// to CTL-075).

import ArgumentParser
import PatroniClusterModel
import PatroniSupport

struct DemoteClusterCommand: ChangeCommand {
    static let configuration = CommandConfiguration(
        commandName: "demote-cluster", abstract: "Turn this cluster into a standby cluster")

    @ParentCommand var patronictl: Patronictl
    @Argument(help: .optionalClusterName) var clusterName: String?
    @OptionGroup var force: ForceOption
    @Option(name: .customLong("host"), help: "Host of the remote primary to replicate from")
    var host: String?
    @Option(name: .customLong("port"), help: "Port of the remote primary")
    var port: Int?
    @Option(
        name: .customLong("restore-command"), help: "Command that restores WAL files from the remote primary's archive")
    var restoreCommand: String?
    @Option(name: .customLong("primary-slot-name"), help: "Replication slot to use on the remote primary")
    var primarySlotName: String?

    func plan(_ session: ControlSession) async throws(ControlError) -> (any ClusterChange)? {
        let options: JSONObject = [
            "host": JSON(host), "port": .int(Int64(port ?? 0)), "primary_slot_name": JSON(primarySlotName),
            "restore_command": JSON(restoreCommand),
        ]
        let section = JSONObject(options.pairs.filter { !$0.value.isFalsy }.map { ($0.key, $0.value) })
        guard StandbyClusterSource(section) != nil else {
            throw .failed("At least --host, --port or --restore-command should be specified")
        }
        return try await ClusterRoleChange(of: clusterName, section: .object(section), Dialogue(session, force))
    }
}

struct PromoteClusterCommand: ChangeCommand {
    static let configuration = CommandConfiguration(
        commandName: "promote-cluster", abstract: "Promote a standby cluster to a primary cluster")

    @ParentCommand var patronictl: Patronictl
    @Argument(help: .optionalClusterName) var clusterName: String?
    @OptionGroup var force: ForceOption
    @Flag(
        name: .customLong("no-data-loss"),
        help: "Promote without a prompt if the source is demoted and all of its WAL has arrived, and fail otherwise")
    var requiresNoLoss = false

    func plan(_ session: ControlSession) async throws(ControlError) -> (any ClusterChange)? {
        try await ClusterRoleChange(
            of: clusterName, section: .null, requiresNoLoss: requiresNoLoss, Dialogue(session, force))
    }
}
