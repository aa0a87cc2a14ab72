// The `backup` sections of the dynamic and the local configuration.

import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// The `backup` section of the dynamic configuration, which all members share.
package struct BackupSettings: Sendable, Hashable {
    /// Nil if the operator maintains the pgBackRest configuration and `archive_command`.
    package var repository: BackupRepository?
    package var stanza: String
    /// The time between scheduled backups in hours. Zero disables the schedule.
    package var intervalHours = 24
    /// The hour of the day, in UTC, to which the schedule is aligned.
    package var hour = 1
    package var fullEveryDays = 7
    /// The recovery window. Retention is by time, so that extra backups, such as those after restores, do not shorten it.
    package var keepDays = 14
    /// The age at which the latest backup is reported as overdue.
    package var maximumAgeHours = 30
    /// The time between scheduled restore tests in days. Zero disables them.
    package var verifyEveryDays = 0

    package init(repository: BackupRepository?, stanza: String) {
        (self.repository, self.stanza) = (repository, stanza)
    }

    /// Returns nil if the dynamic configuration specifies neither a repository nor a stanza.
    package init?(dynamic: JSONObject, cluster: ClusterID) throws(ConfigurationError) {
        let reader = SettingsReader(dynamic, declarationsByPath: Schema.dynamicSettingsByPath)
        let (location, stanza) = (reader.nonEmptyText("backup.repository"), reader.nonEmptyText("backup.stanza"))
        if location == nil, stanza == nil { return nil }
        let problems = Schema.problems(in: dynamic, settings: Schema.dynamicBackupSettings)
        if !problems.isEmpty { throw ConfigurationError(problems) }
        self.init(
            repository: try location.map(BackupRepository.init), stanza: stanza ?? Self.defaultStanza(for: cluster))
        try Self.validate(stanza: self.stanza)
        intervalHours = reader.integer("backup.interval_hours") ?? intervalHours
        hour = reader.integer("backup.hour") ?? hour
        fullEveryDays = reader.integer("backup.full_every_days") ?? fullEveryDays
        keepDays = reader.integer("backup.keep_days") ?? keepDays
        verifyEveryDays = reader.integer("backup.verify_every_days") ?? verifyEveryDays
        maximumAgeHours = reader.integer("backup.max_age_hours") ?? (intervalHours == 0 ? 24 : intervalHours) + 6
    }

    /// Returns the cluster name. Each Citus group is a separate database, so it gets its own stanza.
    package static func defaultStanza(for cluster: ClusterID) -> String {
        let name = String(cluster.scope.map { $0.isPlainNameCharacter ? $0 : "_" })
        return (name.isPlainName ? name : "_" + name) + (cluster.citusGroup.map { "-\($0)" } ?? "")
    }

    package static func validate(stanza: String) throws(ConfigurationError) {
        if stanza.isPlainName, stanza != "global" { return }
        throw ConfigurationError(
            """
            invalid stanza name \(stanza.quotedForMessage): expected letters, digits, ".", "_" and "-", other than \
            "global"
            """
        )
    }

    /// Returns the errors in the `backup` section of a dynamic configuration.
    static func problems(in dynamic: JSONObject) -> [String] {
        do throws(ConfigurationError) {
            _ = try BackupSettings(dynamic: dynamic, cluster: ClusterID(namespace: "", scope: "_", citusGroup: nil))
            return []
        } catch { return error.problems }
    }
}

/// The secrets for the repository. They are never stored in the DCS.
package struct BackupCredentials: Sendable, Hashable {
    package var s3Key: String?
    package var s3Secret: String?
    /// The CA certificate used to verify the S3 endpoint, or nil for the system's trusted certificates.
    package var s3CAFile: FilePath?
    /// The passphrase of an encrypted repository.
    package var passphrase: String?

    package init() {}

    /// Reads the `backup` section of a local configuration.
    package init(local: JSONObject) {
        let reader = SettingsReader(local)
        s3Key = reader.nonEmptyText("backup.s3_key")
        s3Secret = reader.nonEmptyText("backup.s3_secret")
        s3CAFile = reader.path("backup.s3_cacert")
        passphrase = reader.nonEmptyText("backup.passphrase")
    }

    /// Reads the `PATRONI_BACKUP_*` variables, for commands that run without a local configuration.
    package init(environment: [String: String]) {
        var local = JSONObject()
        for setting in Schema.localBackupSettings {
            let value = setting.environmentVariables.first.flatMap { environment["PATRONI_" + $0] }
            local.set(value.map(JSON.string), at: setting.pathComponents[...])
        }
        self.init(local: local)
    }

    /// The `backup` section of a local configuration that has these credentials.
    package var section: JSONObject {
        let values = [
            ("s3_key", s3Key), ("s3_secret", s3Secret), ("s3_cacert", s3CAFile?.string), ("passphrase", passphrase),
        ]
        return JSONObject(values.compactMap { name, value in value.map { (name, JSON.string($0)) } })
    }
}

