// The `pause` and `resume` commands, which turn maintenance mode on and off (CTL-065 to CTL-068).

import ArgumentParser
import Logging
import PatroniClusterModel
import PatroniHTTP
import PatroniPlatform
import PatroniSupport

struct PauseCommand: ControlCommand {
    static let configuration = CommandConfiguration(
        commandName: "pause", abstract: "Enter maintenance mode, which disables automatic failover")

    @ParentCommand var patronictl: Patronictl
    @Argument(help: .optionalClusterName) var clusterName: String?
    @OptionGroup var group: GroupOption
    @Flag(name: .customLong("wait"), help: "Wait until all members are in maintenance mode")
    var wait = false

    func execute(_ session: ControlSession) async throws(ControlError) {
        try await MaintenanceModeChange(isPause: true, waitsUntilAppliedByAllMembers: wait).run(
            try session.resolveScope(clusterName), session.resolveCitusGroup(group), session)
    }
}

struct ResumeCommand: ControlCommand {
    static let configuration = CommandConfiguration(
        commandName: "resume", abstract: "Leave maintenance mode and resume automatic failover")

    @ParentCommand var patronictl: Patronictl
    @Argument(help: .optionalClusterName) var clusterName: String?
    @OptionGroup var group: GroupOption
    @Flag(name: .customLong("wait"), help: "Wait until all members have left maintenance mode")
    var wait = false
    @OptionGroup var force: ForceOption

    func execute(_ session: ControlSession) async throws(ControlError) {
        try await MaintenanceModeChange(isPause: false, waitsUntilAppliedByAllMembers: wait, isForced: force.isForced)
            .run(
                try session.resolveScope(clusterName), session.resolveCitusGroup(group), session)
    }
}

private struct MaintenanceModeChange {
    let isPause: Bool
    let waitsUntilAppliedByAllMembers: Bool
    var isForced = false

    private var commandName: String { isPause ? "pause" : "resume" }
    private var successMessage: String { "Success: cluster management is \(isPause ? "paused" : "resumed")" }

    func run(_ scope: String, _ group: Int?, _ session: ControlSession) async throws(ControlError) {
        let view = try await session.readCluster(scope: scope, group: group)
        if view.settings.isPaused == isPause { throw .failed("Cluster is \(isPause ? "already" : "not") paused") }
        var needsCheck = !isPause
        for member in view.membersWithAPILeaderFirst {
            // Check for a split-brain risk before sending the resume request to a member other than the leader. If the
            // leader handles the request, it can evidently reach the DCS, so no check is needed.
            if needsCheck, member.name != view.leaderName {
                needsCheck = false
                try await confirmSplitBrainRisk(view, session)
            }
            let answer: HTTPClientResponse
            do throws(HTTPFailure) { answer = try await sendPatch(member, session) } catch {
                session.logger.warning("\(error)")
                session.logger.warning("Member \(member.name) is not accessible")
                continue
            }
            if answer.status != 200 {
                session.terminal.printLine(
                    "Failed: \(commandName) cluster management status code=\(answer.status), (\(answer.text))")
                throw .failed("could not \(commandName) the cluster")
            } else if waitsUntilAppliedByAllMembers {
                try await waitUntilAppliedByAllMembers(view, session)
            } else {
                session.terminal.printLine(successMessage)
            }
            return
        }
        throw .failed("Can not find accessible cluster member")
    }

    /// Warns about a risk of split-brain and prompts for confirmation. Without a terminal, the prompt is skipped, so
    /// that scripts can still end maintenance mode after a node has failed.
    private func confirmSplitBrainRisk(_ view: ClusterView, _ session: ControlSession) async throws(ControlError) {
        guard let problem = await FormerPrimaryCheck.splitBrainRisk(in: view, session) else { return }
        session.terminal.printError(
            """
            WARNING: resuming might cause split-brain: \(problem).
            A primary that cannot reach the DCS stays in maintenance mode and continues to accept writes after \
            another member is promoted. So does a primary whose agent is not running.
            HINT: Make sure that PostgreSQL is stopped on the former primary, or that its agent is running and can \
            reach the DCS.
            """)
        guard session.terminal.isInteractive, !isForced else { return }
        try await session.terminal.requireConfirmation(
            "Are you sure you want to resume cluster \(view.scope)?", else: "Aborting resume")
    }

    /// Sends the request, and retries on status 409, which means that another client changed the configuration
    /// concurrently.
    private func sendPatch(_ member: Member, _ session: ControlSession) async throws(HTTPFailure) -> HTTPClientResponse
    {
        let end = session.deadline()
        while true {
            let answer = try await session.send(.patch, "config", to: member, body: ["pause": isPause ? true : nil])
            if answer.status != 409 || session.time.now >= end { return answer }
            await session.time.sleep(until: session.deadline(.milliseconds(300)))
        }
    }

    /// Waits until all members have entered or left maintenance mode. A member that has stopped updating its DCS key is
    /// ignored instead of being reported as a failure (CTL-133).
    private func waitUntilAppliedByAllMembers(_ old: ClusterView, _ session: ControlSession) async throws(ControlError)
    {
        session.terminal.printLine("'\(commandName)' request sent, waiting until it is recognized by all nodes")
        let before = old.cluster.members.filter { $0.apiURL != nil }
        let loopWait = old.settings.loopWait
        let end = session.deadline(loopWait + .seconds(1))
        while true {
            let members = try await session.refresh(old).cluster.members
            let missing = members.filter { member in
                member.isPaused != isPause && before.contains { $0.name == member.name }
            }
            if missing.isEmpty { break }
            if session.time.now >= end {
                let alive = missing.filter { member in !before.contains(member) }
                if alive.isEmpty { break }
                let names = alive.map(\.name.text).joined(separator: ", ")
                session.terminal.printLine(
                    "\(names) members didn't recognized pause state after \(loopWait.wholeSeconds) seconds")
                return
            }
            await session.time.sleep(until: session.deadline(.seconds(1)))
        }
        session.terminal.printLine(successMessage)
    }
}
