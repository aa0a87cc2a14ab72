// The `failover` and `switchover` commands, which move leadership to another member (CTL-046 to CTL-061).

import ArgumentParser
import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHA
import PatroniHTTP
import PatroniPorts
import PatroniSupport

struct FailoverCommand: ControlCommand {
    static let configuration = CommandConfiguration(commandName: "failover", abstract: "Fail over to a replica")

    @ParentCommand var patronictl: Patronictl
    @Argument(help: .optionalClusterName) var clusterName: String?
    @OptionGroup var group: GroupOption
    @Option(name: .customLong("candidate"), help: "Member to promote")
    var candidate: String?
    @Option(name: .customLong("site"), help: "Offer only the members of this site as candidates")
    var site: String?
    @OptionGroup var force: ForceOption

    func execute(_ session: ControlSession) async throws(ControlError) {
        let scope = try session.resolveScope(clusterName)
        try await LeaderChange(
            kind: .failover, scope: scope, group: group.number, leader: nil, candidate: candidate, site: site,
            scheduledTimeText: nil,
            isForced: force.isForced
        ).run(session)
    }
}

struct SwitchoverCommand: ControlCommand {
    static let configuration = CommandConfiguration(commandName: "switchover", abstract: "Switch over to a replica")

    @ParentCommand var patronictl: Patronictl
    @Argument(help: .optionalClusterName) var clusterName: String?
    @OptionGroup var group: GroupOption
    @Option(name: [.customLong("leader"), .customLong("primary")], help: "Name of the current leader")
    var leader: String?
    @Option(name: .customLong("candidate"), help: "Member to promote")
    var candidate: String?
    @Option(name: .customLong("site"), help: "Promote the best candidate in this site")
    var site: String?
    @Option(
        name: .customLong("scheduled"),
        help: "Schedule the switchover for this time, in an unambiguous format such as ISO 8601")
    var scheduled: String?
    @OptionGroup var force: ForceOption

    func execute(_ session: ControlSession) async throws(ControlError) {
        let scope = try session.resolveScope(clusterName)
        try await LeaderChange(
            kind: .switchover, scope: scope, group: group.number, leader: leader, candidate: candidate, site: site,
            scheduledTimeText: scheduled, isForced: force.isForced
        ).run(session)
    }
}

/// The shared implementation of `failover` and `switchover`. It prompts for any value that is missing from the command
/// line.
private struct LeaderChange {
    enum Kind: String { case failover, switchover }

    let kind: Kind
    let scope: String
    var group: Int?
    var leader: String?
    var candidate: String?
    let site: String?
    let scheduledTimeText: String?
    let isForced: Bool

    func run(_ session: ControlSession) async throws(ControlError) {
        if candidate != nil, site != nil { throw .failed("--candidate and --site are mutually exclusive options") }
        var change = self
        var view = try await session.readCluster(scope: scope, group: group)
        session.showMembers(view, heading: "Current cluster topology\n")
        if view.isCitus, group == nil {
            change.group = try await promptForGroup(session)
            view = try await session.readCluster(scope: scope, group: change.group)
        }
        if let site, !view.cluster.sites.contains(where: { $0.text == site }) {
            throw .failed("Site \(site) does not exist in cluster \(scope)")
        }
        if kind == .switchover { change.leader = try await resolveLeader(view, session) }
        change.candidate = try await resolveCandidate(view, session)
        if kind == .failover, let member = view.cluster.member(change.candidate.map { MemberName($0) }) {
            for warning in FailoverRisks(promoting: member, in: view.cluster).warnings {
                session.terminal.printError(warning)
            }
        }
        if kind == .switchover { await change.warnAboutCandidates(view, session) }
        try await confirmFailoverToAsyncReplica(change.candidate, view, session)
        let schedule = try await resolveSchedule(view, session)
        try await confirm(schedule, view, session)
        try await change.submit(schedule, view, session)
    }

    private func promptForGroup(_ session: ControlSession) async throws(ControlError) -> Int {
        if isForced { throw .failed(GroupOption.missingGroupMessage) }
        while true {
            let answer = try await session.terminal.prompt("Citus group")
            if let group = Int(answer) { return group }
            session.terminal.printLine("Error: '\(answer)' is not a valid integer.")
        }
    }

