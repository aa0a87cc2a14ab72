// Renders and writes the configuration files that the server reads at a start or reload.

import PatroniConfiguration
import PatroniPlatform
import SystemPackage

/// The desired contents of the server's configuration files.
package struct DesiredConfiguration: Sendable, Hashable {
    /// The source of the client authentication rules.
    enum AuthenticationRules: Sendable, Hashable {
        /// The configured rules apply. Files for which no rules are configured are left unchanged.
        case configured
        /// Local connections need no password, for the duration of a custom bootstrap (HA-061).
        case trust
    }

    /// The parameters from ``ServerParameters/desired(_:)``.
    var parameters: Parameters
    /// The recovery settings, or nil on a primary, which has no recovery section and no signal files.
    var recovery: RecoverySettings?
    var authenticationRules = AuthenticationRules.configured
    /// Whether `hot_standby_feedback` is forced on. Logical slots require it on this node and on its upstream
    /// (CFG-252).
    var enforcesHotStandbyFeedback = false
    /// Whether `wal_keep_size` is unlimited, for an ``ArchiveBacklog`` or until a rewind.
    var keepsAllWAL = false
    /// Whether the signal files and postgresql.auto.conf are left unchanged, because the restored backup has its own
    /// recovery settings (HA-060).
    var keepsExistingRecoverySettings = false
    /// Whether the signal files are left unchanged. PostgreSQL reads them only at a start and removes them during a
    /// promotion, so a write for a running replica must not create them again.
    var keepsSignalFiles = false

    package init(parameters: Parameters, recovery: RecoverySettings? = nil) {
        self.parameters = parameters
        self.recovery = recovery
    }
}

/// The result of writing the configuration files.
struct ConfigurationChange: Sendable, Hashable {
    var changedFiles: Set<ConfigurationFile> = []
    /// Warnings about values that were omitted or corrected, for the agent's log.
    var warnings: [String] = []
    /// The contents of postgresql.conf.
    var text = ""

    /// Whether a running server must be reloaded.
    var needsReload: Bool {
        !changedFiles.isDisjoint(with: [
            .configuration, .hostBasedAuthentication, .identityMap, .hosts, .autoConf, .passfile,
        ])
    }
}

