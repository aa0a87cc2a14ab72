// Executes a rolling restart through the members' REST APIs.

import PatroniClusterModel
import PatroniDCSCore
import PatroniHTTP
import PatroniPlatform
import PatroniSupport

/// Restarts the members of one cluster or Citus group, one at a time. The procedure stores only its claim. Each step
/// is a single request that the agent completes on its own, so the command can be killed at any time and repeated.
struct RollingRestart {
    static let defaultTimeout: Duration = .seconds(300)

    let scope: String
    let group: Int?
    let selection: RestartSelection
    /// How long a member can take to restart, and then to catch up.
    var timeout = defaultTimeout

    func run(_ session: ControlSession, skipsPrompt: Bool) async throws(ControlError) {
        let dcs = try session.dcsClient(scope: scope, group: group)
        let monitor = RestartMonitor(session: session, dcs: dcs, timeout: timeout)
        let operations = OperationDCS(dcs, time: session.time)
        let result = await Result.of { () async throws(ControlError) in
            do throws(Finding) {
                try await operations.requireAvailability(for: .rollingRestart) { session.terminal.printLine($0) }
            } catch { throw .failed("could not start the rolling restart: \(error.multilineText)") }
            let (plan, initial) = try await makePlan(monitor)
            guard !plan.steps.isEmpty else { return session.terminal.printLine("No member needs a restart.") }
            printPlan(plan, initial, session.terminal)
            if !skipsPrompt {
                try await session.terminal.requireConfirmation(
                    "Are you sure you want to start the rolling restart?", else: "Aborted rolling restart")
            }
            let claim = try await session.claim(.rollingRestart, in: operations)
            try await claim.endAfter { () async throws(ControlError) in
                try await execute(plan, madeFor: initial, monitor, claim)
            }
        }
        await monitor.releaseLock()
        try result.get()
    }

    private func makePlan(_ monitor: RestartMonitor) async throws(ControlError) -> (RestartPlan, RestartSurvey) {
        monitor.session.terminal.printLine("Checking the members of cluster \(scope)")
        let survey: RestartSurvey
        do {
            try await monitor.waitForConfiguration()
            survey = try await monitor.waitUntilReady()
        } catch {
            throw .failed("could not start the rolling restart: \(error.text)\nHINT: \(error.hint)")
        }
        do { return (try RestartPlan(survey, selection), survey) } catch {
            throw .failed("could not start the rolling restart: \(error.text)")
        }
    }

    private func printPlan(_ plan: RestartPlan, _ survey: RestartSurvey, _ terminal: any Terminal) {
        let pending = Set(survey.members.filter(selection.requiresRestart).flatMap(\.pendingParameters))
        if !pending.isEmpty { terminal.printLine("Pending settings: \(pending.listText)") }
        terminal.printLine("Plan:")
        for (index, step) in plan.steps.enumerated() {
            terminal.printLine("  \(index + 1). \(step.text)")
            if case .restartReplica = step { continue }
            if !survey.settings.isStandbyCluster { terminal.printLine("     This step interrupts writes.") }
            if survey.leader.isTakingBackup { terminal.printLine("     This step cancels the running backup.") }
            if case .switchOver = step {
                terminal.printLine("     Unlogged tables are empty after a switchover.")
                terminal.printLine("     Logical slots are lost, except permanent slots and failover slots.")
            }
        }
    }

    private func execute(
        _ plan: RestartPlan, madeFor initial: RestartSurvey, _ monitor: RestartMonitor, _ claim: OperationClaim
    ) async throws(ControlError) {
        let session = monitor.session
        var leader = initial.leader.name
        var survey = try await waitUntilReady(monitor)
        for (index, step) in plan.steps.enumerated() {
            if case .switchOver = step, survey.candidate == nil {
                survey = try await waitUntilReady(monitor, forSwitchover: true)
            }
            try Self.requireSafe(step, in: survey, leader: leader, planned: initial)
            let progress = "[\(index + 1)/\(plan.steps.count)] \(step.text)"
            do { try await claim.confirm(progress) } catch {
                throw .failed("rolling restart stopped: \(error.multilineText)")
            }
            session.terminal.printLine(progress)
            let before = survey
            if case .switchOver = step {
                let response = try await switchOver(survey, session)
                survey = try await waitUntilReady(monitor)
                guard survey.leader.name != leader else {
                    throw Self.stopped("the switchover did not take place" + (response.map { ": \($0)" } ?? ""))
                }
                leader = survey.leader.name
                session.terminal.printLine("  \(leader) is the new primary")
            } else {
                try await restart(step.member, survey, monitor)
                survey = try await waitUntilReady(monitor)
            }
            let member = try Self.requireApplied(step, selection, before: before, after: survey)
            let version = member.version.map { " " + Self.versionText($0) } ?? ""
            session.terminal.printLine("  \(member.name) is running PostgreSQL\(version)")
        }
        try Self.requireNothingPending(in: survey, on: plan.steps.map(\.member))
        session.terminal.printLine("Success: rolling restart of cluster \(scope). The leader is \(survey.leader.name).")
    }

    private func waitUntilReady(_ monitor: RestartMonitor, forSwitchover: Bool = false) async throws(ControlError)
        -> RestartSurvey
    {
        do { return try await monitor.waitUntilReady(forSwitchover: forSwitchover) } catch {
            throw Self.stopped(error.text, hint: error.hint)
        }
    }

