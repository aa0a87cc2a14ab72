// The repository from which `init --restore-from` restores, and the planned recovery.

import PatroniBackup
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

struct RestoreSource: Sendable, Equatable {
    let repository: BackupRepository
    let credentials: BackupCredentials
    /// Until a stanza is selected, any valid name is enough to list the repository.
    private(set) var stanza = "none"
    private(set) var recoveryPlan: RecoveryPlan?

    init(repository: BackupRepository, credentials: BackupCredentials) {
        (self.repository, self.credentials) = (repository, credentials)
    }

    init?(_ json: JSON?) {
        guard let object = json?.object, let text = object["repository"]?.string,
            let repository = try? BackupRepository(text), let stanza = object["stanza"]?.string
        else { return nil }
        self.init(repository: repository, credentials: BackupCredentials(local: object))
        (self.stanza, recoveryPlan) = (stanza, try? object["recovery"]?.decoded(RecoveryPlan.self))
    }

    var json: JSON {
        [
            "repository": .string(repository.description), "stanza": .string(stanza),
            "backup": .object(credentials.section),
            "recovery": recoveryPlan.flatMap { try? JSON(encoding: $0) } ?? .null,
        ]
    }

    /// Selects the stanza `name`, or the only stanza. Returns the major version of the backups for `target`.
    mutating func selectStanza(
        _ name: String?, for target: RestoreTarget, backup: String?, in plan: SetupPlan, on host: Host
    )
        async throws(NodeError) -> Int
    {
        guard SystemInfo.findExecutable("pgbackrest") != nil else {
            throw NodeError("could not find executable \"pgbackrest\"\nHINT: Install the package pgbackrest.")
        }
        let names = try await withRecovery(plan, on: host) { _, tool throws(BackupError) in
            try await tool.run("repo-ls", ["backup"]).splitAtLineFeeds().map(String.init)
        }
        if names.isEmpty { throw NodeError("repository \"\(repository)\" contains no backups") }
        guard let selected = name ?? (names.count == 1 ? names.first : nil), names.contains(selected) else {
            throw NodeError(
                """
                repository "\(repository)" contains \(name.map { "no stanza \"\($0)\"" } ?? "several stanzas")
                HINT: Specify \(names.joinedAsList("or")) with --restore-stanza.
                """)
        }
        try NodeError.catching { try BackupSettings.validate(stanza: selected) }
        stanza = selected
        return try await withRecovery(plan, on: host) { _, tool throws(BackupError) in
            try Recovery.database(for: target, backup: backup, in: try await tool.info(), stanza: selected).majorVersion
        }
    }

    /// Returns a description of the recovery.
    mutating func planRecovery(
        to target: RestoreTarget, timeline: Timeline?, backup: String?, in plan: SetupPlan, on host: Host
    )
        async throws(NodeError) -> [String]
    {
        let planned = try await withRecovery(plan, on: host) { recovery, _ throws(BackupError) in
            try await recovery.plan(to: target, timeline: timeline, backup: backup, primary: nil)
        }
        recoveryPlan = planned
        return planned.summary + ["disable the restored subscriptions, and replace the agent's passwords"]
    }

    /// Runs `body` with a pgBackRest configuration for this repository, which exists only during the call.
    func withRecovery<Value>(
        _ plan: SetupPlan, on host: Host,
        _ body: (Recovery, PgBackRest) async throws(BackupError) -> Value
    ) async throws(NodeError) -> Value {
        let data = FilePath(plan.postgresSetting("data_dir"))
        let (user, work) = (host.layout.postgresUser, host.layout.root.appending("run/patroni-restore"))
        try OwnedFile.remove(work)
        try OwnedFile.createDirectory(work, for: .group(of: user))
        defer { try? OwnedFile.remove(work) }
        let configuration = try NodeError.catching {
            try PgBackRestConfiguration(
                repository: repository, stanza: stanza, credentials: credentials, dataDirectory: data,
                workDirectory: work)
        }
        try OwnedFile.write(configuration.file, configuration.text, for: .group(of: user))
        var tool = PgBackRest(configuration)
        if recoveryPlan == nil { tool.environment = PgBackRest.failFastEnvironment }
        var binaries = PostgresBinaries(binDirectory: FilePath(plan.postgresSetting("bin_dir")))
        // These processes do not hold the lock for subprocesses, because a resumed `init` terminates them.
        tool.launcher = ToolRunner().running(as: user).commandPrefix
        binaries.commandPrefix = tool.launcher
        var directory = data.appendingSuffix(".unfinished")
        // The data directory's parent might not exist until the plan has been confirmed.
        if !FileReading.exists(data.parent) {
            directory = Distribution().postgresHome.appending(directory.fileName)
        }
        let recovery = Recovery(
            repository: tool, binaries: binaries, directory: directory, liveDataDirectory: nil, time: host.time)
        do throws(BackupError) { return try await body(recovery, tool) } catch { throw NodeError("\(error)") }
    }
}
