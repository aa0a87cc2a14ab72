// The `edit-config` command, which changes the dynamic configuration in the DCS (CTL-069).

import ArgumentParser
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
        help: "Change a setting, as NAME=VALUE. Repeat the option to change several settings")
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
        let place = ScopeAndGroup(scope: try session.resolveScope(clusterName), group: session.resolveCitusGroup(group))
        let view = try await session.readCluster(scope: place.scope, group: place.group)
        guard let stored = view.cluster.configuration else {
            throw .failed("The config key does not exist in the cluster \(place.scope)")
        }
        if confirmed || undo { return try await session.resolveUnconfirmedChange(of: place, keeping: confirmed) }
        var rollback: AutoRollbackConfigChange?
        if let confirm { rollback = try await AutoRollbackConfigChange(confirm, view, session) }

        let current = Draft(stored.values)
        let proposal = try await editUntilValid(current, scope: place.scope, session)
        if proposal.values == current.values {
            if !quiet { session.terminal.printLine("Not changed") }
            return session.warnAboutUnconfirmedChange(in: current.values)
        }
        try ChartChangeCheck.requireReplicationAccess(
            proposal.values, replacing: current.values, on: view.cluster.members)
        guard try await review(proposal, replacing: current, in: view, session) else { return }
        let written = try await write(proposal.values, over: stored, rollback, place.scope, session)
        session.terminal.printLine("Configuration changed")
        if let rollback {
            session.terminal.printLine(rollback.rollbackNotice(forWritten: written, clusterName: clusterName))
        } else {
            session.warnAboutUnconfirmedChange(in: written)
        }
    }

    /// Shows the effects of a proposal, and returns whether it is to be written.
    private func review(_ proposal: Draft, replacing current: Draft, in view: ClusterView, _ session: ControlSession)
        async throws(ControlError) -> Bool
    {
        let terminal = session.terminal
        if !quiet { try await terminal.show(diff: UnifiedDiff(current.text, proposal.text).diffLines()) }
        for warning in await session.warnings(changing: current.values, to: proposal.values, on: view.cluster.members) {
            terminal.printError(warning)
        }
        if view.settings.isStandbyCluster, !ClusterSettings(dynamic: proposal.values).isStandbyCluster,
            let risk = await SourceCheck(of: view, session).risk
        {
            terminal.printError("WARNING: This change promotes the standby cluster. \(risk)")
        }
        if force.isForced { return true }
        // Standard input cannot supply both a file and the answer.
        guard apply == "-" || replace == "-" else { return try await terminal.confirm("Apply these changes?") }
        terminal.printLine("Use --force option to apply changes")
        return false
    }

    /// Applies the edits and returns the dynamic configuration once it is valid. If an editor is used and validation
    /// fails, the operator can reopen the editor with the same text.
    private func editUntilValid(_ current: Draft, scope: String, _ session: ControlSession) async throws(ControlError)
        -> Draft
    {
        let values = current.values
        var edited =
            usesEditor
            ? try await editUntilParsed(current.text, scope: scope, session) : Draft(try applyingOptions(to: values))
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
            values = try applyingOptions(to: fresh.values)
            if values == fresh.values { return values }
        }
        throw .failed("Config modification aborted due to concurrent changes")
    }

    /// Applies the options in the order of increasing precedence (CTL-106).
    private func applyingOptions(to stored: JSONObject) throws(ControlError) -> JSONObject {
        func merging(_ file: String, into base: JSONObject) throws(ControlError) -> JSONObject {
            try ConfigurationEdit.merge(Self.readFileOrStandardInput(file), source: file, into: base)
        }
        var values = stored
        if let replace {
            values = DynamicSettings.preservingRecords(in: try merging(replace, into: [:]), replacing: stored)
        }
        if let apply { values = try merging(apply, into: values) }
        let parameters = postgresPairs.map { "postgresql.parameters.\($0.drop { $0 == " " })" }
        return try ConfigurationEdit.apply(pairs + parameters, to: values)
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
    ) async throws(ControlError) -> Draft {
        var text = before
        while true {
            text = try await Editor.edit(text, fileNamePrefix: Self.draftFilePrefix(scope: scope))
            do throws(ControlError) {
                if let values = try ConfigurationEdit.parseYAML(Array(text.utf8), source: "the edited text").object {
                    return Draft(values, text: text)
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
}

/// A version of the dynamic configuration, with the YAML text that the operator sees.
private struct Draft {
    let values: JSONObject
    let text: String

    init(_ values: JSONObject, text: String? = nil) {
        self.values = values
        self.text = text ?? YAML.text(.object(values))
    }
}