    private func restart(_ name: MemberName, _ survey: RestartSurvey, _ monitor: RestartMonitor)
        async throws(ControlError)
    {
        let session = monitor.session
        guard let member = survey.cluster.member(name), let role = survey.member(name)?.role else {
            throw Self.stopped("member \"\(name)\" has left the cluster")
        }
        // With the role as a condition, the agent rejects the request if a failover has just promoted the member.
        let body: JSONObject = ["role": .string(role.rawValue)]
        let response: HTTPClientResponse
        do { response = try await session.send(.post, "restart", to: member, body: body, within: timeout) } catch {
            throw Self.stopped("member \"\(name)\" did not confirm its restart: \(error)")
        }
        guard response.status != 200 else { return }
        var reason = response.text
        let failure = await session.fetchJSON("why", from: member, within: .seconds(3))?["last_failure"]
        if failure != survey.member(name)?.lastFailure, let cause = failure?["why"]?.string { reason = cause }
        if name == survey.leader.name, let leader = await monitor.waitForRunningLeader(), leader != name {
            reason += "\nThe cluster has failed over, and the leader is now \"\(leader)\"."
        }
        throw Self.stopped(
            "could not restart member \"\(name)\": \(reason)",
            hint: """
                If PostgreSQL cannot start with a changed setting, correct the setting with "patronictl edit-config" \
                or in the member's files. The agent then starts PostgreSQL automatically, and you can repeat this \
                command. For details, see the logs of the agent and PostgreSQL on that member.
                """)
    }

    /// Requests the switchover and returns the leader's response. If the response is missing or inconclusive, the next
    /// survey shows the result.
    private func switchOver(_ survey: RestartSurvey, _ session: ControlSession) async throws(ControlError) -> String? {
        guard let leader = survey.cluster.leaderMember, let candidate = survey.candidate else {
            throw Self.stopped(
                "no replica is a candidate for the switchover",
                hint: """
                    A candidate has no pending restart, and can hold the virtual IP if there is one. In synchronous \
                    mode, it is also a synchronous standby.
                    """)
        }
        let body: JSONObject = ["leader": .string(leader.name.text), "candidate": .string(candidate.name.text)]
        let response = try? await session.send(.post, "switchover", to: leader, body: body, within: timeout)
        if let response, (400..<500).contains(response.status) {
            throw Self.stopped("could not switch over to \"\(candidate.name)\": \(response.text)")
        }
        return response?.text
    }
}

// MARK: Checks before and after a step

extension RollingRestart {
    /// Throws if the cluster has changed since the plan was made, in a way that makes the step unsafe.
    static func requireSafe(
        _ step: RestartPlan.Step, in survey: RestartSurvey, leader: MemberName, planned: RestartSurvey
    ) throws(ControlError) {
        if survey.leader.name != leader {
            throw stopped("the leader has changed from \"\(leader)\" to \"\(survey.leader.name)\"")
        }
        if let missing = planned.members.first(where: { survey.member($0.name) == nil }) {
            throw stopped("member \"\(missing.name)\" has left the cluster")
        }
        if survey.cluster.configuration?.values["postgresql"] != planned.cluster.configuration?.values["postgresql"] {
            throw stopped("the PostgreSQL settings have changed", hint: "Repeat the command to make a new plan.")
        }
        if case .restartReplica(let name, _) = step, survey.isLastSynchronousStandby(name) {
            throw .failed("rolling restart stopped: \(RestartPlan.Refusal.lastSynchronousStandby(name).text)")
        }
    }

    /// Returns the restarted member. Throws if the restart did not have the intended effect.
    static func requireApplied(
        _ step: RestartPlan.Step, _ selection: RestartSelection, before: RestartSurvey, after: RestartSurvey
    ) throws(ControlError) -> RestartMember {
        let name = step.member
        guard let member = after.member(name) else { throw stopped("member \"\(name)\" has left the cluster") }
        if member.startTime == before.member(name)?.startTime {
            throw stopped("member \"\(name)\" was not restarted")
        }
        if selection.isOutdated(member) {
            let (running, desired) = (versionText(member.version ?? 0), versionText(selection.minimumVersion ?? 0))
            throw stopped(
                "member \"\(name)\" is still running PostgreSQL \(running), which is older than \(desired)",
                hint: "Install the new version on all nodes, and repeat the command.")
        }
        // A replica that lags by design must not keep the other members from being restarted.
        var expected = member.lagsByDesign ? member.loweredLimits : []
        if case .restartReplica(_, let kept) = step { expected.formUnion(kept) }
        if member.hasPendingRestart(except: expected) { throw stillPending(member) }
        return member
    }

    static func requireNothingPending(in survey: RestartSurvey, on names: [MemberName]) throws(ControlError) {
        if let member = names.compactMap(survey.member).first(where: \.hasPendingRestart) { throw stillPending(member) }
    }

    private static func stillPending(_ member: RestartMember) -> ControlError {
        let hint =
            member.loweredLimits.isEmpty || member.role == .primary
            ? """
            The agent does not lower wal_level, max_replication_slots or max_prepared_transactions while existing \
            replication slots or prepared transactions require the old value. Check the agent's log on that member.
            """
            : """
            A replica can lower \(member.loweredLimits.listText) only after it has replayed the change from the \
            primary. If the replica is delayed or restores WAL from the archive, repeat the command later with \
            --pending. In a standby cluster, lower the value in the primary cluster first.
            """
        let names = member.pendingParameters.isEmpty ? "" : " for \(member.pendingParameters.listText)"
        return stopped("member \"\(member.name)\" still has a pending restart\(names)", hint: hint)
    }

    private static func versionText(_ number: Int) -> String { "\(number / 10000).\(number % 10000)" }

    private static func stopped(_ reason: String, hint: String = RestartObstacle.generalHint) -> ControlError {
        .failed("rolling restart stopped: \(reason)\nHINT: \(hint)")
    }
}
