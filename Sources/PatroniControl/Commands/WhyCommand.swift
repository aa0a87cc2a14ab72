// The `why` command, which explains the last leader change or a member's last transition from the flight records.
// Patroni has no such command.

import ArgumentParser
import PatroniAssessment
import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHTTP
import PatroniPlatform
import PatroniSupport
import SystemPackage

struct WhyCommand: ControlCommand {
    static let configuration = CommandConfiguration(
        commandName: "why",
        abstract: "Explain the cluster's status and last leader change, or a member's last state change")

    @ParentCommand var patronictl: Patronictl
    @Argument(help: .optionalClusterName) var clusterName: String?
    @Argument(help: "Show the last state change of this member") var memberName: String?
    @OptionGroup var group: GroupOption
    @Option(name: [.customLong("format"), .customShort("f")], help: "Output format")
    var format = OutputFormat.pretty
    @Flag(
        name: [.customLong("verbose"), .customShort("v")],
        help: "Also show the codes of the problems, and the steps and rules of the last leader change")
    var isVerbose = false

    func execute(_ session: ControlSession) async throws(ControlError) {
        let (scope, group) = (try session.resolveScope(clusterName), session.resolveCitusGroup(group))
        var poller = ClusterPoller(scope, group, session)
        try await poller.readDCS(within: .seconds(5))
        if poller.facts.dcsError != nil,
            FileReading.exists(FilePath(RotationRecord.missedRotationMarkerPath(scope: scope)))
        {
            throw .failed("could not determine the cluster status: this node has missed a credential rotation")
        }
        // If the DCS is unreachable, query the members anyway, because they can still report their own role changes.
        if memberName == nil || poller.facts.dcsError != nil { await poller.queryMembers() }
        let facts = poller.facts
        var members = facts.cluster.members
        if let trouble = facts.dcsError, members.isEmpty { throw .failed(trouble) }
        if let memberName {
            members = members.filter { $0.name.text == memberName }
            if members.isEmpty { throw .failed("\(memberName) is not a member of cluster") }
        }
        var report = WhyReport(
            scope: scope, leader: facts.cluster.leaderName, isAboutOneMember: memberName != nil, responses: [])
        for member in members {
            if let account = poller.whyResponses[member.name] {
                report.responses.append(account)
            } else {
                report.responses.append(await session.fetchWhyResponse(from: member))
            }
        }
        if memberName == nil {
            let assessment = Assessment(facts)
            (report.statusHeadline, report.problems) = (assessment.headline(at: session.now), assessment.problems)
            report.isBrief = !isVerbose
            if case .known(let operation) = facts.cluster.operation { report.operation = operation }
            if self.group.number == nil, let group, facts.dcsError == nil {
                report.include(try await session.assessCitusGroups(of: scope, except: group), ownGroup: group)
            }
        }
        report.isDCSUnreachable = facts.dcsError != nil
        session.show(report.text(zone: LocalTimeZone.offset), report.json, format)
        if report.responses.allSatisfy(\.isUnreachable) { throw .failed("could not query any member") }
    }
}

extension ControlSession {
    /// Fetches a member's report of its recent transitions.
    func fetchWhyResponse(from member: Member, _ freshness: Freshness = .current) async -> WhyReport.Response {
        do throws(HTTPFailure) {
            let answer = try await send(.get, freshness.endpoint("why"), to: member, within: .seconds(5))
            guard let page = answer.json, page["recent"] != nil else {
                return WhyReport.Response(member: member.name, kind: .endpointNotSupported)
            }
            return WhyReport.Response(member: member.name, kind: .jsonBody(page))
        } catch {
            return WhyReport.Response(member: member.name, kind: .unreachable("\(error)"))
        }
    }
}

/// The members' responses to `GET /why`, combined into one report.
struct WhyReport: Sendable {
    struct Response: Sendable {
        enum Kind: Sendable {
            case jsonBody(JSON)
            /// The member responded but has no `/why` endpoint, because it runs Patroni or an older version.
            case endpointNotSupported
            case unreachable(String)
        }

