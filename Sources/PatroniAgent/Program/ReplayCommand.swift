// `patroni replay FILE`: prints a flight record and checks whether this version's rules make the same decisions.

import ArgumentParser
import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// The exit status is 0 if all decisions match, 1 if one differs, and 2 if something is unreadable.
struct ReplayCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "patroni replay",
        abstract: "Print a flight record and replay its decisions.",
        discussion:
            """
            A flight record is the file in which an agent records its decisions. This command prints the recorded \
            events, and checks whether this version would make the same decisions.

            Exit status: 0 if all decisions match, 1 if a decision differs, 2 if the file or one of its lines could \
            not be read.
            """
    )

    @Argument(
        help: """
            Flight record file (see the setting flight_record.path). By default, the agent writes patroni.flight.jsonl \
            in log.dir. If log.dir is not set, it writes DATA_DIR.flight.jsonl next to the data directory.
            """
    )
    var file: String

    @Flag(name: .customLong("quiet"), help: "Print only the result of the check.")
    var quiet = false

    @Flag(name: .customLong("json"), help: "Print the output as JSON.")
    var json = false

    func run() throws {
        let bytes: [UInt8]
        do throws(FileError) {
            bytes = try FileReading.bytes(FilePath(file), limit: 1 << 30)
        } catch {
            Output.printError("patroni replay: \(error)")
            throw ExitCode(2)
        }
        let replay = FlightRecordReplay(bytes)
        if json {
            Output.write(replay.json.text(.spaceAfterSeparators) + "\n", to: 1)
        } else {
            replay.render(quiet: quiet, zone: LocalTimeZone.offset) { Output.write($0, to: 1) }
        }
        if replay.exitStatus != 0 { throw ExitCode(replay.exitStatus) }
    }
}

/// Parses a flight record line by line and replays it against the rules.
struct FlightRecordReplay {
    /// The unreadable lines, with their one-based line numbers.
    private(set) var parseErrors: [(line: Int, problem: String)] = []
    private(set) var decisionMismatches: [(line: Int, text: String)] = []
    private(set) var cycleCount = 0
    private(set) var decisionCount = 0
    private(set) var isLastLineTruncated = false
    private(set) var entries: [(line: Int, entry: FlightEntry)] = []

    init(_ bytes: [UInt8]) {
        let lines = bytes.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
        for (index, line) in lines.enumerated() where !line.isEmpty {
            let isLast = index == lines.count - 1
            do throws(RecordDecodingError) {
                replayEntry(try FlightEntry(line: String(decoding: line, as: UTF8.self)), lineNumber: index + 1)
            } catch {
                // An unparsable last line without a newline is the result of an interrupted write, so it is not
                // reported as corruption.
                if isLast { isLastLineTruncated = true } else { parseErrors.append((index + 1, error.description)) }
            }
        }
        if entries.isEmpty, parseErrors.isEmpty, !isLastLineTruncated { parseErrors.append((1, "the file is empty")) }
        if entries.isEmpty, isLastLineTruncated { parseErrors.append((1, "the file is not a flight record")) }
    }

    var exitStatus: Int32 { decisionMismatches.isEmpty ? parseErrors.isEmpty ? 0 : 2 : 1 }

    private mutating func replayEntry(_ entry: FlightEntry, lineNumber line: Int) {
        entries.append((line, entry))
        switch entry.event {
        case .cycle(let cycle):
            cycleCount += 1
            decisionCount += cycle.steps.count
            if let found = cycle.firstReplayDifference() {
                decisionMismatches.append(
                    (
                        line,
                        """
                        this version decides differently at step \(found.step) of the HA loop cycle. Recorded: \
                        \(found.recorded.summary(entry.member)). This version: \
                        \(found.replayed.summary(entry.member))
                        """
                    ))
            }
        case .shutdown(let record):
            decisionCount += record.steps.count
            if let step = record.firstStepDifferingOnReplay() {
                decisionMismatches.append(
                    (line, "this version decides differently at step \(step) of the shutdown or demotion"))
            }
        case .promotion(let record):
            decisionCount += record.steps.count
            if let step = record.firstStepDifferingOnReplay() {
                decisionMismatches.append((line, "this version decides differently at step \(step) of the promotion"))
            }
        case .agentStarted, .jobRequested, .jobEnded, .noLeader, .fenced, .primarySuspended, .primaryResumed,
            .transactionsLost:
            break
        }
    }

    var verdict: String {
        var lines = parseErrors.map { "line \($0.line): \($0.problem)\n" }
        if isLastLineTruncated {
            lines.append("the last line is incomplete: the agent was interrupted while writing it\n")
        }
        if let first = decisionMismatches.first { lines.append("line \(first.line): \(first.text)\n") }
        let summary = "\(cycleCount) HA loop cycles, \(decisionCount) decisions"
        switch (decisionMismatches.count, parseErrors.count) {
        case (0, 0): lines.append("\(summary): all decisions match this version\n")
        case (0, let count): lines.append("\(summary): all decisions match this version; unreadable lines: \(count)\n")
        case (let count, _):
            lines.append("\(summary): this version decides differently in \(count) of the recorded entries\n")
        }
        return lines.joined()
    }

    func render(quiet: Bool, zone: (WallTime) -> Int, _ out: (String) -> Void) {
        if !quiet {
            var previous: CycleRecord?
            for (line, entry) in entries {
                let day = entry.at.iso8601(offset: zone(entry.at)).prefix(10)
                out("line \(line), \(day), \(entry.member)\n")
                for told in entry.reportLines(after: previous) { out(told.text(zone: zone)) }
                previous = entry.cycle ?? previous
            }
        }
        out(verdict)
    }

    var json: JSON {
        var previous: CycleRecord?
        let told = entries.map { line, entry -> JSON in
            defer { previous = entry.cycle ?? previous }
            return [
                "line": .int(Int64(line)), "at": .string(entry.at.iso8601()), "member": .string(entry.member.text),
                "steps": .array(entry.reportLines(after: previous).map { .object($0.json) }),
            ]
        }
        func list(_ found: [(line: Int, text: String)]) -> JSON {
            .array(found.map { ["line": .int(Int64($0.line)), "text": .string($0.text)] })
        }
        return [
            "turns": .int(Int64(cycleCount)), "decisions": .int(Int64(decisionCount)),
            "same": .bool(decisionMismatches.isEmpty),
            "differences": list(decisionMismatches), "damages": list(parseErrors.map { ($0.line, $0.problem) }),
            "torn": .bool(isLastLineTruncated), "entries": .array(told),
        ]
    }
}

extension RuleVerdict {
    fileprivate func summary(_ me: MemberName) -> String {
        let what =
            switch decision {
            case .fetch(.statusOfPeers): "query the other members"
            case .fetch: "fetch more information"
            case .act(let action, _): action.text
            case .endCycle(let reason, let again):
                "end of cycle: \(reason.logLine(for: me))"
                    + (again.map { ", next cycle in \($0.preciseDescription)" } ?? "")
            case .exitAgent(let reason), .exitLeavingPostgresUntouched(let reason): "exit: \(reason.logLine(for: me))"
            }
        return "\(ruleName) (\(what))"
    }
}
