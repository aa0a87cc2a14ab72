// Parses and runs scenario files. A scenario lists faults and commands, and its trace shows how the agents react.

import PatroniClusterModel
import PatroniConfiguration
import PatroniSupport

/// A parsed scenario file. The first line is the operator's question. It is followed by `members 3`, `settings {…}`,
/// `tags beta {…}`, `until 240`, and timed events such as `60 crash of alpha's machine, for 120 s` or `60 switchover to
/// beta`. The resulting trace is below a line of dashes. `sites dc1 dc1 dc2` creates one member for each word, with
/// one DCS server in each of dc1, dc2 and dc3.
struct Scenario {
    struct ParseError: Error, CustomStringConvertible {
        var description: String
    }

    var operatorQuestion: String
    private var plan = SimulationPlan(seed: 1, mode: .noFaults)
    /// The lines of the file above the separator, unchanged.
    private var inputLines: [String] = []
    private var simulatedDuration: Duration = .seconds(240)

    static let separator = "----"

    init(_ text: String) throws(ParseError) {
        let all = text.split(separator: "\n", omittingEmptySubsequences: false).map(String.init)
        operatorQuestion = all.first ?? ""
        inputLines = Array(all.prefix { $0 != Self.separator })
        plan.members = Array(repeating: SimulationPlan.MemberPlan(), count: 3)
        plan.dynamicConfiguration = [
            "ttl": 30, "loop_wait": 10, "retry_timeout": 10, "postgresql": ["use_pg_rewind": true],
        ]
        plan.hasFencer = true
        plan.usesTypicalDurations = true
        plan.startsAgentsSimultaneously = false
        for line in inputLines.dropFirst() where !line.isEmpty && !line.hasPrefix("#") { try parseLine(line) }
        plan.faultsEnd = simulatedDuration + .seconds(600)
        plan.recoveryDeadline = simulatedDuration + .seconds(601)
        plan.totalDuration = simulatedDuration
    }

    private mutating func parseLine(_ line: String) throws(ParseError) {
        let words = line.split(separator: " ", maxSplits: 1).map(String.init)
        guard words.count == 2 else { throw ParseError(description: "invalid scenario line \"\(line)\"") }
        switch words[0] {
        case "members":
            plan.members = Array(repeating: SimulationPlan.MemberPlan(), count: Int(words[1]) ?? 3)
        case "sites":
            let sites = words[1].split(separator: " ").compactMap { Site(named: String($0)) }
            plan.members = sites.map { SimulationPlan.MemberPlan(site: $0) }
            plan.dcsServerSites = ["dc1", "dc2", "dc3"]
        case "until": simulatedDuration = .seconds(Int(words[1]) ?? 240)
        case "settings": plan.dynamicConfiguration.apply(patch: try Self.parseJSONObject(words[1]))
        case "tags":
            let parts = words[1].split(separator: " ", maxSplits: 1).map(String.init)
            guard let member = plan.members.indices.first(where: { Self.name($0) == parts.first }), parts.count == 2
            else { throw ParseError(description: "invalid scenario line \"\(line)\": expected \"tags MEMBER JSON\"") }
            plan.members[member].tags = try Self.parseJSONObject(parts[1])
        default:
            guard let second = Int(words[0]) else { throw ParseError(description: "invalid scenario line \"\(line)\"") }
            try parseEvent(words[1], at: .seconds(second))
        }
    }

    private static func name(_ member: Int) -> String { SimulatedMember.name(member).text }

    private static func parseJSONObject(_ text: String) throws(ParseError) -> JSONObject {
        guard let object = (try? JSON.parse(text))?.object else {
            throw ParseError(description: "invalid value \"\(text)\": expected an object")
        }
        return object
    }