    private func resolveLeader(_ view: ClusterView, _ session: ControlSession) async throws(ControlError) -> String {
        guard let current = view.leaderName?.text else { throw .failed("This cluster has no leader") }
        var named = leader ?? current
        if leader == nil, !isForced {
            named = try await session.terminal.prompt(
                view.settings.isStandbyCluster ? "Standby Leader" : "Primary", default: current)
        }
        if named != current { throw .failed("Member \(named) is not the leader of cluster \(scope)") }
        return named
    }

    private func resolveCandidate(_ view: ClusterView, _ session: ControlSession) async throws(ControlError) -> String?
    {
        let names = view.cluster.members.filter { $0.name != view.leaderName && $0.isEligibleForPromotion }
            .filter { site == nil || $0.site?.text == site }.map(\.name.text).sorted()
        if names.isEmpty { throw .failed("No candidates found to \(kind.rawValue) to") }
        var named = candidate
        if named == nil, !isForced {
            let list = JSON.array(names.map(JSON.string)).pythonText
            named = try await session.terminal.prompt("Candidate \(list)", default: "")
        }
        guard let named, !named.isEmpty else {
            if kind == .failover { throw .failed("Failover could be performed only to a specific candidate") }
            // A leader that does not support sites would switch over to any site (NEXT-045).
            if site != nil, view.cluster.leaderMember?.site == nil {
                throw .failed(
                    """
                    cannot switch over by site: the leader has no site, so it might not support sites
                    HINT: Use --candidate instead.
                    """)
            }
            return named
        }
        if names.contains(named) { return named }
        if named == view.leaderName?.text {
            throw .failed("Member \(named) is already the leader of cluster \(scope)")
        }
        let place = site.map { "site \($0) of " } ?? ""
        throw .failed("Member \(named) does not exist in \(place)cluster \(scope) or is tagged as nofailover")
    }

    private func warnAboutCandidates(_ view: ClusterView, _ session: ControlSession) async {
        let named = candidate.flatMap { $0.isEmpty ? nil : MemberName($0) }
        let request = FailoverRequest(leader: view.leaderName, candidate: named, site: Site(named: site))
        for warning in await session.handoverWarnings(for: request, in: view.cluster, view.settings) {
            session.terminal.printError("WARNING: " + warning.multilineText)
        }
    }

    private func confirmFailoverToAsyncReplica(
        _ candidate: String?, _ view: ClusterView, _ session: ControlSession
    ) async throws(ControlError) {
        guard !isForced, kind == .failover, view.settings.isSynchronous, !view.cluster.sync.isEmpty, let candidate,
            !view.cluster.sync.contains(MemberName(candidate))
        else { return }
        let question = "Are you sure you want to failover to the asynchronous node \(candidate)?"
        try await session.terminal.requireConfirmation(question, else: "Aborting failover")
    }

    private func resolveSchedule(_ view: ClusterView, _ session: ControlSession) async throws(ControlError)
        -> ScheduledTime?
    {
        guard kind == .switchover else { return nil }
        var answer = scheduledTimeText
        if answer == nil, !isForced {
            let example = LocalTime.exampleScheduleText(after: session.now)
            answer = try await session.terminal.prompt(
                "When should the switchover take place (e.g. \(example) ) ", default: "now")
        }
        guard let schedule = try LocalTime.parseSchedule(answer, now: session.now) else { return nil }
        if view.settings.isPaused { throw .failed("Can't schedule switchover in the paused state") }
        return schedule
    }

    private func confirm(
        _ schedule: ScheduledTime?, _ view: ClusterView, _ session: ControlSession
    ) async throws(ControlError) {
        if isForced { return }
        let demotion = view.leaderName.map { ", demoting current leader \($0)" } ?? ""
        let question =
            schedule.map { "schedule switchover of cluster \(scope) at \($0.iso8601Text)" }
            ?? "\(kind.rawValue) cluster \(scope)"
        let refusal = schedule == nil ? "Aborting \(kind.rawValue)" : "Aborting scheduled \(kind.rawValue)"
        try await session.terminal.requireConfirmation(
            "Are you sure you want to \(question)\(demotion)?", else: refusal)
    }

