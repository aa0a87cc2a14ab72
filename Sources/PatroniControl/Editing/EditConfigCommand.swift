// The `edit-config` command, which changes the dynamic configuration in the DCS (CTL-069).

import ArgumentParser
import Glibc
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage

struct EditConfigCommand: ControlCommand {
    static let configuration = CommandConfiguration(
        commandName: "edit-config", abstract: "Edit the dynamic configuration")

    @ParentCommand var patronictl: Patronictl
    @Argument(help: .optionalClusterName) var clusterName: String?
    @OptionGroup var group: GroupOption
    @Flag(name: [.customLong("quiet"), .customShort("q")], help: "Do not show the diff")
    var quiet = false
    @Option(
        name: [.customShort("s"), .customLong("set")], parsing: .unconditionalSingleValue,
        help: "Change a setting, as NAME=VALUE. Can be specified multiple times")
    var pairs: [String] = []
    @Option(
        name: [.customShort("p"), .customLong("pg")], parsing: .unconditionalSingleValue,
        help: "Set a PostgreSQL parameter, as NAME=VALUE. Short for -s postgresql.parameters.NAME=VALUE")
    var postgresPairs: [String] = []
    @Option(
        name: .customLong("apply"), parsing: .unconditional,
        help: "Merge this YAML file into the dynamic configuration. Use - for standard input")
    var apply: String?
    @Option(
        name: .customLong("replace"), parsing: .unconditional,
        help: "Replace the dynamic configuration with this YAML file. Use - for standard input")
    var replace: String?
    @OptionGroup var force: ForceOption
    @Option(
        name: .customLong("confirm"),
        help:
            """
            Roll back the change automatically unless it is confirmed within this time, such as 5m. Use this for \
            changes that might lock you out
            """
    )
    var confirm: ConfirmationTimeout?
    @Flag(name: .customLong("confirmed"), help: "Confirm a change that was made with --confirm")
    var confirmed = false
    @Flag(name: .customLong("undo"), help: "Immediately roll back a change that was made with --confirm")
    var undo = false

    mutating func validate() throws {
        let settles = confirmed || undo
        if confirmed && undo || settles && (confirm != nil || !usesEditor) {
            throw ValidationError(
                """
                --confirmed and --undo cannot be combined with each other or with --set, --pg, --apply, --replace \
                or --confirm
                """
            )
        }
    }

    func execute(_ session: ControlSession) async throws(ControlError) {
        let scope = try session.resolveScope(clusterName)
        let view = try await session.readCluster(scope: scope, group: session.resolveCitusGroup(group))
        guard let stored = view.cluster.configuration else {
            throw .failed("The config key does not exist in the cluster \(scope)")
        }
        if confirmed || undo {
            return try await session.resolveUnconfirmedChange(
                of: ScopeAndGroup(scope: scope, group: session.resolveCitusGroup(group)), keeping: confirmed)
        }
        var trial: AutoRollbackConfigChange?
        if let confirm { trial = try await AutoRollbackConfigChange(confirm, view, session) }
        let before = YAML.text(.object(stored.values))
        let edited = try await editUntilValid(stored.values, originalText: before, scope: scope, session)
        if edited.values == stored.values {
            if !quiet { session.terminal.printLine("Not changed") }
            session.warnAboutUnconfirmedChange(in: stored.values)
            return
        }
        if !quiet { try await showDiff(UnifiedDiff(before, edited.text).diffLines(), session) }
        // Print the warnings just before the confirmation prompt, so that the operator notices a misspelled setting.
        // The members would silently ignore it.
        for warning in await session.warnings(changing: stored.values, to: edited.values, on: view.cluster.members) {
            session.terminal.printError(warning)
        }
        if apply == "-" || replace == "-", !force.isForced {
            session.terminal.printLine("Use --force option to apply changes")
            return
        }
        if !force.isForced, try await !session.terminal.confirm("Apply these changes?") { return }
        let written = try await write(edited.values, over: stored, trial, scope, session)
        session.terminal.printLine("Configuration changed")
        if let trial {
            session.terminal.printLine(trial.rollbackNotice(forWritten: written, clusterName: clusterName))
        } else {
            session.warnAboutUnconfirmedChange(in: written)
        }
    }