    private mutating func parseEvent(_ text: String, at start: Duration) throws(ParseError) {
        let parts = text.split(separator: ",").map { $0.drop { $0 == " " } }
        if let sentence = parts.first,
            let fault = Self.faultsByDescription(memberCount: plan.members.count)[String(sentence)]
        {
            let words = parts.last?.split(separator: " ") ?? []
            let lasts = parts.count > 1 && words.count == 3 ? Int(words[1]).map { Duration.seconds($0) } : nil
            plan.faults.append(
                PlannedFault(fault: fault, start: start, duration: lasts ?? .seconds(3600), trigger: nil))
            return
        }
        if text.hasPrefix("configure ") {
            let command = OperatorCommand.configure(try Self.parseJSONObject(String(text.dropFirst(10))))
            return plan.commands.append(PlannedCommand(command: command, at: start))
        }
        guard let command = Self.commandsByDescription(memberCount: plan.members.count)[text] else {
            throw ParseError(description: "invalid scenario event \"\(text)\"")
        }
        plan.commands.append(PlannedCommand(command: command, at: start))
    }

    /// Returns all faults, keyed by their descriptions.
    private static func faultsByDescription(memberCount count: Int) -> [String: Fault] {
        var all: [Fault] = [.dcsOutage(isForgiving: false), .dcsOutage(isForgiving: true)]
        for member in 0..<count {
            all += [
                .agentCrash(member), .agentFreeze(member), .serverCrash(member), .serverFreeze(member),
                .nodeCrash(member), .nodeFreeze(member), .networkIsolation(member), .dcsPartition(member),
                .peerPartition(member), .slowCrashRecovery(member, .seconds(120)),
                .stalledDisk(member), .siteLoss(member), .sitePartition(member),
            ]
        }
        return Dictionary(all.map { ($0.text(name), $0) }, uniquingKeysWith: { first, _ in first })
    }

    private static func commandsByDescription(memberCount count: Int) -> [String: OperatorCommand] {
        var all: [OperatorCommand] = [.switchover(to: nil), .pause, .resume]
        all += ["dc1", "dc2", "dc3"].map(OperatorCommand.switchoverToSite)
        for member in 0..<count {
            all += [
                .switchover(to: member), .failover(to: member), .restart(member), .reinitialize(member, force: false),
            ]
            all.append(.stopAgent(member, startAfter: .seconds(60)))
        }
        return Dictionary(all.map { ($0.text(name), $0) }, uniquingKeysWith: { first, _ in first })
    }

    // MARK: Output

    /// Runs the scenario and returns the complete file with the resulting trace.
    func runAndRender() -> String {
        let begin = Moment(nanoseconds: 1_000_000_000_000)
        let first = (plan.faults.map(\.start) + plan.commands.map(\.at)).min() ?? .zero
        var story: [String] = []
        let result = SimulationRun.run(plan, configurations: SimulatedConfigurationCache()) { at, actor, text in
            guard at - begin >= first, let line = Self.operatorTraceLine(at - begin, actor, text), line != story.last
            else { return }
            story.append(line)
        }
        if let violation = result.violation { story.append("BROKEN: \(violation.explanation)") }
        return (inputLines + [Self.separator] + story).joined(separator: "\n") + "\n"
    }

    /// Formats a trace line for operators, or returns nil if it is not relevant to them.
    private static func operatorTraceLine(_ at: Duration, _ actor: TraceSource, _ text: String) -> String? {
        if text.hasPrefix("    log:") || text.hasPrefix("hears:") || text.contains("] asks: ") { return nil }
        if text.hasPrefix("[job-in-progress/") || text.hasPrefix("the agent dies") || text.contains("/no-action]") {
            return nil
        }
        if case .dcs = actor, !text.contains("leader key"), !text.hasPrefix("sync:") { return nil }
        let words = TraceFormat.line(at, actor, text).drop { $0 == " " }
        let second = String(words.prefix { $0 != "." })
        let rest = words.drop { $0 != " " }
        return String(repeating: " ", count: max(0, 4 - second.count)) + second + rest
    }
}