    /// Sends the failover or switchover request to the leader's REST API, or to the candidate's if there is no leader.
    /// If that API is unreachable, writes the request to the DCS instead.
    private func submit(_ schedule: ScheduledTime?, _ view: ClusterView, _ session: ControlSession)
        async throws(ControlError)
    {
        var body: JSONObject = ["candidate": JSON(candidate)]
        body["leader"] = leader.map(JSON.string)
        body["scheduled_at"] = schedule.map { .string($0.iso8601Text) }
        if candidate?.isEmpty != false { body["site"] = site.map(JSON.string) }
        let target =
            view.leaderName == nil ? view.cluster.member(candidate.map { MemberName($0) }) : view.cluster.leaderMember
        if let target, let answer = await post(target, body, session) {
            let isAccepted = answer.status == 200 || answer.status == 202
            guard let message = isAccepted ? answer.text : await correctedResult(of: answer, view, session) else {
                let word = kind == .failover ? "Failover" : "Switchover"
                session.terminal.printLine("\(word) failed, details: \(answer.status), \(answer.text)")
                // Print the hint on a separate line, because scripts parse the failure line and expect Patroni's exact
                // text.
                let names = view.cluster.sync.standbys.map(\.text).sorted().joined(separator: ", ")
                if answer.text == "candidate name does not match with sync_standby"
                    || site != nil && answer.text.hasSuffix("sync_standby"), !names.isEmpty
                {
                    session.terminal.printLine("HINT: The candidate must be a synchronous standby: \(names)")
                }
                return
            }
            let after = try await session.refresh(view)
            session.terminal.printLine("\(timestamp(session)) \(message)")
            session.showMembers(after)
            return
        }
        session.logger.warning("Failing over to DCS")
        session.terminal.printLine(
            "\(timestamp(session)) Could not \(kind.rawValue) using Patroni api, falling back to DCS")
        let request = FailoverRequest(
            leader: leader.map { MemberName($0) },
            candidate: candidate.flatMap { $0.isEmpty ? nil : MemberName($0) }, scheduledAt: schedule,
            site: Site(named: site))
        let outcome = await (try session.dcsClient(scope: scope, group: group)).writeFailover(
            request, ifVersion: nil, by: session.deadline())
        try session.requireSuccessfulDCSWrite(outcome)
        session.showMembers(view)
    }

    /// Returns the success message if the leader has changed as requested although the response reports a failure.
    ///
    /// Patroni reads ZooKeeper one key at a time. If the candidate acquires the leader lock and removes the request during
    /// such a read, Patroni sees neither a leader nor a request, and reports a failure.
    private func correctedResult(
        of answer: HTTPClientResponse, _ view: ClusterView, _ session: ControlSession
    ) async -> String? {
        guard answer.status == 503, answer.text.lowercased() == "\(kind.rawValue) failed",
            let winner = try? await session.refresh(view).leaderName, winner != view.leaderName,
            candidate?.isEmpty != false || candidate == winner.text
        else { return nil }
        return "Successfully \(kind == .failover ? "failed" : "switched") over to \"\(winner)\""
    }

    private func post(_ member: Member, _ body: JSONObject, _ session: ControlSession) async -> HTTPClientResponse? {
        do throws(HTTPFailure) {
            let answer = try await session.send(.post, kind.rawValue, to: member, body: body, within: .seconds(600))
            if answer.status == 501, kind == .switchover, answer.text.contains("Server does not support this operation")
            {
                return try await session.send(.post, "failover", to: member, body: body, within: .seconds(600))
            }
            return answer
        } catch {
            session.logger.error("\(error)")
            return nil
        }
    }

    private func timestamp(_ session: ControlSession) -> String { LocalTime.timestamp(session.now, digits: 5) }
}

extension ControlSession {
    func handoverWarnings(for request: FailoverRequest, in cluster: Cluster, _ settings: ClusterSettings) async
        -> [Finding]
    {
        await HandoverCheck(request, in: cluster, settings) {
            await self.fetchJSON("why", from: $0, within: .seconds(2))
        }
        .warnings
    }

    /// Throws unless the write is known to have succeeded.
    func requireSuccessfulDCSWrite(_ outcome: WriteOutcome) throws(ControlError) {
        switch outcome {
        case .written: return
        case .conflict: throw .failed("could not write to the DCS: another client changed the same key concurrently")
        case .unknown(let failure): throw .failed(failure.explanation)
        }
    }
}
