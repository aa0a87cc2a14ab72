// The `reload` and `flush` commands, which act on individual members.

import ArgumentParser
import PatroniClusterModel
import PatroniHTTP
import PatroniSupport

struct ReloadCommand: ChangeCommand {
    static let configuration = CommandConfiguration(
        commandName: "reload", abstract: "Reload the configuration of cluster members")

    @ParentCommand var patronictl: Patronictl
    @Argument(help: "Cluster name") var clusterName: String
    @Argument(help: "Member names") var memberNames: [String] = []
    @OptionGroup var group: GroupOption
    @Option(name: [.customLong("role"), .customShort("r")], help: "Role of the members to reload")
    var role = MemberRoleFilter.any
    @OptionGroup var force: ForceOption

    func plan(_ session: ControlSession) async throws(ControlError) -> (any ClusterChange)? {
        let dialogue = Dialogue(session, force)
        let view = try await session.readCluster(scope: clusterName, group: group.number)
        let targets = try dialogue.members(of: view, named: memberNames, role: role)
        try await dialogue.confirm("reload", of: targets)
        let request = MemberRequest(method: .post, endpoint: "reload")
        return MemberAction(recipients: targets, first: { _ in .send(request) }) { reply in
            let (name, seconds) = (reply.member.name, view.settings.loopWait.wholeSeconds)
            let lines = [
                200: "No changes to apply on member \(name)",
                202: "Reload request received for member \(name) and will be processed within \(seconds) seconds",
            ]
            return .report(lines[reply.status] ?? reply.failureLine(for: "reload"))
        }
    }
}

struct FlushCommand: ChangeCommand {
    static let configuration = CommandConfiguration(
        commandName: "flush", abstract: "Cancel a scheduled restart or switchover")

    @ParentCommand var patronictl: Patronictl
    @Argument(help: "Cluster name") var clusterName: String
    @OptionGroup var group: GroupOption
    @Argument(help: "Optional member names, followed by the event to cancel: restart or switchover")
    var words: [String]
    @Option(name: [.customLong("role"), .customShort("r")], help: "Cancel restarts only on members with this role")
    var role = MemberRoleFilter.any
    @OptionGroup var force: ForceOption

    mutating func validate() throws {
        guard words.last == "restart" || words.last == "switchover" else {
            throw ValidationError(
                "Invalid value for '{restart|switchover}': '\(words.last ?? "")' is not one of 'restart', 'switchover'."
            )
        }
    }

    func plan(_ session: ControlSession) async throws(ControlError) -> (any ClusterChange)? {
        let view = try await session.readCluster(scope: clusterName, group: group.number)
        if words.last == "restart" {
            let dialogue = Dialogue(session, force)
            let targets = try dialogue.members(of: view, named: words.dropLast(), role: role)
            try await dialogue.confirm("flush", of: targets)
            return MemberAction(
                recipients: targets,
                first: {
                    $0.scheduledRestart == nil
                        ? .report("No scheduled restart for member \($0.name)") : .send(.cancelRestart)
                },
                next: { .report($0.resultLine(for: "flush scheduled restart")) })
        }
        if view.cluster.failover?.scheduledAt != nil { return SwitchoverCancellation(view: view) }
        session.terminal.printLine("No pending scheduled switchover")
        return nil
    }
}