    /// Applies the edits and returns the dynamic configuration once it is valid. If an editor is used and validation
    /// fails, the operator can reopen the editor with the same text.
    private func editUntilValid(
        _ values: JSONObject, originalText before: String, scope: String, _ session: ControlSession
    ) async throws(ControlError) -> (values: JSONObject, text: String) {
        var edited = try await applyChanges(to: values, originalText: before, scope: scope, session)
        while true {
            var problems = DynamicSettings.newErrors(in: edited.values, replacing: values)
            problems += DynamicSettings.recordProblem(in: edited.values, replacing: values).map { [$0] } ?? []
            if problems.isEmpty { break }
            let text = problems.joined(separator: "\n")
            if !usesEditor || force.isForced { throw .failed(text) }
            session.terminal.printError(text)
            if (try? await session.terminal.confirm("Edit again?")) != true {
                throw Self.saveDraftAndMakeAbortError(edited.text, scope: scope)
            }
            edited = try await self.editUntilParsed(edited.text, scope: scope, session)
        }
        return edited
    }

    private var usesEditor: Bool { replace == nil && apply == nil && pairs.isEmpty && postgresPairs.isEmpty }

    /// Writes the dynamic configuration to the DCS. If another client changed it concurrently, edits from `--set`,
    /// `--pg` or `--apply FILE` are reapplied to the new version. For any other edit this method throws, so that the
    /// other client's change is not silently overwritten.
    private func write(
        _ values: JSONObject, over stored: StoredConfiguration, _ trial: AutoRollbackConfigChange?, _ scope: String,
        _ session: ControlSession
    ) async throws(ControlError) -> JSONObject {
        let isPatch = replace == nil && apply != "-" && !(pairs.isEmpty && postgresPairs.isEmpty && apply == nil)
        var (values, stored) = (values, stored)
        for _ in 0..<5 {
            let written =
                try trial?.addingRollbackRecord(to: values, previous: stored.values, now: session.now) ?? values
            let outcome = await (try session.dcsClient(scope: scope, group: session.resolveCitusGroup(group)))
                .writeConfiguration(
                    written, ifVersion: stored.version, by: session.deadline())
            guard outcome == .conflict else {
                try session.requireSuccessfulDCSWrite(outcome)
                return written
            }
            guard isPatch,
                let fresh = try await session.readCluster(scope: scope, group: session.resolveCitusGroup(group)).cluster
                    .configuration
            else { break }
            stored = fresh
            values = try await applyChanges(to: fresh.values, originalText: "", scope: scope, session).values
            if values == fresh.values { return values }
        }
        throw .failed("Config modification aborted due to concurrent changes")
    }

    private func applyChanges(
        to values: JSONObject, originalText before: String, scope: String, _ session: ControlSession
    ) async throws(ControlError) -> (values: JSONObject, text: String) {
        let all = pairs + postgresPairs.map { "postgresql.parameters." + $0.drop { $0 == " " } }
        if usesEditor { return try await editUntilParsed(before, scope: scope, session) }
        var values = values
        if let replace {
            let new = try ConfigurationEdit.merge(Self.readFileOrStandardInput(replace), source: replace, into: [:])
            values = DynamicSettings.preservingRecords(in: new, replacing: values)
        }
        if let apply {
            values = try ConfigurationEdit.merge(Self.readFileOrStandardInput(apply), source: apply, into: values)
        }
        values = try ConfigurationEdit.apply(all, to: values)
        return (values, YAML.text(.object(values)))
    }

    static func readFileOrStandardInput(_ path: String) throws(ControlError) -> [UInt8] {
        do throws(ConfigurationError) {
            return try path == "-"
                ? ConfigurationFiles.standardInput() : ConfigurationFiles.contents(of: FilePath(path))
        } catch {
            throw .failed("\(error)")
        }
    }

