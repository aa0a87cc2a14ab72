// The `reload` and `flush` commands, which act on individual members.

import ArgumentParser
import Logging
import PatroniClusterModel
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension ControlSession {
    /// Prints one line about a response, and returns whether the request succeeded.
    @discardableResult
    func printResult(
        _ answer: HTTPClientResponse, ofAction action: String, on member: Member, isSilentOnSuccess: Bool = false
    )
        -> Bool
    {
        if answer.status >= 400 {
            terminal.printLine(
                "Failed: \(action) for member \(member.name), status code=\(answer.status), (\(answer.text))")
            return false
        }
        if !isSilentOnSuccess { terminal.printLine("Success: \(action) for member \(member.name)") }
        return true
    }
}

struct ReloadCommand: ControlCommand {
    static let configuration = CommandConfiguration(
        commandName: "reload", abstract: "Reload the configuration of cluster members")

    @ParentCommand var patronictl: Patronictl
    @Argument(help: "Cluster name") var clusterName: String
    @Argument(help: "Member names") var memberNames: [String] = []
    @OptionGroup var group: GroupOption
    @Option(name: [.customLong("role"), .customShort("r")], help: "Reload only members with this role")
    var role = MemberRoleFilter.any
    @OptionGroup var force: ForceOption

    func execute(_ session: ControlSession) async throws(ControlError) {
        let view = try await session.readCluster(scope: clusterName, group: group.number)
        let selection = MemberSelection("reload", role: role, skipsPrompts: force.isForced)
        let members = try await selection.pick(memberNames, from: view, session)
        try await selection.confirm(members, session)
        for member in members {
            let answer = try await session.sendOrFail(.post, "reload", to: member)
            switch answer.status {
            case 200: session.terminal.printLine("No changes to apply on member \(member.name)")
            case 202:
                let seconds = view.settings.loopWait.wholeSeconds
                session.terminal.printLine(
                    "Reload request received for member \(member.name) and will be processed within \(seconds) seconds")
            default:
                session.terminal.printLine(
                    "Failed: reload for member \(member.name), status code=\(answer.status), (\(answer.text))")
            }
        }
    }
}

struct FlushCommand: ControlCommand {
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

    func execute(_ session: ControlSession) async throws(ControlError) {
        let view = try await session.readCluster(scope: clusterName, group: group.number)
        if words.last == "restart" {
            try await flushRestarts(view, session)
        } else {
            try await flushSwitchover(view, session)
        }
    }

    private func flushRestarts(_ view: ClusterView, _ session: ControlSession) async throws(ControlError) {
        let selection = MemberSelection("flush", role: role, skipsPrompts: force.isForced)
        let members = try await selection.pick(Array(words.dropLast()), from: view, session)
        try await selection.confirm(members, session)
        for member in members {
            if member.scheduledRestart != nil {
                let answer = try await session.sendOrFail(.delete, "restart", to: member)
                session.printResult(answer, ofAction: "flush scheduled restart", on: member)
            } else {
                session.terminal.printLine("No scheduled restart for member \(member.name)")
            }
        }
    }

    private func flushSwitchover(_ view: ClusterView, _ session: ControlSession) async throws(ControlError) {
        guard let request = view.cluster.failover, request.scheduledAt != nil else {
            session.terminal.printLine("No pending scheduled switchover")
            return
        }
        for member in view.membersWithAPILeaderFirst {
            do throws(HTTPFailure) {
                let answer = try await session.send(.delete, "switchover", to: member)
                if answer.status == 200 || answer.status == 404 {
                    session.terminal.printLine("\(answer.status == 200 ? "Success" : "Failed"): \(answer.text)")
                    return
                }
                session.terminal.printLine(
                    "Failed: member=\(member.name), status_code=\(answer.status), (\(answer.text))")
            } catch {
                session.logger.warning("\(error)")
                session.logger.warning("Member \(member.name) is not accessible")
            }
        }
        session.logger.warning("Failing over to DCS")
        session.terminal.printLine(
            """
            \(LocalTime.timestamp(session.now, digits: 5)) Could not find any accessible member of cluster \
            \(view.scope)
            """
        )
        let outcome = await (try session.dcsClient(scope: view.scope, group: view.groupSelection.group)).writeFailover(
            nil, ifVersion: request.version, by: session.deadline())
        try session.requireSuccessfulDCSWrite(outcome)
    }
}
