// The read-only commands `history`, `dsn`, `show-config` and `version`.

import ArgumentParser
import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport

struct HistoryCommand: ControlCommand {
    static let configuration = CommandConfiguration(
        commandName: "history", abstract: "Show the history of failovers and switchovers")

    @ParentCommand var patronictl: Patronictl
    @Argument(help: .optionalClusterName) var clusterName: String?
    @OptionGroup var group: GroupOption
    @Option(name: [.customLong("format"), .customShort("f")], help: "Output format")
    var format = OutputFormat.pretty

    func execute(_ session: ControlSession) async throws(ControlError) {
        let view = try await session.readCluster(
            scope: try session.resolveScope(clusterName), group: session.resolveCitusGroup(group))
        let table = OutputTable(
            columns: ["TL", "LSN", "Reason", "Timestamp", "New Leader"],
            rows: (view.cluster.history?.rows ?? []).map { row in
                [
                    .int(Int64(row.timeline.rawValue)), .int(row.switchpoint.number), .string(row.reason),
                    .string(row.time ?? ""), .string(row.newLeader?.text ?? ""),
                ]
            })
        session.terminal.write(
            format == .pretty
                ? table.prettyText(rightAligned: ["TL", "LSN"])
                : table.machineReadableText(format, omittingEmpty: false))
    }
}

struct DSNCommand: ControlCommand {
    static let configuration = CommandConfiguration(
        commandName: "dsn", abstract: "Print the connection string (DSN) of a member, by default the leader")

    @ParentCommand var patronictl: Patronictl
    @Option(name: [.customLong("role"), .customShort("r")], help: "Role of the member whose DSN is printed")
    var role: MemberRoleFilter?
    @Option(name: [.customLong("member"), .customShort("m")], help: "Print the DSN of this member")
    var member: String?
    @Argument(help: .optionalClusterName) var clusterName: String?
    @OptionGroup var group: GroupOption

    func execute(_ session: ControlSession) async throws(ControlError) {
        if role != nil, member != nil { throw .failed("--role and --member are mutually exclusive options") }
        let view = try await session.readCluster(scope: try session.resolveScope(clusterName), group: group.number)
        let candidates = view.members(member == nil ? role ?? .leader : .any)
        guard let found = candidates.first(where: { member == nil || $0.name.text == member }) else {
            throw .failed("Can not find a suitable member")
        }
        guard let endpoint = found.endpoint else {
            throw .failed("member \"\(found.name)\" has no PostgreSQL address in the DCS")
        }
        session.terminal.printLine("host=\(endpoint.host) port=\(endpoint.port)")
    }
}

struct ShowConfigCommand: ControlCommand {
    static let configuration = CommandConfiguration(
        commandName: "show-config", abstract: "Show the dynamic configuration")

    @ParentCommand var patronictl: Patronictl
    @Argument(help: .optionalClusterName) var clusterName: String?
    @OptionGroup var group: GroupOption

    func execute(_ session: ControlSession) async throws(ControlError) {
        let view = try await session.readCluster(
            scope: try session.resolveScope(clusterName), group: session.resolveCitusGroup(group))
        guard let stored = view.cluster.configuration else { return }
        session.terminal.printLine(YAML.text(.object(stored.values)))
    }
}

struct VersionCommand: ControlCommand {
    static let configuration = CommandConfiguration(
        commandName: "version",
        abstract: "Show the version of patronictl and, if a cluster is specified, of its members")

    @ParentCommand var patronictl: Patronictl
    @Argument(help: "Cluster name") var clusterName: String?
    @Argument(help: "Member names") var memberNames: [String] = []
    @OptionGroup var group: GroupOption

    /// The version line of patronictl. Nothing may be appended to it, because Percona's operator parses everything
    /// after "patronictl version " as a version number.
    private var patronictlVersionLine: String { "patronictl version \(PatroniVersion.text)" }
    var outputWithoutDCS: String? { clusterName == nil ? patronictlVersionLine : nil }

    func execute(_ session: ControlSession) async throws(ControlError) {
        session.terminal.printLine(patronictlVersionLine)
        guard let clusterName else { return }
        session.terminal.printLine("")
        for member in try await session.readCluster(scope: clusterName, group: group.number).members(.any)
        where member.apiURL != nil && (memberNames.isEmpty || memberNames.contains(member.name.text)) {
            session.terminal.printLine("\(member.name): \(await fetchVersionText(of: member, session))")
        }
    }

    private func fetchVersionText(of member: Member, _ session: ControlSession) async -> String {
        do throws(HTTPFailure) {
            let answer = try await session.send(.get, "patroni", to: member, within: .seconds(10))
            guard let page = answer.json, page.object != nil else {
                return "failed to get version: the response (HTTP status \(answer.status)) is not a JSON object"
            }
            let server = page["server_version"]?.int.map { " PostgreSQL \(Self.formatPostgresVersion($0))" } ?? ""
            let program = ProgramVersion(page["program"]).map { " (\($0))" } ?? ""
            return "Patroni \(page["patroni"]?["version"]?.pythonText ?? "None")\(server)\(program)"
        } catch {
            return "failed to get version: \(error)"
        }
    }

    /// Formats a version number, such as `150018` as `15.18` and `90624` as `9.6.24`.
    static func formatPostgresVersion(_ number: Int64) -> String {
        number < 100_000
            ? "\(number / 10000).\(number / 100 % 100).\(number % 100)" : "\(number / 10000).\(number % 100)"
    }
}
