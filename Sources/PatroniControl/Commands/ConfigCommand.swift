// The `config explain` command, which shows a setting's value on each member, its source, and what a change requires.
// Patroni has no such command.

import ArgumentParser
import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniSupport

struct ConfigCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "config", abstract: "Look into the configuration", subcommands: [ExplainCommand.self])
}

struct ExplainCommand: ControlCommand {
    static let configuration = CommandConfiguration(
        commandName: "explain",
        abstract: "Tell a setting's value, where it comes from, what it shadows and what a change needs")

    @ParentCommand var patronictl: Patronictl
    @Argument(help: "A parameter of PostgreSQL (work_mem) or a setting (ttl, postgresql.use_pg_rewind)")
    var key: String
    @Argument var clusterName: String?
    @Option(
        name: [.customLong("member"), .customShort("m")],
        help: "Ask this member; default: the leader, and then whether the others have the same")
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
        guard let (first, explanation) = answers.first else { throw .failed("no member could be asked") }
        let others = answers.dropFirst().filter { $0.1.value != explanation.value }.map { name, other in
            "\(name) has another: \(other.value ?? "none"), from \(other.effectiveValueOrigin)\n"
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
            session.terminal.printError("\(member.name) can't be asked: \(error)")
            return nil
        }
        if answer.status == 404 { throw .failed(answer.text) }
        if let found = answer.json.flatMap(SettingExplanation.init(json:)) { return found }
        let why =
            answer.status == 401 ? "it wants a login (ctl.authentication)" : "it runs Patroni, or an older version"
        session.terminal.printError("\(member.name) can't be asked: \(why)")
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
    var effectiveValueOrigin: String { layers.first { $0.precedence == .effective }?.origin ?? "no layer" }

    /// Formats the setting's value on `member`, followed by the sources that set it, in order of precedence.
    func text(at member: MemberName) -> String {
        let width = layers.map(\.value.displayWidth).reduce(0, max)
        let lines = layers.map { layer in
            let words =
                switch layer.precedence {
                case .effective: "counts"
                case .overridden: "shadowed"
                case .ignored: "ignored here"
                }
            return
                "  \(layer.value.withoutControlCharacters.padded(min(40, width)))  \(layer.origin.withoutControlCharacters) (\(words))"
        }
        return (["\(name) = \(value ?? "not set") on \(member)"] + lines + [changeRequirement] + notes).map {
            $0 + "\n"
        }.joined()
    }
}
