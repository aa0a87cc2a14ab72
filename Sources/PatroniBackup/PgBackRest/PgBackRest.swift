// Runs pgBackRest commands for one stanza.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import Synchronization
import SystemPackage

package struct PgBackRest: Sendable, Hashable {
    package var stanza: String
    /// The configuration file, or nil for the operator's own configuration in pgBackRest's default location.
    package var configurationFile: FilePath?
    package var environment: [String: String] = [:]
    /// The words before `pgbackrest`, such as `runuser -u postgres --` for a caller that runs as root.
    package var launcher: [String] = []
    /// The number of the repository to read, or nil for the first. `archive-get` always searches all repositories.
    package var repositoryKey: Int?

    /// The time allowed for a command that only reads or writes a few small files.
    package static let queryTimeout = Duration.seconds(120)
    /// The time allowed for listing the archive, which can have hundreds of thousands of files.
    static let listingTimeout = Duration.seconds(3600)
    /// How long a backup or restore can log nothing. pgBackRest logs each file, but not the expiry of each old one.
    private static let stallTimeout = Duration.seconds(12 * 3600)
    /// pgBackRest's exit status if the archive has a segment of the same name with other contents.
    static let duplicateStatus: Int32 = 45
    /// The environment for a check during which an operator waits. It shortens the retries on an unreachable repository.
    package static let failFastEnvironment = ["PGBACKREST_IO_TIMEOUT": "10"]

    package init(stanza: String, configurationFile: FilePath?) {
        (self.stanza, self.configurationFile) = (stanza, configurationFile)
    }

    package init(_ configuration: PgBackRestConfiguration) {
        self.init(stanza: configuration.stanza, configurationFile: configuration.file)
    }

    /// Uses the configuration file that the member's agent maintains. Returns nil if backups are not set up.
    package init?(member: MemberBackupSettings) {
        guard let shared = member.shared else { return nil }
        self.init(stanza: shared.stanza, configurationFile: shared.repository.map { _ in member.configurationFile })
    }

    var commandLine: [String] {
        ["pgbackrest"] + (configurationFile.map { ["--config=\($0)"] } ?? []) + ["--stanza=\(stanza)"]
    }

    /// The `restore_command` that fetches WAL from the repository.
    package var restoreCommand: String { MemberBackupSettings.walCommand(commandLine) + " archive-get %f \"%p\"" }

    /// Runs a pgBackRest command and returns its output. Cancelling the task terminates the command. `onProgress`
    /// receives the percentage of a backup or restore that is complete.
    @discardableResult
    package func run(
        _ command: String, _ arguments: [String] = [], input: String? = nil,
        by deadline: Moment = SystemClock().now + queryTimeout, onProgress: (@Sendable (Int) -> Void)? = nil
    ) async throws(BackupError) -> String {
        guard let onProgress else { return try await result(of: command, arguments, input: input, by: deadline).output }
        return try await result(of: command, arguments, input: input, logsProgress: true, by: deadline) { line in
            if let percentage = Self.percentage(inLogLine: line) { onProgress(percentage) }
        }.output
    }

    /// If `onLine` receives the output, the result contains only its beginning.
    private func result(
        of command: String, _ arguments: [String], input: String? = nil, logsProgress: Bool = false,
        by deadline: Moment,
        onLine: (@Sendable (String) -> Void)? = nil
    ) async throws(BackupError) -> ProgramResult {
        let logging = ["--log-level-console=\(logsProgress ? "detail" : "off")", "--log-level-stderr=warn"]
        let readsOneRepository = ["info", "repo-ls", "repo-get", "restore"].contains(command)
        let repository = readsOneRepository ? repositoryKey.map { ["--repo=\($0)"] } ?? [] : []
        // The agent's files are not in PostgreSQL's queue, and must not be dropped.
        let queue = command == "archive-push" ? ["--reset-archive-push-queue-max"] : []
        var program = ProgramRun(
            launcher + commandLine + logging + repository + queue + [command] + arguments, environment: environment,
            input: input,
            output: .captured(limit: onLine == nil ? 1 << 29 : 1 << 20))
        if logsProgress { program.stallTimeout = Self.stallTimeout }
        let result: ProgramResult
        do throws(ProgramError) {
            result = try await program.result(by: deadline, onOutput: onLine)
        } catch {
            guard case .notStarted = error else { throw BackupError("\(error)") }
            throw BackupError("\(error)", hint: "Install the package pgbackrest.")
        }
        if result.isSuccess { return result }
        throw BackupError(
            "pgbackrest \(command) failed: \(Self.reason(for: result))", exitStatus: result.termination.status)
    }

    /// Extracts the percentage from a line such as `backup file … (768KB, 3.42%) checksum …`.
    static func percentage(inLogLine line: String) -> Int? {
        guard let end = line.ranges(of: "%)").last?.lowerBound else { return nil }
        return line[..<end].split(separator: " ").last.flatMap { Int($0.prefix { $0 != "." }) }
    }

    /// Returns the start of pgBackRest's error message. The rest can be a complete HTTP exchange.
    private static func reason(for result: ProgramResult) -> String {
        let lines = result.errorOutput.splitAtLineFeeds().map { $0.trimmed }
        let error = lines.drop { !$0.contains("ERROR: ") }.prefix { !$0.hasPrefix("***") }.prefix(3)
        guard let start = error.first?.firstRange(of: "ERROR: ")?.upperBound else { return result.errorSummary }
        // If pgBackRest cannot use the database, the cause is only in a preceding warning.
        let cause = lines.filter { $0.contains("WARN: unable to check pg") }.prefix(1)
        return (error.enumerated().map { $0 == 0 ? String($1[start...]) : $1 } + cause).joined(separator: " ")
    }

    /// Returns the stanza's backups. A stanza that does not exist is not an error.
    package func info() async throws(BackupError) -> StanzaInfo {
        try StanzaInfo(output: try await run("info", ["--output=json"]))
    }

    /// Returns one value for each configured repository, in pgBackRest's order of priority.
    func repositories() async throws(BackupError) -> [PgBackRest] {
        let keys = try StanzaInfo.repositoryKeys(in: try await run("info", ["--output=json"]))
        return keys.count > 1 ? keys.map(reading) : [self]
    }

    /// Returns a copy that reads the repository with this number.
    func reading(_ key: Int?) -> PgBackRest {
        var copy = self
        copy.repositoryKey = key
        return copy
    }

    /// Returns the components of the release number, such as `[2, 55, 1]`.
    func version() async throws(BackupError) -> [Int] {
        let result = try? await ProgramRun(launcher + ["pgbackrest", "version"], output: .captured)
            .result(by: SystemClock().now + Self.queryTimeout)
        let numbers = result?.output.split { !$0.isNumber }.compactMap { Int($0) } ?? []
        if numbers.isEmpty { throw BackupError("could not determine the version of pgBackRest") }
        return numbers
    }

    /// Returns a copy for `archive-push` of a file that PostgreSQL has not queued, which asynchronous mode rejects.
    var archivingSynchronously: PgBackRest {
        var copy = self
        copy.environment["PGBACKREST_ARCHIVE_ASYNC"] = "n"
        return copy
    }

    /// Lists the archive of one of the stanza's databases. The listing is not kept, because it can have millions of lines.
    package func archivedWAL(of database: StanzaInfo.Database) async throws(BackupError) -> ArchivedWAL {
        let archive = Mutex(ArchivedWAL())
        let result = try await result(
            of: "repo-ls", ["--output=text", "--sort=asc", "--recurse", archivePath(of: database)],
            by: SystemClock().now + Self.listingTimeout
        ) { path in archive.withLock { $0.add(path) } }
        guard result.isOutputComplete else { throw BackupError("could not read all output of pgbackrest repo-ls") }
        return archive.withLock { $0 }
    }

    /// Lists only the directories of `segments`, and returns when each segment in them was archived.
    func archiveTimes(near segments: [WALSegmentName], in database: StanzaInfo.Database) async throws(BackupError)
        -> [WALSegmentName: WallTime]
    {
        var times: [WALSegmentName: WallTime] = [:]
        for directory in Set(segments.map { $0.description.prefix(16) }) {
            let listing = try await json(from: "repo-ls", ["\(archivePath(of: database))/\(directory)"])
            for (name, entry) in listing.object?.pairs ?? [] {
                guard let segment = WALSegmentName(archivedAs: name) else { continue }
                times[segment] = WallTime(secondsSince1970: entry["time"]?.int ?? 0)
            }
        }
        return times
    }

    func hasArchived(_ segments: [WALSegmentName], in database: StanzaInfo.Database) async throws(BackupError) -> Bool {
        let times = try await archiveTimes(near: segments, in: database)
        return segments.allSatisfy { times[$0] != nil }
    }

    /// Reads a timeline's history file from the archive. Timeline 1 has no ancestors and no file.
    package func history(of timeline: Timeline, in database: StanzaInfo.Database) async throws(BackupError)
        -> TimelineHistory
    {
        if timeline == Timeline(1) { return TimelineHistory(rows: []) }
        let path = HistoryFile.path(of: timeline, in: FilePath(archivePath(of: database)))
        return TimelineHistory(historyFile: try await run("repo-get", [path.string]))
    }

    /// Returns when the stanza was last created, upgraded or backed up, in seconds since 1970.
    func archiveInfoModificationTime() async throws(BackupError) -> Int64 {
        try await json(from: "repo-ls", ["archive/\(stanza)"])["archive.info"]?["time"]?.int ?? 0
    }

    func archivePath(of database: StanzaInfo.Database) -> String { "archive/\(stanza)/\(database.archiveID)" }

    private func json(from command: String, _ arguments: [String])
        async throws(BackupError) -> JSON
    {
        let output = try await run(command, ["--output=json"] + arguments)
        guard let json = await offPool({ try? JSON.parse(output) }) else {
            throw BackupError("could not parse the output of pgbackrest \(command)")
        }
        return json
    }
}
