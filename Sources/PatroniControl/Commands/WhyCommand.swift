// The `why` command, which explains the last leader change or a member's last transition from the flight records.
// Patroni has no such command.

import ArgumentParser
import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHTTP
import PatroniPlatform
import PatroniSupport

struct WhyCommand: ControlCommand {
    static let configuration = CommandConfiguration(
        commandName: "why", abstract: "Tell why the leader changed last, or what last happened at a member")

    @ParentCommand var patronictl: Patronictl
    @Argument var clusterName: String?
    @Argument var memberName: String?
    @OptionGroup var group: GroupOption
    @Option(name: [.customLong("format"), .customShort("f")], help: "Output format")
    var format = OutputFormat.pretty

    func execute(_ session: ControlSession) async throws(ControlError) {
        let (scope, group) = (try session.scope(clusterName), session.group(group))
        var look = ClusterLook(scope, group, session)
        try await look.readStore(within: .seconds(5))
        // The members can report their transitions even if the DCS is unreachable.
        if memberName == nil || look.facts.storeTrouble != nil { await look.askMembers() }
        let facts = look.facts
        var members = facts.cluster.members
        if let trouble = facts.storeTrouble, members.isEmpty { throw .failed(trouble) }
        if let memberName {
            members = members.filter { $0.name.text == memberName }
            if members.isEmpty { throw .failed("\(memberName) is not a member of cluster") }
        }
        var report = WhyReport(
            scope: scope, leader: facts.cluster.leaderName, isAboutOneMember: memberName != nil, answers: [])
        for member in members {
            if let account = look.accounts[member.name] {
                report.answers.append(account)
            } else {
                report.answers.append(await session.why(member))
            }
        }
        if memberName == nil { report.headline = Assessment(facts).headline(at: session.now) }
        report.isStoreSilent = facts.storeTrouble != nil
        session.show(report.text(zone: LocalTimeZone.offset), report.json, format)
        if report.answers.allSatisfy({ $0.page == nil }) { throw .failed("no member could be asked") }
    }
}

extension ControlSession {
    /// Fetches a member's report of its recent transitions.
    func why(_ member: Member) async -> WhyReport.Answer {
        do throws(HTTPFailure) {
            let answer = try await send(.get, "why", to: member, within: .seconds(5))
            guard let page = answer.json, page["recent"] != nil else {
                return WhyReport.Answer(member: member.name, kind: .keepsNoRecord)
            }
            return WhyReport.Answer(member: member.name, kind: .page(page))
        } catch {
            return WhyReport.Answer(member: member.name, kind: .unreachable("\(error)"))
        }
    }
}

/// The members' responses to `GET /why`, combined into one report.
struct WhyReport: Sendable {
    struct Answer: Sendable {
        enum Kind: Sendable {
            case page(JSON)
            /// The member responded but has no `/why` endpoint, because it runs Patroni or an older version.
            case keepsNoRecord
            case unreachable(String)
        }

        var member: MemberName
        var kind: Kind

        var page: JSON? { if case .page(let page) = kind { page } else { nil } }
        var lastChange: Story? { Story(json: page?["last_change"]) }
        var lastLeaderChange: Story? { Story(json: page?["last_leader_change"]) }
        /// The reason why this member provided no report, if any.
        var complaint: String? {
            switch kind {
            case .page: nil
            case .keepsNoRecord: "\(member) keeps no flight record: it runs another program, or an older version"
            case .unreachable(let why): "\(member) can't be asked: \(why)"
            }
        }
    }

    var scope: String
    var leader: MemberName?
    var isAboutOneMember: Bool
    var answers: [Answer]
    /// The cluster's current state, as `top` summarizes it.
    var headline: Headline?
    /// Whether the DCS is unreachable, so that the leader is unknown.
    var isStoreSilent = false

    /// The last leader change as reported by the new leader or, if that is unreachable, by the member that recorded it
    /// last.
    private var leaderChange: Story? {
        // Ignore reports about an earlier leader, which would contradict the headline. They can appear if a member is
        // unreachable or its clock is ahead.
        let all = answers.compactMap(\.lastLeaderChange).filter { leader == nil || $0.newLeader == leader }
        return all.filter(\.isTakeover).max { $0.ended < $1.ended } ?? all.max { $0.ended < $1.ended }
    }