/// One member's backup configuration.
package struct MemberBackupSettings: Sendable, Hashable {
    /// Nil if backups are not set up, or if the dynamic configuration's `backup` section is invalid.
    package var shared: BackupSettings?
    /// See ``BackupSettings/ownerKey``.
    package var ownerID: String?
    package var credentials = BackupCredentials()
    /// Whether the agent creates the stanza and expires backups although the operator configures the repository.
    package var managesStanza = false
    /// Whether `postgresql.parameters` has an `archive_command`, which replaces ``archiveCommand``.
    package private(set) var isArchiveCommandConfigured = false
    /// The directory for pgBackRest's configuration and lock files. It is outside the data directory, so that the
    /// credentials are not copied into backups.
    package var workDirectory: FilePath

    package init(dataDirectory: FilePath) { workDirectory = dataDirectory.appendingSuffix(".pgbackrest") }

    init(local: JSONObject, dynamic: JSONObject, cluster: ClusterID, dataDirectory: FilePath) {
        self.init(dataDirectory: dataDirectory)
        shared = try? BackupSettings(dynamic: dynamic, cluster: cluster)
        ownerID = dynamic[BackupSettings.ownerKey]?.string
        credentials = BackupCredentials(local: local)
        managesStanza = SettingsReader(local).flag("backup.manage_stanza")
        if let path = SettingsReader(local).path("backup.work_dir") {
            workDirectory = dataDirectory.parent.pushing(path).lexicallyNormalized()
        }
    }

    /// The pgBackRest configuration file that the agent writes.
    package var configurationFile: FilePath { workDirectory.appending("pgbackrest.conf") }

    /// Whether the agents maintain the stanza, which then has an owner.
    package var isManaged: Bool { shared.map { $0.repository != nil || managesStanza } ?? false }

    /// The script through which everything is written to a managed stanza. Its name contains the stanza, so that it is
    /// missing after a change of that setting.
    package static func ownerCheckFile(for stanza: String, in workDirectory: FilePath) -> FilePath {
        workDirectory.appending("\(ownerCheckPrefix)\(stanza).sh")
    }

    package static let ownerCheckPrefix = "if-owner-of-"
    /// The script's exit status if the stanza belongs to another cluster. pgBackRest does not use it.
    package static let otherOwnerStatus: Int32 = 3

    /// The `archive_command` for the repository without the owner check, or nil if the agent does not manage archiving.
    package var archiveCommand: String? {
        guard let shared, shared.repository != nil else { return nil }
        return Self.walCommand(["pgbackrest", "--config=\(configurationFile)", "--stanza=\(shared.stanza)"])
            + " archive-push \"%p\""
    }

    /// The `restore_command` with which pg_rewind fetches WAL from the repository, or nil if backups are not set up.
    package var restoreCommandForRewind: String? {
        guard let shared else { return nil }
        let configuration = shared.repository == nil ? [] : ["--config=\(configurationFile)"]
        return Self.walCommand(["pgbackrest"] + configuration + ["--stanza=\(shared.stanza)"])
            + " --no-archive-async archive-get %f \"%p\""
    }

    /// Returns the command that PostgreSQL runs for an `archive_command`. Other programs than pgBackRest are not checked.
    package func addingOwnerCheck(to command: String) -> String {
        guard let shared, isManaged, command.hasPrefix("pgbackrest ") else { return command }
        return Self.walCommand(["sh", Self.ownerCheckFile(for: shared.stanza, in: workDirectory).string]) + " "
            + command
    }

    /// Quotes `words` for `archive_command` or `restore_command`, which PostgreSQL expands and passes to a shell.
    package static func walCommand(_ words: [String]) -> String {
        words.map { word in
            let isPlain = word.allSatisfy { $0.isPlainNameCharacter || $0 == "/" || $0 == "=" }
            return isPlain ? word : "'" + word.escaping(["'": "'\\''", "%": "%%"]) + "'"
        }.joined(separator: " ")
    }

    /// Adds the PostgreSQL parameters for archiving. A parameter that the operator has set is never replaced.
    ///
    /// `restore_command` is not set. PostgreSQL runs it several times during a promotion, so an unreachable repository
    /// would delay every failover.
    mutating func addArchiveParameters(to parameters: inout JSONObject) {
        func isCommand(_ name: String) -> Bool { name.lowercased() == "archive_command" }
        if let archiveCommand {
            isArchiveCommandConfigured = parameters.keys.contains(where: isCommand)
            Self.addArchiveParameters(for: archiveCommand, to: &parameters)
        }
        for name in parameters.keys.filter(isCommand) {
            if let command = parameters[name]?.string { parameters[name] = .string(addingOwnerCheck(to: command)) }
        }
    }

    package static func addArchiveParameters(for archiveCommand: String, to parameters: inout JSONObject) {
        let configured = Set(parameters.keys.map { $0.lowercased() })
        guard configured.isDisjoint(with: ["archive_command", "archive_library"]) else { return }
        for (name, value) in [("archive_mode", "on"), ("archive_command", archiveCommand), ("archive_timeout", "60s")]
        where !configured.contains(name) {
            parameters[name] = .string(value)
        }
    }
}