    /// Returns the configuration as edited by the operator. After a syntax error, the editor can be reopened with the
    /// same text.
    private func editUntilParsed(
        _ before: String, scope: String, _ session: ControlSession
    ) async throws(ControlError) -> (JSONObject, String) {
        var text = before
        while true {
            text = try await runEditor(on: text, scope: scope)
            do throws(ControlError) {
                if let values = try ConfigurationEdit.parseYAML(Array(text.utf8), source: "the edited text").object {
                    return (values, text)
                }
                session.terminal.printError("Error: invalid configuration: expected a YAML mapping")
            } catch { session.terminal.printError(error.message ?? "Error: could not parse the edited configuration") }
            if (try? await session.terminal.confirm("Edit again?")) != true {
                throw Self.saveDraftAndMakeAbortError(text, scope: scope)
            }
        }
    }

    /// Saves the edited text to a temporary file. Returns the error that aborts the command, whose message includes the
    /// file's path.
    private static func saveDraftAndMakeAbortError(_ text: String, scope: String) -> ControlError {
        let file = try? ScratchFile(
            name: draftFilePrefix(scope: scope), suffix: ".yaml", contents: text,
            ProcessEnvironment.readForChildProcesses())
        let hint = file.map {
            """

            HINT: Your edits are saved in "\($0.path)". Correct that file, then run "patronictl edit-config \
            --replace \($0.path)".
            """
        }
        return .failed("the configuration was not changed" + (hint ?? ""))
    }

    private static func draftFilePrefix(scope: String) -> String {
        scope.split(separator: "/", omittingEmptySubsequences: false).joined(separator: "_") + "-config-"
    }

    /// Opens the text in the operator's editor.
    private func runEditor(on before: String, scope: String) async throws(ControlError) -> String {
        let environment = ProcessEnvironment.readForChildProcesses()
        let named = environment["EDITOR"].flatMap { $0.isEmpty ? nil : $0 }
        let found =
            named ?? ["editor", "vi"].lazy.compactMap { InteractiveProgram.find($0, environment)?.string }.first
        guard let editor = found else {
            throw .failed("EDITOR environment variable is not set. editor or vi are not available")
        }
        // `EDITOR` can be a path with spaces or a command with options (`code --wait`).
        let words =
            InteractiveProgram.find(editor, environment) == nil
            ? editor.split(separator: " ").map(String.init) : [editor]
        guard let program = words.first.flatMap({ InteractiveProgram.find($0, environment) }) else {
            throw .failed(
                """
                could not find editor "\(editor)"
                HINT: Set the EDITOR environment variable to the name or path of an editor.
                """
            )
        }
        let file = try ScratchFile(
            name: Self.draftFilePrefix(scope: scope), suffix: ".yaml", contents: before, environment)
        defer { file.remove() }
        let code = try await InteractiveProgram.run(program, words.dropFirst() + [file.path.string], environment)
        if code != 0 { throw .failed("Editor exited with return code \(code)") }
        return String(decoding: try Self.readFileOrStandardInput(file.path.string), as: UTF8.self)
    }

    /// Prints the diff. On a terminal, the diff is coloured and shown in a pager. Otherwise it is printed as plain
    /// text.
    private func showDiff(_ lines: [String], _ session: ControlSession) async throws(ControlError) {
        guard session.terminal.isOutputTerminal else {
            session.terminal.write(lines.map { $0 + "\n" }.joined())
            return
        }
        let environment = ProcessEnvironment.readForChildProcesses()
        let names = [environment["PAGER"], "less", "more"].compactMap { $0 }
        guard let pager = names.lazy.compactMap({ InteractiveProgram.find($0, environment) }).first else {
            throw .failed(
                "No pager could be found. Either set PAGER environment variable with your pager or install either"
                    + " \"less\" or \"more\" in the host.")
        }
        let text = lines.map { Self.coloured($0) + "\n" }.joined()
        _ = try await InteractiveProgram.run(pager, pager.fileName == "less" ? ["-FRSX"] : [], environment, input: text)
    }

    private static func coloured(_ line: String) -> String {
        switch line.first {
        case "-": "\u{1B}[31m\(line)\u{1B}[0m"
        case "+": "\u{1B}[32m\(line)\u{1B}[0m"
        case "@": "\u{1B}[36m\(line)\u{1B}[0m"
        default: line
        }
    }
}