        var member: MemberName
        var kind: Kind

        var isUnreachable: Bool { if case .unreachable = kind { true } else { false } }
        var responseBody: JSON? { if case .jsonBody(let page) = kind { page } else { nil } }
        var lastTransition: TransitionReport? { TransitionReport(json: responseBody?["last_change"]) }
        var lastLeaderChange: TransitionReport? { TransitionReport(json: responseBody?["last_leader_change"]) }
        /// The reason why this member provided no report, if any.
        var errorMessage: String? {
            switch kind {
            case .jsonBody: nil
            case .endpointNotSupported:
                """
                member "\(member)" does not record its state changes: it runs Patroni or an older version of \
                patroni-swift
                """
            case .unreachable(let why): "could not query member \"\(member)\": \(why)"
            }
        }
    }

    var scope: String
    var leader: MemberName?
    var isAboutOneMember: Bool
    var responses: [Response]
    /// A one-line summary of the cluster's current state, the same one that `patronictl top` shows.
    var statusHeadline: Headline?
    /// Whether the DCS is unreachable, so that the leader is unknown.
    var isDCSUnreachable = false
    var problems: [ClusterProblem] = []
    var operation: ClusterOperation?
    /// Whether the text omits the steps of the last leader change.
    var isBrief = false

    /// The report of the last leader change, preferably from the new leader. If the new leader is unreachable, the most
    /// recent report from another member is used.
    private var lastLeaderChangeReport: TransitionReport? {
        // Use only reports about the current leader's promotion. A report about an earlier leader could otherwise
        // appear to be the latest if a member is unreachable or its clock is ahead.
        let all = responses.compactMap(\.lastLeaderChange).filter { leader == nil || $0.newLeader == leader }
        return all.filter(\.didBecomeLeader).max { $0.ended < $1.ended }
            ?? all.filter { $0.stateBefore != nil }.max { $0.ended < $1.ended }
    }

    /// The last leader change. If the former leader has caused a failover itself, its steps come first.
    private var leaderChangeWithCause: TransitionReport? {
        let reports = responses.flatMap { [$0.lastLeaderChange, $0.lastTransition].compactMap(\.self) }
        return lastLeaderChangeReport.map { $0.includingCause(from: reports) ?? $0 }
    }

    // MARK: Text output

    func text(zone: (WallTime) -> Int) -> String {
        var parts: [String] = []
        if let statusHeadline {
            let items = statusHeadline.details.map { "  - \($0)\n" }.joined()
            parts.append("\(statusHeadline.message)\n\(statusHeadline.advice)\n\(items)")
        }
        if isBrief { return (parts + [briefHistory(zone: zone)]).joined(separator: "\n") }
        let codes = problems.map { problem in
            let subject = problem.member.map { " on \($0)" } ?? ""
            return
                "\(problem.code.rawValue)\(subject) (\(problem.severity.rawValue)): see \(problem.code.entry.manual)\n"
        }
        if !codes.isEmpty { parts.append(codes.joined()) }
        if leader == nil, !isDCSUnreachable { parts.append(noLeaderExplanation) }
        for answer in responses {
            if let trouble = answer.responseBody?["trouble"]?.string {
                parts.append("\(answer.member) reports: \(trouble)\n")
            }
        }
        if isAboutOneMember {
            for answer in responses where answer.responseBody != nil {
                let stories = [
                    answer.lastTransition,
                    answer.lastLeaderChange == answer.lastTransition ? nil : answer.lastLeaderChange,
                ]
                let texts = stories.compactMap { $0?.text(zone: zone) }
                parts += texts.isEmpty ? ["\(answer.member) has not recorded any state change.\n"] : texts
            }
        } else {
            let change = leaderChangeWithCause
            let event = leader.map { "how \($0) became the leader" } ?? "a leader change"
            let heading = leader == nil && !isDCSUnreachable ? "Last leader change before the current outage:\n" : ""
            let steps = change.map { heading + $0.text(zone: zone) }
            parts.append(steps ?? "No reachable member has a record of \(event).\n")
            let others = responses.compactMap { answer -> String? in
                guard answer.member != change?.member, let story = answer.lastTransition else { return nil }
                // The last step of a completed transition only repeats its title.
                let step = story.stateAfter == nil ? story.lines.last : nil
                let last = step.map { ": \($0.text)" } ?? ""
                return "\(story.ended.timeOfDay(zone(story.ended)))  \(story.title)\(last)\n"
            }
            if !others.isEmpty { parts.append(others.joined()) }
            let lost = lostTransactionMessages(since: change, zone: zone)
            if !lost.isEmpty { parts.append(lost.joined()) }
        }
        if let sealedFailoverNote { parts.append(sealedFailoverNote) }
        let complaints = responses.compactMap(\.errorMessage)
        if !complaints.isEmpty { parts.append(complaints.map { $0 + "\n" }.joined()) }
        return parts.joined(separator: "\n")
    }

