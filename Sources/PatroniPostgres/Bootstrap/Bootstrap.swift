// Creates the first data directory of a cluster with initdb or with a custom bootstrap method.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport

/// An error that prevented the bootstrap of a new cluster.
package enum BootstrapError: Error, Sendable, Hashable, CustomStringConvertible {
    case forbiddenOptions(tool: String, [String])
    case malformedCommand(String)
    case placeholderPassword(role: String)
    case program(ProgramError)
    /// The tool started but did not exit successfully.
    case failed(tool: String, ProgramResult)
    case file(FileError)
    case server(PostmasterError)
    case sql(SQLError, doing: String)

    package var description: String {
        switch self {
        case .forbiddenOptions(let tool, let names):
            """
            the following \(tool) options are set by the agent and are not allowed in the configuration: \
            \(names.joined(separator: ", "))
            """
        case .malformedCommand(let command): "could not parse command \"\(command)\""
        case .placeholderPassword(let role):
            "the password of role \"\(role)\" in postgresql.authentication is still \(PostgresUser.placeholder)"
        case .program(let error): error.description
        case .failed(let tool, let result):
            "\(tool) failed with \(result.termination): \(result.errorSummary)"
                + (tool == "initdb" && SystemUser.current == nil ? ". HINT: \(Self.missingUserNameHint)" : "")
        case .file(let error): error.description
        case .server(let error): error.description
        case .sql(let error, let doing): "could not \(doing): \(error)"
        }
    }
    /// Advice for a uid that has no user name. initdb is the only PostgreSQL binary that requires one.
    package static var missingUserNameHint: String {
        """
        initdb requires a user name for UID \(SystemInfo.userID). Add an entry for this UID to "/etc/passwd", as the \
        entrypoint of the container image does, or run as a user that has an entry.
        """
    }
}

/// The bootstrap method, and the settings that it implies for the first start.
struct BootstrapPlan: Sendable, Hashable {
    enum Method: Sendable, Hashable {
        case initdb
        case custom(name: String)
    }

    var method: Method
    /// The recovery settings from the custom method's `recovery_conf`, or nil if none apply.
    var recovery: RecoverySettings?
    var keepsExistingRecoverySettings = false
    /// Whether the first start uses `hot_standby = off`. This applies to a restored backup that promotes itself after
    /// recovery, because a hot standby could refuse to start if some settings are too low.
    var disablesHotStandby = false

    var isCustom: Bool { method != .initdb }
}

/// Creates the data directory. The caller then starts the server, waits for it and runs ``BootstrapUsers``.
struct Bootstrap: Sendable {
    let server: LocalServer
    let settings: BootstrapSettings
    let binaries: PostgresBinaries
    /// Whether the custom bootstrap method has already completed the recovery. If so, the method's recovery settings
    /// must not be applied again.
    var hasMethodCompletedRecovery = false

    /// The bootstrap plan that follows from the `bootstrap` settings. Reading this property has no side effects.
    var plan: BootstrapPlan {
        if !settings.usesCustomMethod { return BootstrapPlan(method: .initdb) }
        let section = settings.customMethodSections[settings.method]?.object ?? JSONObject()
        var plan = BootstrapPlan(method: .custom(name: settings.method))
        if hasMethodCompletedRecovery { return plan }
        plan.keepsExistingRecoverySettings = section["keep_existing_recovery_conf"].flatMap(Tags.parseBoolean) ?? false
        if let recovery = section["recovery_conf"]?.object {
            plan.recovery = RecoveryConfiguration.settings(fromBootstrapMethod: recovery)
            plan.keepsExistingRecoverySettings = false
        }
        plan.disablesHotStandby =
            plan.keepsExistingRecoverySettings || plan.recovery?.parameters["recovery_target_action"] == "promote"
        return plan
    }

    /// Runs the bootstrap method. The data directory must be empty. After a failure, the caller must move the data
    /// directory aside (HA-055). Cancelling the task terminates initdb or the custom command.
    ///
    /// - Returns: Whether the method has already completed the recovery. Assign this value to ``hasMethodCompletedRecovery`` for the
    ///   first start.
    @discardableResult
    func run(by deadline: Moment = .distantFuture) async throws(BootstrapError) -> Bool {
        for user in [server.settings.superuser, server.settings.replication, server.settings.rewind] {
            if let user, user.password == PostgresUser.placeholder { throw .placeholderPassword(role: user.username) }
        }
        let data = server.files.dataDirectory
        await offPool { () -> Void in try? CloneMarker.begin(data) }
        let outcome = await Result.of { () async throws(BootstrapError) -> Bool in
            guard case .custom(let name) = plan.method else {
                try await runInitdb(by: deadline)
                return false
            }
            return try await runCustom(name, by: deadline)
        }
        await offPool { () -> Void in try? CloneMarker.remove(data) }
        let isRecovered = try outcome.get()
        // The pg_hba.conf rules are added before the backup copies are saved, so that replicas get the same rules
        // (HA-049).
        let configuration = ServerConfiguration(server)
        let parameters = ServerParameters.desired(server)
        do throws(FileError) {
            if !plan.isCustom { try await configuration.restoreFromBackups(parameters) }
            // The rules that the agent has chosen for this host must not hide configured ones that need no password.
            let isChosen = !plan.isCustom && !settings.initdbOptions.contains { $0.name.hasPrefix("auth") }
            let first = isChosen ? settings.hbaLines.flatMap(HostBasedAuthentication.localTrustRules) : []
            try await configuration.appendHBARules(settings.hbaLines, first: first, parameters)
            try await configuration.saveBackupCopies(parameters)
        } catch { throw .file(error) }
        return isRecovered
    }

