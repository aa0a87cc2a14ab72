// The `reinit` command, which replaces a replica's data. With `--wait`, it waits for success or
// failure.

import ArgumentParser
import PatroniClusterModel
import PatroniDiagnostics
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport

struct ReinitCommand: ControlCommand {
    static let configuration = CommandConfiguration(
        commandName: "reinit", abstract: "Reinitialize replicas from a backup or from another member")

    @ParentCommand var patronictl: Patronictl
    @Argument(help: "Cluster name") var clusterName: String
    @OptionGroup var group: GroupOption
    @Argument(help: "Member names") var memberNames: [String] = []
    @OptionGroup var force: ForceOption
    @Flag(name: .customLong("from-leader"), help: "Take a base backup from the leader, even if backups are set up")
    var fromLeader = false
    @Flag(name: .customLong("wait"), help: "Wait until reinitialization completes")
    var wait = false

    func execute(_ session: ControlSession) async throws(ControlError) {
        let view = try await session.readCluster(scope: clusterName, group: group.number)
        var selection = MemberSelection("reinitialize", role: .replica, skipsPrompts: force.isForced)
        selection.roleText = "replica"
        let members = try await selection.pick(memberNames, from: view, session)
        if !force.isForced, let leader = view.cluster.leaderMember,
            let cost = await session.baseBackupEstimate(from: leader)
        {
            session.terminal.printLine("Estimated base backup: \(cost).")
        }
        try await selection.confirm(members, session)
        var waiting: [ReinitProgress] = []
        for member in members {
            // Remember the member's last failure, so that an old failure is not mistaken for a failure of this
            // reinitialization.
            let previousFailure = await wait ? session.lastFailedJob(of: member) : nil
            if try await start(member, session), wait {
                waiting.append(ReinitProgress(member: member, previousFailure: previousFailure))
            }
        }
        try await waitUntilDone(waiting, session)
    }

    private func start(_ member: Member, _ session: ControlSession) async throws(ControlError) -> Bool {
        var body: JSONObject = ["force": .bool(force.isForced), "from_leader": .bool(fromLeader)]
        while true {
            let answer = try await session.sendOrFail(
                .post, "reinitialize", to: member, body: body, within: .seconds(3600))
            if session.printResult(answer, ofAction: "reinitialize", on: member) { return true }
            let refusal = ReinitRefusal(body: answer.text, headerValue: answer.header(ReinitRefusal.headerName))
            guard refusal.isJobInProgress, !force.isForced,
                try await session.terminal.confirm("Do you want to cancel it and reinitialize anyway?")
            else { return false }
            body["force"] = true
        }
    }

    private func waitUntilDone(_ copies: [ReinitProgress], _ session: ControlSession) async throws(ControlError) {
        var waiting = copies
        var shown = 0
        var failed: [String] = []
        while !waiting.isEmpty {
            if waiting.count != shown {
                let names = waiting.map(\.member.name.text).joined(separator: ", ")
                session.terminal.printLine("Waiting for reinitialize to complete on: \(names)")
                shown = waiting.count
            }
            await session.time.sleep(until: session.deadline(.seconds(2)))
            var stillRunning: [ReinitProgress] = []
            for var copy in waiting {
                let name = copy.member.name
                switch try await copy.poll(session) {
                case .running: stillRunning.append(copy)
                case .done: session.terminal.printLine("Reinitialize is completed on: \(name)")
                case .failed(let why):
                    session.terminal.printLine("Failed: reinitialize for member \(name): \(why)")
                    failed.append(name.text)
                }
            }
            waiting = stillRunning
        }
        if failed.isEmpty { return }
        throw .failed(
            """
            could not reinitialize \(failed.joined(separator: ", "))
            HINT: Run "patronictl list" to check the member. If its data has already been removed, the agent retries automatically.
            """
        )
    }
}

/// Tracks a running reinitialization through the replica's REST API.
private struct ReinitProgress {
    enum Progress {
        case running, done
        case failed(String)
    }

    let member: Member
    /// The member's last failure before this request.
    let previousFailure: JSON?
    var consecutiveIdlePollCount = 0
    /// The progress that was printed last.
    var shown: RebuildProgress?

    /// Checks the progress of the reinitialization, using both the member's state and its last reported failure. The
    /// state alone might never show a failure, because the member retries a failed clone immediately.
    mutating func poll(_ session: ControlSession) async throws(ControlError) -> Progress {
        let page = await session.fetchJSON("why", from: member, within: .seconds(5))
        if let failure = page?["last_failure"], !failure.isNull, failure != previousFailure {
            return .failed(
                "\(failure["task"]?.string ?? "unknown task"): \(failure["why"]?.string ?? "no reason reported")")
        }
        if let rebuild = page?["rebuild"].flatMap(RebuildProgress.init(json:)) {
            if rebuild.step != shown?.step || rebuild.percentage != shown?.percentage {
                session.terminal.printLine("\(member.name): \(rebuild)")
            }
            shown = rebuild
            return .running
        }
        let answer = try await session.sendOrFail(.get, "patroni", to: member)
        let state = answer.json?["state"]?.string ?? "unknown"
        switch MemberState(rawValue: state) {
        case .running: return .done
        case .creatingReplica, .starting, .restarting:
            consecutiveIdlePollCount = 0
            return .running
        default:
            // Tolerate a few polls in another state, because the member is briefly idle between the steps of a
            // reinitialization.
            consecutiveIdlePollCount += 1
            return consecutiveIdlePollCount < 5 ? .running : .failed("PostgreSQL is in state \"\(state)\"")
        }
    }
}

extension ControlSession {
    /// Returns the estimated size and duration of a base backup as text, or nil if the leader does not report its data
    /// size.
    fileprivate func baseBackupEstimate(from leader: Member) async -> String? {
        WriteReport(json: await fetchJSON("writes", from: leader, within: .seconds(3)))?.baseBackupSize.map(
            ReinitAdvice.sizeAndDurationText)
    }

    /// Returns the member's last failed job, or nil if it reports none. Patroni never reports one.
    fileprivate func lastFailedJob(of member: Member) async -> JSON? {
        guard let answer = try? await send(.get, "why", to: member, within: .seconds(5)), answer.isSuccess,
            let failure = answer.json?["last_failure"], !failure.isNull
        else { return nil }
        return failure
    }
}
