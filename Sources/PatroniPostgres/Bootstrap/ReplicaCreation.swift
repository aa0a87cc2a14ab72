// Creates a replica in an empty data directory from another member or from a backup (HA-067 to HA-073).

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// An error that prevented the creation of a replica.
enum ReplicaCreationError: Error, Sendable, Hashable, CustomStringConvertible {
    /// Every method failed. The array has one message for each method.
    case allMethodsFailed([String])
    /// There is no running member to clone from, and no replica creation method is marked `no_leader`.
    case noSourceAvailable
    case cancelled
    case removal(RemovalError)
    case file(FileError)

    var description: String {
        switch self {
        case .allMethodsFailed(let reasons): "could not create the replica: \(reasons.joined(separator: "; "))"
        case .noSourceAvailable:
            "could not create the replica: no source member is available, and all replica creation methods require one"
        case .cancelled: "replica creation was cancelled"
        case .removal(let error): error.description
        case .file(let error): error.description
        }
    }
}

package struct ReplicaCreation: Sendable {
    let server: LocalServer
    let binaries: PostgresBinaries
    /// The names of the replica creation methods, in the order in which they are tried (HA-066, HA-067).
    private let methods: [String]
    let time: any TimeSource
    let logger: Logger
    var progress: RebuildTracker?

    /// If `standbyCluster` lists replica creation methods, they replace the methods in the server's settings.
    package init(
        _ server: LocalServer, _ binaries: PostgresBinaries, in standbyCluster: StandbyClusterSource? = nil,
        logger: Logger,
        time: any TimeSource = SystemClock()
    ) {
        self.server = server
        methods = standbyCluster?.createReplicaMethods ?? server.settings.replicaCreationMethods
        self.binaries = binaries
        self.logger = logger
        self.time = time
    }

    /// Whether any replica creation method works without a running member to clone from (HA-065).
    var worksWithoutSourceMember: Bool { methods.contains(where: worksWithoutSourceMember) }

    var hasCustomMethod: Bool { methods.contains { $0 != "basebackup" } }

    private func worksWithoutSourceMember(_ method: String) -> Bool {
        method != "basebackup"
            && server.settings.replicaMethodSections[method]?["no_leader"].flatMap(Tags.parseBoolean) == true
    }

    /// Tries the replica creation methods in order and returns the name of the first that succeeds. If `source` is nil,
    /// only `no_leader` methods are tried. `onlyBaseBackup` restricts the methods to pg_basebackup, as `--from-leader`
    /// requires. Cancelling the task terminates the running tool.
    func create(from source: Endpoint?, onlyBaseBackup: Bool = false) async throws(ReplicaCreationError)
        -> String
    {
        let address = source.map { ServerAddress($0) }
        return try await create(
            from: address, address.map { ConnectionString(to: $0, as: server.settings.replication) },
            onlyBaseBackup: onlyBaseBackup)
    }

    /// Creates a replica from the remote source of a standby cluster. If the source has several hosts, the primary is
    /// used.
    func create(from remote: StandbyClusterSource) async throws(ReplicaCreationError) -> String {
        let address = ServerAddress(remote)
        var connection = address.map { ConnectionString(to: $0, as: server.settings.replication) }
        if remote.hasSeveralHosts { connection?["target_session_attrs"] = "read-write" }
        return try await create(from: address, connection, onlyBaseBackup: false)
    }

    private func create(
        from address: ServerAddress?, _ connection: ConnectionString?, onlyBaseBackup: Bool
    ) async throws(ReplicaCreationError) -> String {
        var methods = onlyBaseBackup ? ["basebackup"] : methods
        if methods.isEmpty { methods = ["basebackup"] }
        if connection == nil { methods = methods.filter(worksWithoutSourceMember) }
        guard !methods.isEmpty else { throw .noSourceAvailable }
        let environment = await ServerConfiguration(server).writePassfileAndReturnEnvironment(
            for: connection ?? ConnectionString())
        let text = connection?.withoutPassword().text(version: server.version) ?? ""
        var failures: [String] = []
        while !methods.isEmpty {
            let method = methods.removeFirst()
            var failure =
                method == "basebackup"
                ? try await runBaseBackup(from: address, connectionString: text, environment: environment)
                : try await runCustomMethod(method, connectionString: text, environment: environment)
            if failure == nil, method != "basebackup", let version = await dataVersionIfOlderThanBinaries() {
                failure = "method \"\(method)\" restored a backup of PostgreSQL \(version)"
                logger.error("\(failure ?? ""), which predates a major upgrade and cannot be used")
                try await removeDataDirectory()
                if connection != nil, !methods.contains("basebackup") { methods.append("basebackup") }
            }
            guard let failure else {
                if !flushesItsFiles(method) {
                    do throws(FileError) { try await DataDirectorySync.run(for: server) } catch {
                        // A cancelled flush is repeated before the start. A failed one might have lost data.
                        if JobToken.current.isCancelled { throw .cancelled }
                        try await removeDataDirectory()
                        throw .file(error)
                    }
                }
                logger.info("replica has been created using \(method)")
                try await prepareNewDataDirectory()
                return method
            }
            failures.append(failure)
        }
        throw .allMethodsFailed(failures)
    }

    private func flushesItsFiles(_ method: String) -> Bool {
        method == "basebackup" && !baseBackupOptions.contains { $0.name == "no-sync" }
    }

    var baseBackupOptions: [CommandLineToolOption] {
        server.settings.replicaMethodSections["basebackup"].flatMap(CommandLineToolOption.read) ?? []
    }

    /// The new files must be on disk.
    func prepareNewDataDirectory() async throws(ReplicaCreationError) {
        await removeCloneMarker()
        do throws(FileError) {
            // A method with `keep_data` might have left the control file of the previous data.
            let mark = server.files.dataDirectory.appending(IncompleteDataDirectory.removalMarker)
            try await offPool { () throws(FileError) in try DurableFile.remove(mark) }
            try await ServerConfiguration(server).prepareRestoredDataDirectory(ServerParameters.desired(server))
        } catch { throw .file(error) }
    }

    /// Returns the major version of the data directory if it is older than that of the binaries.
    private func dataVersionIfOlderThanBinaries() async -> Int? {
        let found = await offPool { DataDirectoryVersion.read(server.files.dataDirectory) }
        return found.flatMap { $0 < server.version / 10000 ? $0 : nil }
    }

    /// Runs pg_basebackup up to twice, five seconds apart. Returns nil on success, and otherwise the failure message
    /// (HA-070).
    private func runBaseBackup(
        from source: ServerAddress?, connectionString connection: String, environment: [String: String]
    ) async throws(ReplicaCreationError) -> String? {
        var arguments = baseBackupArguments(connection)
        if !arguments.contains("--no-estimate-size") { arguments.append("--progress") }
        defer { progress?.end(.baseBackup) }
        var failure = ""
        for attempt in 1...2 {
            if attempt > 1 {
                logger.warning("Trying again in 5 seconds")
                await time.sleep(until: time.now + .seconds(5))
            }
            try await removeDataDirectory()
            for obstacle in await recordCloneStart(from: source, arguments) { logger.warning("\(obstacle)") }
            progress?.begin(.baseBackup)
            let words = OrphanedTool.shellArguments(running: binaries.path(.baseBackup), arguments)
            let result = try await runTool("/bin/sh", words, environment) { [progress] line in
                guard let (done, total) = Self.progress(inLine: line) else { return false }
                progress?.record(done, of: total)
                return true
            }
            switch result {
            case .success(let result) where result.isSuccess: return nil
            case .success(let result):
                failure = "pg_basebackup failed with \(result.termination): \(result.errorSummary)"
            case .failure(let error): failure = error.description
            }
            logger.error("Error when fetching backup: \(failure)")
        }
        try await removeDataDirectory()
        return failure
    }

    /// Parses a line such as `  512/23456 kB (2%), 0/1 tablespace`. All translations begin with the two numbers.
    static func progress(inLine line: String) -> (done: UInt64, total: UInt64)? {
        let numbers = line.drop { $0 == " " }.prefix { $0.isNumber || $0 == "/" }.split(separator: "/")
        guard numbers.count == 2, let done = UInt64(numbers[0]), let total = UInt64(numbers[1]) else { return nil }
        return (done, total)
    }

    package func baseBackupArguments(_ connection: String) -> [String] {
        let configured = baseBackupOptions
        let options = ToolOptions(configured, forbidden: ToolOptions.forbiddenForBaseBackup(version: server.version))
        for name in options.rejectedNames { logger.error("\(name) option for basebackup is not allowed") }
        let source = "\(connection) \(ConnectionString.copyTimeouts.text)"
        var arguments = ["--pgdata=\(server.files.dataDirectory)", "-X", "stream", "--dbname=\(source)"]
        for argument in options.arguments {
            if argument.hasPrefix("--compress"), !argument.hasPrefix("--compress=server") {
                logger.error(
                    """
                    ignoring basebackup option "compress": only server-side compression, such as "server-gzip", is \
                    supported
                    """
                )
            } else {
                arguments.append(argument)
            }
        }
        // Unlike Patroni, the default is a fast checkpoint, because a spread checkpoint delays a new replica by
        // minutes. The operator can override it.
        if !configured.contains(where: { $0.name == "checkpoint" }) { arguments.append("--checkpoint=fast") }
        return arguments
    }

    /// Runs a custom replica creation method. Returns nil on success, and otherwise the failure message (HA-068,
    /// HA-069).
    private func runCustomMethod(
        _ method: String, connectionString connection: String, environment: [String: String]
    ) async throws(ReplicaCreationError) -> String? {
        let section = server.settings.replicaMethodSections[method]?.object ?? JSONObject()
        let keepsData = section["keep_data"].flatMap(Tags.parseBoolean) ?? false
        if keepsData { logger.info("Leaving data directory uncleaned") } else { try await removeDataDirectory() }
        let command = section["command"]?.string ?? method
        guard let words = ParsedCommand(command) else { return "\(method): could not parse command \"\(command)\"" }
        let arguments = words.arguments + customMethodArguments(section: section, connectionString: connection)
        _ = await recordCloneStart(from: nil)
        let failure: String
        switch try await runTool(words.executable, arguments, environment) {
        case .success(let result) where result.isSuccess: return nil
        case .success(let result):
            failure = "\(method): command failed with \(result.termination): \(result.errorSummary)"
        case .failure(let error): failure = "\(method): \(error)"
        }
        logger.error("Error creating replica using method \(failure)")
        if !keepsData { try await removeDataDirectory() }
        return failure
    }

    /// Returns the arguments for a custom method: the keys of its section, followed by Patroni's standard arguments.
    /// `no_params` omits the standard arguments and the keys `no_params`, `no_leader` and `keep_data`.
    func customMethodArguments(section: JSONObject, connectionString connection: String) -> [String] {
        var values = section
        values["command"] = nil
        if values["no_params"].flatMap(Tags.parseBoolean) == true {
            for key in ["no_params", "no_leader", "keep_data"] { values[key] = nil }
        } else {
            values["scope"] = .string(server.scope)
            values["role"] = "replica"
            values["datadir"] = .string(server.files.dataDirectory.string)
            values["connstring"] = .string(connection)
        }
        return values.pairs.map { "--\($0.key)=\(Parameters.text($0.value) ?? "None")" }
    }

    private func runTool(
        _ executable: String, _ arguments: [String], _ environment: [String: String],
        consumesErrorLine: (@Sendable (String) -> Bool)? = nil
    ) async throws(ReplicaCreationError) -> Result<ProgramResult, ProgramError> {
        var run = ProgramRun(
            binaries.commandPrefix + [executable] + arguments, environment: environment, output: binaries.defaultOutput)
        run.consumesErrorLine = consumesErrorLine
        do throws(ProgramError) {
            return .success(try await run.result(by: .distantFuture))
        } catch {
            if case .cancelled = error {
                // A partial clone must not be mistaken for a valid cluster.
                try await removeDataDirectory()
                throw .cancelled
            }
            return .failure(error)
        }
    }

    private func removeDataDirectory() async throws(ReplicaCreationError) {
        do throws(RemovalError) {
            let outcome = try await DataDirectoryRemoval.remove(
                server.files.dataDirectory, version: server.version / 10000)
            for warning in outcome.warnings { logger.warning("\(warning)") }
        } catch { throw .removal(error) }
    }
}