    // MARK: Text output

    func text(zone: (WallTime) -> Int) -> String {
        var parts: [String] = []
        if let headline {
            let items = headline.items.map { "  - \($0)\n" }.joined()
            parts.append("\(headline.says)\n\(headline.todo)\n\(items)")
        }
        if leader == nil, !isStoreSilent { parts.append(nobodyLeads) }
        for answer in answers {
            if let trouble = answer.page?["trouble"]?.string { parts.append("\(answer.member) says: \(trouble)\n") }
        }
        if isAboutOneMember {
            for answer in answers where answer.page != nil {
                let stories = [
                    answer.lastChange, answer.lastLeaderChange == answer.lastChange ? nil : answer.lastLeaderChange,
                ]
                let told = stories.compactMap { $0?.text(zone: zone) }
                parts += told.isEmpty ? ["Nothing has changed at \(answer.member) that it knows of.\n"] : told
            }
        } else {
            let change = leaderChange
            let whose = leader.map { "how \($0) became the leader" } ?? "a change of leader"
            parts.append(change?.text(zone: zone) ?? "No member that could be asked has seen \(whose).\n")
            let others = answers.compactMap { answer -> String? in
                guard answer.member != change?.member, let story = answer.lastChange else { return nil }
                let last = story.lines.last.map { ": \($0.text)" } ?? ""
                return "\(story.ended.clock(zone(story.ended)))  \(story.title)\(last)\n"
            }
            if !others.isEmpty { parts.append(others.joined()) }
            let lost = losses(since: change)
            if !lost.isEmpty { parts.append(lost.joined()) }
        }
        if let sealing { parts.append(sealing) }
        let complaints = answers.compactMap(\.complaint)
        if !complaints.isEmpty { parts.append(complaints.map { $0 + "\n" }.joined()) }
        return parts.joined(separator: "\n")
    }

    /// Returns the transactions that the change lost, as reported by the former leaders that have rejoined.
    private func losses(since change: Story?) -> [String] {
        answers.compactMap { answer in
            guard let lost = answer.page?["lost"], let text = lost["text"]?.string, let change,
                let at = lost["at"]?.wallTime, at >= change.began
            else { return nil }
            return "\(text)\(lost["transactions"] == 0 ? "" : " (patronictl lost)")\n"
        }
    }

    /// Why sealed failover is not possible, so that the next failover has to wait for the lease.
    private var sealing: String? {
        let page = answers.first { $0.member == leader }?.page
        return page?["sealed_failover"]?["obstacle"]?.string.map {
            "Sealed failover, which doesn't wait for the lease, is not possible: \($0).\n"
        }
    }

    /// Explains why there is no leader, with each member's view of all members.
    private var nobodyLeads: String {
        let views = answers.compactMap { answer -> String? in
            guard let members = answer.page?["nobody_leads"]?["members"]?.array else { return nil }
            let lines = members.compactMap { $0["text"]?.string.map { "    \($0)\n" } }
            return "  as \(answer.member) sees it:\n" + lines.joined()
        }
        return "No member leads \(scope).\n" + views.joined()
    }

    // MARK: JSON output

    var json: JSON {
        let members = answers.map { answer -> JSON in
            if let page = answer.page { return page }
            return ["member": .string(answer.member.text), "error": .string(answer.complaint ?? "")]
        }
        if isAboutOneMember, let only = members.first { return only }
        return [
            "headline": headline.map { .object($0.json) } ?? .null, "cluster": .string(scope),
            "leader": leader.map { .string($0.text) } ?? .null,
            "last_leader_change": leaderChange.map { .object($0.json) } ?? .null, "members": .array(members),
        ]
    }
}

extension WhyReport.Answer {
    func clockAhead(of now: WallTime) -> Duration? { page.flatMap { MemberAnswer.clockAhead(in: $0, of: now) } }
}
