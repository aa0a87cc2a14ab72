// The `lost` command, which fetches the transactions lost in failovers from the members that had them. Patroni has no
// such command.

import ArgumentParser
import PatroniAssessment
import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHTTP
import PatroniPlatform
import PatroniSupport
import PatroniWALRecovery

struct LostCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "lost", abstract: "Show the transactions that were lost in failovers",
        subcommands: [LostListCommand.self, LostShowCommand.self], defaultSubcommand: LostListCommand.self)

    /// The exit status if the result is incomplete, which means that some lost transactions might be missing from the
    /// output or cannot be replayed.
    static let incompleteExitCode: Int32 = 3
}

struct LostListCommand: ControlCommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "List the number of lost transactions and the affected tables for each member")

    @ParentCommand var patronictl: Patronictl
    @Argument(help: .optionalClusterName) var clusterName: String?
    @OptionGroup var group: GroupOption
    @Option(name: [.customLong("format"), .customShort("f")], help: "Output format")
    var format = OutputFormat.pretty

    func execute(_ session: ControlSession) async throws(ControlError) {
        let view = try await session.readCluster(
            scope: try session.resolveScope(clusterName), group: session.resolveCitusGroup(group))
        let (report, _) = await session.fetchLostTransactionReport(view, of: view.members(.any))
        session.terminal.write(report.text(format, zone: LocalTimeZone.offset))
        if report.responseCount == 0 { throw .failed("could not query any member") }
        if !report.incompletenessReasons.isEmpty { throw .exitWithoutMessage(LostCommand.incompleteExitCode) }
    }
}

struct LostShowCommand: ControlCommand {
    static let configuration = CommandConfiguration(
        commandName: "show",
        abstract: "Print the lost transactions as a psql script. Exits with status 3 if the script is incomplete")

    @ParentCommand var patronictl: Patronictl
    @Argument(help: .optionalClusterName) var clusterName: String?
    @Option(
        name: [.customLong("member"), .customShort("m")],
        help: "Show only the transactions that were lost on this member")
    var member: String?
    @Option(
        name: .customLong("timeline"), help: "Show only the transactions lost in the failover that ended this timeline")
    var timeline: UInt32?
    @OptionGroup var group: GroupOption
    @Option(name: [.customLong("format"), .customShort("f")], help: "Output format")
    var format = OutputFormat.pretty

    func execute(_ session: ControlSession) async throws(ControlError) {
        let view = try await session.readCluster(
            scope: try session.resolveScope(clusterName), group: session.resolveCitusGroup(group))
        let members = view.members(.any).filter { member == nil || $0.name.text == member }
        if members.isEmpty {
            throw .failed(member.map { "\($0) is not a member of cluster" } ?? "the cluster has no members")
        }
        let (report, sources) = await session.fetchLostTransactionReport(
            view, of: members, member: member, timeline: timeline.map { Timeline($0) })
        if report.responseCount == 0 {
            for complaint in report.errors { session.terminal.printError(complaint.escapedForDisplay) }
            throw .failed("could not query any member")
        }
        if let timeline, report.divergedWAL.isEmpty,
            !report.history.contains(where: { $0.timeline.rawValue == timeline })
        {
            throw .failed(
                """
                no failover from timeline \(timeline) was found
                HINT: Run "patronictl lost" to list the timelines with lost transactions.
                """
            )
        }
        let (isScript, isYAML) = (format == .pretty || format == .tsv, format == .yaml || format == .yml)
        var json = ""
        var export = LostTransactionExport(
            session, renderer: isScript ? ReplayScript() : LostTransactionJSONRenderer(),
            incompletenessReasons: report.incompletenessReasons
        ) { text in
            if isYAML { json += text } else { session.terminal.write(text) }
        }
        // If several diverged WAL ranges begin at the same LSN, export the longest first, because it contains the
        // others.
        let tails = report.divergedWAL.filter { $0.lossSummary?.isEmpty != true }.sorted {
            ($0.commonTimeline, $0.forkLSN, $1.endLSN ?? .zero) < ($1.commonTimeline, $1.forkLSN, $0.endLSN ?? .zero)
        }
        for tail in tails {
            guard let source = sources.first(where: { $0.divergedWAL.contains(tail) }) else { continue }
            await export.exportTransactions(in: tail, of: source.member, streams: source.supportsStreaming)
        }
        export.finish()
        if isYAML { session.terminal.write(YAML.text((try? JSON.parse(json)) ?? .null)) }
        if isScript, tails.isEmpty, export.incompletenessReasons.isEmpty {
            let text = member.map { "\($0) has no record of a lost transaction" } ?? "nothing was lost"
            session.terminal.write(ReplayScript.comment(text))
        }
        if session.terminal.hasFailedToWrite {
            throw .failed("could not write to standard output, so the output is incomplete")
        }
        for gap in export.incompletenessReasons { session.terminal.printError("INCOMPLETE: \(gap.escapedForDisplay)") }
        if !export.incompletenessReasons.isEmpty { throw .exitWithoutMessage(LostCommand.incompleteExitCode) }
    }
}

private struct MemberWithDivergedWAL {
    var member: Member
    var divergedWAL: [DivergedWAL]
    /// The member supports `GET /lost?stream=ID`.
    var supportsStreaming: Bool
}

extension ControlSession {
    fileprivate func fetchLostTransactionReport(
        _ view: ClusterView, of members: [Member], member: String? = nil, timeline: Timeline? = nil
    ) async -> (LostTransactionReport, [MemberWithDivergedWAL]) {
        let days = view.cluster.configuration?.values["postgresql"]?["lost_wal"]?["days"]?.int ?? 30
        var report = LostTransactionReport(
            history: view.cluster.history?.rows ?? [], restores: view.cluster.currentRestore?.switches ?? [],
            retentionPeriodStart: now - .seconds(86400 * min(max(days, 1), 36500)),
            memberFilter: member, timelineFilter: timeline)
        report.checkForOngoingFailover(leader: view.cluster.leaderMember)
        var sources: [MemberWithDivergedWAL] = []
        for member in members {
            // The key of a failed primary exists for up to `ttl`.
            if member.role == .primary, member.name != view.leaderName,
                let page = await fetchJSON("patroni", from: member, within: .seconds(5)),
                MemberResponse(status: .reachable(page)).acceptsWrites
            {
                report.add(.error("\(member.name) is running as a primary without the leader lock"))
            }
            do throws(HTTPFailure) {
                let answer = try await send(.get, "lost", to: member, within: .seconds(30))
                let page = answer.json
                let tails = page?["lost"]?.array?.compactMap { DivergedWAL(json: $0) }
                guard let tails, tails.count == page?["lost"]?.array?.count else {
                    // Patroni and older versions treat the path as a health check and respond with their status.
                    let isHealthCheck = answer.isSuccess || answer.status == 503
                    let why =
                        isHealthCheck
                        ? "it runs Patroni or an older version of patroni-swift" : "HTTP status \(answer.status)"
                    report.add(.error("could not get lost transactions from member \"\(member.name)\": \(why)"))
                    continue
                }
                report.add(.divergedWAL(tails))
                sources.append(
                    MemberWithDivergedWAL(
                        member: member, divergedWAL: tails, supportsStreaming: page?["streams"] == true))
            } catch { report.add(.error("could not query member \"\(member.name)\": \(error)")) }
        }
        return (report, sources)
    }
}
