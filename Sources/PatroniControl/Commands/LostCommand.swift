// `lost`: transactions that a change of leader has cost, from the members that had them. Patroni has no such command.

import ArgumentParser
import PatroniConfiguration
import PatroniCore
import PatroniHTTP
import PatroniPlatform

struct LostCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "lost", abstract: "Name the transactions that failovers have lost",
        subcommands: [LostListCommand.self, LostShowCommand.self], defaultSubcommand: LostListCommand.self)
}

struct LostListCommand: ControlCommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "Tell which member lost how many transactions, and rows of which tables")

    @ParentCommand var patronictl: Patronictl
    @Argument var clusterName: String?
    @OptionGroup var group: GroupOption
    @Option(name: .shortAndLong, help: "Output format")
    var format = OutputFormat.pretty

    func execute(_ session: ControlSession) async throws(ControlError) {
        let view = try await session.cluster(try session.scope(clusterName), session.group(group))
        var report = LostReport(history: view.cluster.history?.rows ?? [])
        for member in view.members(.any) { report.add(await session.losses(of: member)) }
        session.terminal.write(report.text(format, zone: LocalTimeZone.offset))
        if report.answers == 0 { throw .failed("no member could be asked") }
    }
}

struct LostShowCommand: ControlCommand {
    static let configuration = CommandConfiguration(
        commandName: "show", abstract: "Show the lost changes one by one, as SQL that can be replayed by hand")

    @ParentCommand var patronictl: Patronictl
    @Argument var clusterName: String?
    @Option(name: .shortAndLong, help: "Only what this member had")
    var member: String?
    @OptionGroup var group: GroupOption
    @Option(name: .shortAndLong, help: "Output format")
    var format = OutputFormat.pretty

    func execute(_ session: ControlSession) async throws(ControlError) {
        let view = try await session.cluster(try session.scope(clusterName), session.group(group))
        let members = view.members(.any).filter { member == nil || $0.name.text == member }
        if members.isEmpty {
            throw .failed(member.map { "\($0) is not a member of cluster" } ?? "the cluster has no members")
        }
        var found: [LostChanges] = []
        var answers = 0
        for member in members {
            do throws(HTTPFailure) {
                let answer = try await session.send(.get, "lost?changes", to: member, within: .seconds(60))
                if let lost = answer.json?["lost"]?.array {
                    found += lost.compactMap { LostChanges(json: $0) }
                    answers += 1
                } else {
                    let why = answer.status == 200 ? "it runs another program, or an older version" : answer.text
                    session.terminal.complain("\(member.name) can't tell: \(why)")
                }
            } catch { session.terminal.complain("\(member.name) can't be asked: \(error)") }
        }
        if answers == 0 { throw .failed("no member could be asked") }
        found.sort { $0.tail.at < $1.tail.at }
        let text =
            found.isEmpty ? "-- nothing was lost that members know of\n" : found.map(\.sql).joined(separator: "\n")
        session.show(text, .array(found.map { .object($0.json) }), format)
    }
}

extension ControlSession {
    /// What a member reports of its own; the reason when it doesn't.
    fileprivate func losses(of member: Member) async -> LostReport.Answer {
        do throws(HTTPFailure) {
            let answer = try await send(.get, "lost", to: member, within: .seconds(10))
            // Others take the path for a health check, and answer with their status.
            guard let tails = answer.json?["lost"]?.array else {
                let isHealthCheck = answer.isSuccess || answer.status == 503
                let why = isHealthCheck ? "it runs another program, or an older version" : "status \(answer.status)"
                return .complaint("\(member.name) can't tell: \(why)")
            }
            return .tails(tails.compactMap { LostTail(json: $0) })
        } catch { return .complaint("\(member.name) can't be asked: \(error)") }
    }
}

/// The members' answers, combined into one report.
struct LostReport {
    var history: [TimelineHistory.Row]
    private(set) var tails: [LostTail] = []
    private(set) var answers = 0
    private(set) var complaints: [String] = []

    enum Answer {
        case tails([LostTail])
        case complaint(String)
    }

    mutating func add(_ answer: Answer) {
        switch answer {
        case .tails(let found):
            answers += 1
            tails = (tails + found).sorted { $0.at < $1.at }
        case .complaint(let text): complaints.append(text)
        }
    }

    func text(_ format: OutputFormat, zone: (WallTime) -> Int) -> String {
        switch format {
        case .json: return JSON.array(tails.map { .object($0.json) }).text(.spaced) + "\n"
        case .yaml, .yml: return YAML.text(.array(tails.map { .object($0.json) })) + "\n"
        case .tsv: return table(zone, "; ").machineText(format, leavesOutEmpty: false)
        case .pretty: break
        }
        let text = tails.isEmpty ? "" : table(zone, "\n").prettyText(right: ["TL", "Transactions", "Rows"])
        return text + notes.map { $0 + "\n" }.joined()
    }

    /// `separator`: between two tables of one cell.
    private func table(_ zone: (WallTime) -> Int, _ separator: String) -> OutputTable {
        func time(_ time: WallTime?) -> JSON {
            time.map { .string($0.iso8601(offset: zone($0), separator: " ")) } ?? ""
        }
        return OutputTable(
            columns: [
                "Member", "When", "TL", "From", "To", "Transactions", "Rows", "First commit", "Last commit", "Tables",
            ],
            rows: tails.map { tail in
                [
                    .string(tail.member.text), time(WallTime(secondsSince1970: tail.at.secondsSince1970)),
                    .int(Int64(tail.timeline.rawValue)), .string("\(tail.fork)"),
                    .string(tail.end.map { "\($0)" } ?? ""),
                    tail.loss.map { .int(Int64($0.transactions)) } ?? "unknown",
                    tail.loss.map { .int(Int64($0.rows)) } ?? "unknown", time(tail.loss?.firstCommit),
                    time(tail.loss?.lastCommit), .string(Self.tables(tail).joined(separator: separator)),
                ]
            })
    }

    /// A line for each table: `app: public.orders +3 ~1 -2`.
    private static func tables(_ tail: LostTail) -> [String] {
        guard let loss = tail.loss else { return [] }
        if loss.isNothing { return ["nothing was lost"] }
        var lines = loss.tables.map { "\($0)" }
        if loss.catalogueChanges > 0 { lines.append("changes of the catalogue: \(loss.catalogueChanges)") }
        if loss.prepared > 0 { lines.append("prepared transactions: \(loss.prepared)") }
        return lines
    }

    /// What is not known, and why.
    private var notes: [String] {
        var notes = tails.flatMap { tail in tail.problems.map { "\(tail.member), \(tail.fork): \($0)" } }
        if let last = history.last,
            !tails.contains(where: { $0.timeline == last.timeline && $0.fork == last.switchpoint })
        {
            notes.append(
                "Timeline \(last.timeline) ended at \(last.switchpoint), and no member tells what was lost there: "
                    + "the old primary has not come back, or its record is gone.")
        } else if tails.isEmpty, complaints.isEmpty {
            notes.append("Nothing was lost: the leader has never changed.")
        }
        return notes + complaints
    }
}
