// The `pause` and `resume` commands, which turn maintenance mode on and off (CTL-065 to CTL-068).

import ArgumentParser
import PatroniClusterModel
import PatroniSupport

struct PauseCommand: ChangeCommand {
    static let configuration = CommandConfiguration(
        commandName: "pause", abstract: "Enter maintenance mode, which disables automatic failover")

    @ParentCommand var patronictl: Patronictl
    @Argument(help: .optionalClusterName) var clusterName: String?
    @OptionGroup var group: GroupOption
    @Flag(name: .customLong("wait"), help: "Wait until all members are in maintenance mode")
    var wait = false

    func plan(_ session: ControlSession) async throws(ControlError) -> (any ClusterChange)? {
        let view = try await session.readCluster(
            scope: session.resolveScope(clusterName), group: session.resolveCitusGroup(group))
        if view.settings.isPaused { throw .failed("Cluster is already paused") }
        return MaintenanceModeChange(view: view, pauses: true, waits: wait)
    }
}

struct ResumeCommand: ChangeCommand {
    static let configuration = CommandConfiguration(
        commandName: "resume", abstract: "Leave maintenance mode and resume automatic failover")

    @ParentCommand var patronictl: Patronictl
    @Argument(help: .optionalClusterName) var clusterName: String?
    @OptionGroup var group: GroupOption
    @Flag(name: .customLong("wait"), help: "Wait until all members have left maintenance mode")
    var wait = false
    @OptionGroup var force: ForceOption

    func plan(_ session: ControlSession) async throws(ControlError) -> (any ClusterChange)? {
        let view = try await session.readCluster(
            scope: session.resolveScope(clusterName), group: session.resolveCitusGroup(group))
        guard view.settings.isPaused else { throw .failed("Cluster is not paused") }
        return MaintenanceModeChange(view: view, pauses: false, waits: wait, isForced: force.isForced)
    }
}