/// Manages the configuration files of one server.
package struct ServerConfiguration: Sendable {
    private(set) var server: LocalServer
    /// The lower-case names of the parameters that the installed PostgreSQL supports. A parameter without a built-in
    /// validation rule is accepted if it is listed here.
    let serverSupportedSettingNames: Set<String>
    /// The values that the `postgres` binary accepts, although the built-in validation rules do not.
    var valuesAcceptedByServer = Parameters()
    private var files: ServerFiles { server.files }
    private var writer: ServerFileWriter { ServerFileWriter(files: files) }

    package init(_ server: LocalServer, serverSupportedSettingNames: Set<String> = []) {
        self.server = server
        self.serverSupportedSettingNames = serverSupportedSettingNames
    }

    /// Reads postgresql.conf, without the included files, which the agent never rewrites.
    func readParameters() async throws(FileError) -> Parameters {
        let path = server.files.mainConfigurationFile
        let text: String
        do throws(FileError) {
            text = try await offPool { () throws(FileError) in
                try FileReading.text(path, limit: ServerFileWriter.maximumFileSize)
            }
        } catch {
            guard error.isNotFound else { throw error }
            text = ""
        }
        var parameters = Parameters()
        for line in text.split(whereSeparator: \.isNewline).compactMap(ConfigurationLine.init) {
            parameters[line.name] = line.value
        }
        return parameters
    }

    /// Renders postgresql.conf, with warnings about values that were omitted or corrected (CFG-255, CFG-265).
    package func text(_ desired: DesiredConfiguration) -> (text: String, warnings: [String]) {
        var parameters = desired.parameters.filter { !ParameterRules.isRecoverySetting($0) }
        if desired.enforcesHotStandbyFeedback { parameters["hot_standby_feedback"] = "on" }
        if desired.keepsAllWAL { parameters["wal_keep_size"] = ArchiveBacklog.unlimitedKeepSize }
        let include = server.settings.customConfigurationFile?.string ?? files.baseConfigurationFile.fileName
        var text = ConfigurationText.header + "include \(ConfigurationText.quoted(include))\n\n"
        var warnings: [String] = []
        let isTrusting = desired.authenticationRules != .configured
        for (name, value) in parameters.sorted where !(isTrusting && name.lowercased() == "hba_file") {
            let checked =
                valuesAcceptedByServer[name] == value
                ? .accepted(value)
                : ParameterRules.check(name, value, version: server.version) {
                    serverSupportedSettingNames.contains($0.lowercased())
                }
            if let warning = checked.warning { warnings.append(warning) }
            if let value = checked.value { text += ConfigurationText.setting(name, value) }
        }
        if isTrusting || parameters["hba_file"] == nil {
            text += ConfigurationText.setting("hba_file", files.hbaFile.string)
        }
        if parameters["ident_file"] == nil { text += ConfigurationText.setting("ident_file", files.identFile.string) }
        if parameters["hosts_file"] == nil, server.version >= 190_000 {
            text += ConfigurationText.setting("hosts_file", files.hostsFile.string)
        }
        if let recovery = desired.recovery {
            let section = RecoveryConfiguration.text(recovery, server)
            text += section.text
            warnings += section.warnings
        } else if !desired.keepsExistingRecoverySettings {
            text += "\n# no recovery target\n"
            for (name, value) in RecoveryConfiguration.clearedTargetSettings.sorted {
                text += ConfigurationText.setting(name, value)
            }
        }
        return (text, warnings)
    }

    /// Updates all files to match `desired` and returns which ones changed. Files that already match are not rewritten.
    func apply(_ desired: DesiredConfiguration) async throws(FileError) -> ConfigurationChange {
        try await changeFileUnlessJobCancelled(files.mainConfigurationFile) {
            () throws(FileError) -> ConfigurationChange in
            try applyBlocking(desired)
        }
    }

    private func applyBlocking(_ desired: DesiredConfiguration) throws(FileError) -> ConfigurationChange {
        var change = ConfigurationChange()
        func record(_ file: ConfigurationFile, _ isWritten: Bool) {
            if isWritten { change.changedFiles.insert(file) }
        }
        try writer.createConfigurationDirectory()
        if FileReading.exists(files.dataDirectory.appending("backup_label")) {
            try createFilesMissingFromCopy(desired.parameters)
        }
        if server.settings.customConfigurationFile == nil { try writer.ensureBaseConfiguration() }
        var effective = self
        if let upstream = desired.recovery?.upstream, upstream["password"] != nil {
            let passfile = try Passfile.write(upstream, for: server)
            record(.passfile, passfile.isChanged)
            effective.server.settings.passfile = passfile.path
            if let warning = passfile.warning { change.warnings.append(warning) }
        }
        let (text, warnings) = effective.text(desired)
        change.warnings += warnings
        change.text = text
        record(.configuration, try writer.writeIfChanged(files.mainConfigurationFile, text))
        if !desired.keepsExistingRecoverySettings {
            let automatic = try? FileReading.text(files.autoConfFile, limit: ServerFileWriter.maximumFileSize)
            if let target = automatic.flatMap(RecoveryTarget.init(configuration:)) {
                change.warnings.append("removing \(target) from \"\(files.autoConfFile)\"")
            }
            record(.autoConf, try writer.removeRecoverySettingsFromAutoConf())
            if !desired.keepsSignalFiles { record(.signalFile, try updateSignalFiles(desired.recovery?.signal)) }
        }
        let access = authenticationFileContents(desired)
        if let text = access.hostBased {
            record(.hostBasedAuthentication, try writer.writeIfChanged(files.hbaFile, text))
        }
        if let text = access.identityMap { record(.identityMap, try writer.writeIfChanged(files.identFile, text)) }
        if let text = access.hosts { record(.hosts, try writer.writeIfChanged(files.hostsFile, text)) }
        return change
    }

    /// Returns the contents of pg_hba.conf, pg_ident.conf and pg_hosts.conf, or nil for a file that is left unchanged
    /// (CFG-101, CFG-103, CFG-534).
    func authenticationFileContents(_ desired: DesiredConfiguration) -> (
        hostBased: String?, identityMap: String?, hosts: String?
    ) {
        if desired.authenticationRules == .trust {
            return (HostBasedAuthentication.trustRules(server.settings), nil, nil)
        }
        func text(_ lines: [String]?, _ parameter: String, _ ownPath: FilePath) -> String? {
            guard let lines, !lines.isEmpty, (desired.parameters[parameter] ?? ownPath.string) == ownPath.string else {
                return nil
            }
            return HostBasedAuthentication.text(lines)
        }
        return (
            text(server.settings.hbaLines(admitting: server.memberAddresses), "hba_file", files.hbaFile),
            text(server.settings.identLines, "ident_file", files.identFile),
            server.version >= 190_000 ? text(server.settings.hostsLines, "hosts_file", files.hostsFile) : nil
        )
    }

    /// Writes only the authentication files, and returns whether PostgreSQL must be reloaded. Use this method when
    /// PostgreSQL rejects the agent's login, because the other settings cannot be compared without a connection.
    func applyAuthenticationFiles(_ parameters: Parameters) async throws(FileError) -> Bool {
        let access = authenticationFileContents(DesiredConfiguration(parameters: parameters))
        return try await changeFileUnlessJobCancelled(files.hbaFile) { () throws(FileError) -> Bool in
            var isWritten = false
            if let text = access.hostBased, try writer.writeIfChanged(files.hbaFile, text) {
                isWritten = true
            }
            if let text = access.identityMap, try writer.writeIfChanged(files.identFile, text) { isWritten = true }
            if let text = access.hosts, try writer.writeIfChanged(files.hostsFile, text) { isWritten = true }
            return isWritten
        }
    }

    private func updateSignalFiles(_ signal: RecoverySettings.Signal?) throws(FileError) -> Bool {
        switch signal {
        case .standby: return try writer.createEmptyFileIfMissing(files.standbySignal)
        case .recovery:
            let isRemoved = try writer.remove(files.standbySignal)
            return try writer.createEmptyFileIfMissing(files.recoverySignal) || isRemoved
        case nil:
            let isRemoved = try writer.remove(files.standbySignal)
            return try writer.remove(files.recoverySignal) || isRemoved
        }
    }

    /// Writes the passfile for a tool and returns the environment variables that give the tool its password.
    package func writePassfileAndReturnEnvironment(for connection: ConnectionString) async -> [String: String] {
        guard let password = connection["password"] else { return [:] }
        let path = server.settings.passfile
        let written = await offPool { try? writer.writeIfChanged(path, Passfile.text(for: connection), mode: 0o600) }
        // If the passfile could not be written, pass the password in the environment. The usual fallback, a passfile in
        // the data directory, is not possible because pg_basebackup requires that directory to be empty.
        return written == nil ? ["PGPASSWORD": password] : ["PGPASSFILE": path.string]
    }

    /// Reads the passfile named in the running configuration, for ``RunningRecoverySettings``.
    func readPassfile(_ path: FilePath) async -> String? {
        await offPool { () -> String? in try? FileReading.text(path) }
    }

    /// Removes the signal files, so that the next start does not enter recovery (HA-060, HA-077).
    func removeSignalFiles() async throws(FileError) {
        _ = try await offPool { () throws(FileError) -> Bool in try updateSignalFiles(nil) }
    }

    func hasStandbySignal() async -> Bool {
        await offPool { FileReading.exists(files.standbySignal) }
    }
}