    private func runInitdb(by deadline: Moment) async throws(BootstrapError) {
        let options = ToolOptions(settings.initdbOptions, forbidden: ToolOptions.forbiddenForInitdb)
        guard options.rejectedNames.isEmpty else { throw .forbiddenOptions(tool: "initdb", options.rejectedNames) }
        var arguments = options.arguments + ["--pgdata=\(server.files.dataDirectory)"]
        let superuser = server.settings.superuser
        if !superuser.username.isEmpty { arguments.append("--username=\(superuser.username)") }
        // Create initdb's password file next to the passfile. No other directory is guaranteed to be writable by the
        // agent.
        let passwordFile = superuser.password == nil ? nil : server.settings.passfile.appendingSuffix(".initdb")
        if let passwordFile, let password = superuser.password {
            let files = server.files
            do throws(FileError) {
                _ = try await offPool { () throws(FileError) -> Bool in
                    try ServerFileWriter(files: files).writeIfChanged(passwordFile, password, mode: 0o600)
                }
            } catch { throw .file(error) }
            // An option of the configuration comes later, and so takes precedence.
            arguments = authenticationArguments + arguments + ["--pwfile=\(passwordFile)"]
        }
        let outcome = await Result.of { () async throws(BootstrapError) in
            try await run(tool: "initdb", binaries.path(.initdb), arguments, by: deadline)
        }
        if let passwordFile {
            await offPool { () -> Void in try? DurableFile.remove(passwordFile) }
        }
        try outcome.get()
    }

    /// The options that replace initdb's `trust` rules.
    private var authenticationArguments: [String] {
        let member = server.settings
        let encryption = member.parameters["password_encryption"]?.string ?? (server.version < 140_000 ? "md5" : "")
        let password = ["md5", "on"].contains(encryption) ? "md5" : "scram-sha-256"
        let admitsAgentAsPeer =
            [SystemUser.current?.name, ""].contains(member.superuser.username) && !member.usesUnixSocketForReplication
        return ["--auth-local=\(admitsAgentAsPeer ? "peer" : password)", "--auth-host=\(password)"]
    }

    private func runCustom(_ name: String, by deadline: Moment) async throws(BootstrapError) -> Bool {
        let section = settings.customMethodSections[name]?.object ?? JSONObject()
        let command = section["command"]?.string ?? ""
        guard let words = ParsedCommand(command) else { throw .malformedCommand(command) }
        var arguments = words.arguments
        if section["no_params"].flatMap(Tags.parseBoolean) != true {
            arguments += ["--scope=\(server.scope)", "--datadir=\(server.files.dataDirectory)"]
        }
        let reserved = ["command", "no_params", "keep_existing_recovery_conf", "recovery_conf", "scope", "datadir"]
        for (key, value) in section.pairs where !reserved.contains(key) {
            arguments.append("--\(key)=\(Parameters.text(value) ?? "None")")
        }
        try await run(tool: name, words.executable, arguments, output: .inherited, by: deadline)
        let leftover = await ScriptStartedServer.find(in: server.files.dataDirectory, binaries: binaries)
        do throws(PostmasterError) {
            try await leftover?.waitForEndOfRecovery()
            try await leftover?.shutDown()
        } catch { throw .server(error) }
        do throws(FileError) {
            // The data directory was restored from a backup. Restore missing configuration files from their backup
            // copies, and remove anything that would trigger an immediate promotion (HA-060).
            let configuration = ServerConfiguration(server)
            try await configuration.prepareRestoredDataDirectory(ServerParameters.desired(server))
            if leftover != nil || !plan.keepsExistingRecoverySettings && plan.recovery == nil {
                try await configuration.removeSignalFiles()
            }
            try await DataDirectorySync.run(for: server)
        } catch { throw .file(error) }
        return leftover != nil
    }

    private func run(
        tool: String, _ executable: String, _ arguments: [String], output: ProgramOutput = .captured,
        by deadline: Moment
    ) async throws(BootstrapError) {
        let result: ProgramResult
        do throws(ProgramError) {
            result = try await binaries.run(executable, arguments, output: output, by: deadline)
        } catch { throw .program(error) }
        guard result.isSuccess else { throw .failed(tool: tool, result) }
    }

}