    private func briefHistory(zone: (WallTime) -> Int) -> String {
        let change = leaderChangeWithCause
        let title = change?.text(zone: zone).prefix { !$0.isNewline }
        return (title.map { "Last leader change: \($0)\n" } ?? "")
            + lostTransactionMessages(since: change, zone: zone).joined() + (sealedFailoverNote ?? "")
            + "For details, add --verbose.\n"
    }

    /// Returns descriptions of the transactions that were lost in the leader change, as reported by the former leaders
    /// that have rejoined the cluster.
    private func lostTransactionMessages(since change: TransitionReport?, zone: (WallTime) -> Int) -> [String] {
        responses.compactMap { answer -> String? in
            guard let lost = answer.responseBody?["lost"], let text = lost["text"]?.string, let change,
                let at = lost["at"]?.wallTime, at >= change.began
            else { return nil }
            let isEmpty = lost["transactions"] == 0
            // Without a leader, "nothing was lost" would be mistaken for a statement about the current outage.
            if isEmpty, leader == nil { return nil }
            return "\(at.timeOfDay(zone(at)))  \(text)\(isEmpty ? "" : " (see patronictl lost)")\n"
        }
    }

    /// A note that explains why sealed failover is unavailable. Without sealed failover, the next failover has to wait
    /// for the leader lock to expire. Nil if the leader reports no obstacle.
    private var sealedFailoverNote: String? {
        let page = responses.first { $0.member == leader }?.responseBody
        return page?["sealed_failover"]?["obstacle"]?.string.map {
            "Sealed failover (fast failover before the leader lock expires) is not possible: \($0).\n"
        }
    }

    /// Text that explains why the cluster has no leader. It contains each responding member's assessment of every
    /// member.
    private var noLeaderExplanation: String {
        let views = responses.compactMap { answer -> String? in
            guard let members = answer.responseBody?["nobody_leads"]?["members"]?.array else { return nil }
            let lines = members.compactMap { $0["text"]?.string.map { "    \($0)\n" } }
            return "  as reported by \(answer.member):\n" + lines.joined()
        }
        return "Cluster \(scope) has no leader.\n" + views.joined()
    }

    // MARK: JSON output

    var json: JSON {
        let members = responses.map { answer -> JSON in
            if let page = answer.responseBody { return page }
            return ["member": .string(answer.member.text), "error": .string(answer.errorMessage ?? "")]
        }
        if isAboutOneMember, let only = members.first { return only }
        return [
            "headline": statusHeadline.map { .object($0.json) } ?? .null, "cluster": .string(scope),
            "leader": leader.map { .string($0.text) } ?? .null,
            "last_leader_change": lastLeaderChangeReport.map { .object($0.json) } ?? .null, "members": .array(members),
            "problems": .array(problems.map(\.json)),
            "operation": operation.map { ["kind": .string($0.kind.rawValue), "progress": .string($0.progress)] }
                ?? .null,
        ]
    }
}

extension WhyReport.Response {
    func memberClockAhead(of now: WallTime) -> Duration? {
        responseBody.flatMap { MemberResponse.clockAhead(in: $0, of: now) }
    }
}
