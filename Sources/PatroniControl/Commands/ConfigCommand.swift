// The `config explain` command, which shows a setting's value on each member, its source, and what a change requires.
// Patroni has no such command.

import ArgumentParser
import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniSupport

struct ConfigCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "config", abstract: "Inspect the configuration", subcommands: [ExplainCommand.self])
}

struct ExplainCommand: ControlCommand {
    static let configuration = CommandConfiguration(
        commandName: "explain",
        abstract: "Show a setting's effective value, where it is set, and how a change takes effect")

    @ParentCommand var patronictl: Patronictl
    @Argument(help: "A PostgreSQL parameter (work_mem) or a Patroni setting (ttl, postgresql.use_pg_rewind)")
    var key: String
    @Argument(help: .optionalClusterName) var clusterName: String?
    @Option(
        name: [.customLong("member"), .customShort("m")],
        help: "Query only this member (default: show the leader's value and any members that differ)")
    var member: String?
    @OptionGroup var group: GroupOption
    @Option(name: [.customLong("format"), .customShort("f")], help: "Output format")
    var format = OutputFormat.pretty

    func execute(_ session: ControlSession) async throws(ControlError) {
        let view = try await session.readCluster(
            scope: try session.resolveScope(clusterName), group: session.resolveCitusGroup(group))
        var members = view.membersWithAPILeaderFirst
        if let member {
            members = members.filter { $0.name.text == member }
            if members.isEmpty { throw .failed("\(member) is not a member of cluster") }
        }
        var answers: [(MemberName, SettingExplanation)] = []
        for member in members {
            if let answer = try await query(member, session) { answers.append((member.name, answer)) }
        }
        guard let (first, explanation) = answers.first else { throw .failed("could not query any member") }
        let others = answers.dropFirst().filter { $0.1.value != explanation.value }.map { name, other in
            "\(name) has a different value: \(other.value ?? "not set") (source: \(other.effectiveValueOrigin))\n"
        }
        session.show(explanation.text(at: first) + others.joined(), Self.json(answers), format)
    }

    /// Queries one member for the setting. If the request fails, prints the error and returns nil. Throws if the
    /// setting name is unknown, because every other member would reject it too.
    private func query(_ member: Member, _ session: ControlSession) async throws(ControlError) -> SettingExplanation? {
        let answer: HTTPClientResponse
        do throws(HTTPFailure) {
            let name = key.urlEscaped(keepingSlashes: false)
            answer = try await session.send(.get, "setting?name=\(name)", to: member, within: .seconds(10))
        } catch {
            session.terminal.printError("could not query member \"\(member.name)\": \(error)")
            return nil
        }
        if answer.status == 404 { throw .failed(answer.text) }
        if let found = answer.json.flatMap(SettingExplanation.init(json:)) { return found }
        let why =
            answer.status == 401
            ? "authentication failed. HINT: Set the REST API credentials in \"ctl.authentication\"."
            : "it runs Patroni or an older version of patroni-swift"
        session.terminal.printError("could not query member \"\(member.name)\": \(why)")
        return nil
    }

    private static func json(_ answers: [(MemberName, SettingExplanation)]) -> JSON {
        .array(
            answers.map { name, explanation in
                var json = explanation.json
                json["member"] = .string(name.text)
                return .object(json)
            })
    }
}

extension SettingExplanation {
    var effectiveValueOrigin: String { layers.first { $0.precedence == .effective }?.origin ?? "none" }

    /// Formats the setting's value on `member`, followed by the sources that set it, in order of precedence.
    func text(at member: MemberName) -> String {
        let width = layers.map(\.value.displayWidth).reduce(0, max)
        let lines = layers.map { layer in
            let words =
                switch layer.precedence {
                case .effective: isPendingRestart ? "pending restart" : "in effect"
                case .overridden: "overridden"
                case .ignored: "ignored"
                }
            return
                """
                  \(layer.value.withoutControlCharacters.padded(min(40, width)))  \
                \(layer.origin.withoutControlCharacters) (\(words))
                """
        }
        return (["\(name) = \(value ?? "not set") on \(member)"] + lines + [changeRequirement] + notes).map {
            $0 + "\n"
        }.joined()
    }
}
