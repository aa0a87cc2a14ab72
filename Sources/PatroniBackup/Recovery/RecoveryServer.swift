// Runs PostgreSQL on a restored data directory, without any effect outside that directory.

import Glibc
import PatroniConfiguration
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import Synchronization
import SystemPackage

/// The server reads none of the restored configuration files, because they refer to the live server's paths, archive and
/// primary. It has no TCP socket and no background workers, and it never runs `archive_command`.
package struct RecoveryServer: Sendable {
    package let workspace: RecoveryWorkspace
    /// Parameters that are added to the isolated configuration, or override it.
    package var settings: [String: String]

    private var dataDirectory: FilePath { workspace.dataDirectory }
    private var time: any TimeSource { workspace.time }
    private var logFile: FilePath { workspace.path.appending("server.log") }
    private var hbaFile: FilePath { workspace.path.appending("pg_hba.conf") }

    /// The parameters that PostgreSQL records in the control file and the WAL, keyed by pg_controldata's label.
    package static let recordedParameters = [
        "wal_level setting": "wal_level", "max_connections setting": "max_connections",
        "max_prepared_xacts setting": "max_prepared_transactions",
        "max_locks_per_xact setting": "max_locks_per_transaction",
        "max_worker_processes setting": "max_worker_processes",
        "max_wal_senders setting": "max_wal_senders", "track_commit_timestamp setting": "track_commit_timestamp",
    ]

    private static let isolatingSettings = [
        "listen_addresses": "", "port": "5432", "unix_socket_directories": ".", "unix_socket_permissions": "0700",
        "max_worker_processes": "0", "max_logical_replication_workers": "0", "max_wal_senders": "0",
        "autovacuum": "off", "shared_buffers": "128MB", "huge_pages": "off", "restart_after_crash": "off",
        // Without hot standby, the replay does not depend on the source's connection and worker limits.
        "hot_standby": "off",
        // With an empty command, the files of the new timeline stay queued for the cluster's own archiver.
        "archive_mode": "on", "archive_command": "",
        // libpq rejects this value, so Citus cannot connect to the live nodes in `pg_dist_node`.
        "citus.node_conninfo": "sslmode=no-connections-from-a-restored-copy",
        // The replay needs one entry for each replication origin.
        "max_replication_slots": "1000",
        // Disabling these would discard the commit timestamps and prevent pg_rewind.
        "track_commit_timestamp": "on", "wal_log_hints": "on",
        "log_line_prefix": "", "log_timezone": "UTC", "log_min_error_statement": "panic",
    ]

    /// Starts the server, waits until it has ended recovery, and shuts it down cleanly. `onPoll` is called about five
    /// times a second while the server is recovering. If this throws, the server has been terminated.
    package func recover(onPoll: () async -> Void) async throws(BackupError) {
        while true {
            let recorded = try await recordedSettings()
            let result = try await withIsolatedConfiguration(recorded) { () async throws(BackupError) in
                try await runPostmaster(onPoll)
            }
            if result { return }
            // The replay fails if the WAL has more prepared transactions than the limit in the backup allowed. The
            // control file then contains the higher limit.
            let limit = "max_prepared_transactions"
            if try await recordedSettings()[limit] != recorded[limit] { continue }
            throw BackupError("could not replay the WAL: \(await loggedFailure() ?? "PostgreSQL exited")")
        }
    }

    /// Starts a server that keeps running after this process has exited, unless one is running, and waits until it
    /// accepts connections. `postgresql.auto.conf` must be empty.
    func startDetached() async throws(BackupError) {
        if await offPool({ readyPostmaster }) != nil { return }
        try await workspace.terminateProcesses()
        try await writeConfiguration(try await recordedSettings())
        // The OOM killer must prefer this server to the live one.
        try await workspace.shell(
            #"log=$1; shift; : > "$log"; echo 1000 > /proc/self/oom_score_adj || :; setsid "$@" < /dev/null > "$log" 2>&1 &"#,
            [logFile.string, workspace.binaries.path(.postgres)] + serverArguments)
        // There is no deadline, because the duration of a crash recovery depends on the data.
        var lastSeen = time.now
        while await offPool({ readyPostmaster }) == nil {
            // A process has no command line while it executes another program.
            if await offPool({ hasProcess }) {
                lastSeen = time.now
            } else if time.now - lastSeen > .seconds(2) {
                throw BackupError("could not start PostgreSQL: \(await loggedFailure() ?? "see \"\(logFile)\"")")
            }
            if Task.isCancelled { throw .cancelled }
            await time.sleep(until: time.now + .milliseconds(200))
        }
    }

    /// The getter blocks.
    private var hasProcess: Bool {
        ProcessTable.all().contains {
            ProcessTable.commandLine(of: $0.pid).contains(workspace.serverMarker)
                && ProcessTable.sharesFiles(at: workspace.path, with: $0.pid)
        }
    }

    /// Ignores the rejection of a client that connects too early.
    private func loggedFailure() async -> String? {
        let lines = await logTail().drop {
            !$0.contains("FATAL:") && !$0.contains("PANIC:") || $0.contains("the database system is")
        }
        return lines.isEmpty ? nil : lines.prefix { !$0.hasPrefix("LOG:") }.prefix(4).joined(separator: " ")
    }

    /// Returns whether the server ended recovery and shut down cleanly.
    private func runPostmaster(_ onPoll: () async -> Void) async throws(BackupError) -> Bool {
        let hasExited = ExitFlag()
        let arguments = [logFile.string, workspace.binaries.path(.postgres)] + serverArguments
        let server = Task { [workspace] in
            defer { hasExited.set() }
            return try await workspace.run(#"log=$1; shift; exec "$@" > "$log" 2>&1"#, arguments, by: .distantFuture)
        }
        var isStopping = false
        do throws(BackupError) {
            while !hasExited.isSet {
                if Task.isCancelled { throw .cancelled }
                if !isStopping, let pid = await offPool({ readyPostmaster }) { isStopping = kill(pid, SIGINT) == 0 }
                if !isStopping { await onPoll() }
                await time.sleep(until: time.now + .milliseconds(200))
            }
        } catch {
            _ = await Task { [workspace] in try await workspace.terminateProcesses() }.result
            server.cancel()
            _ = await server.result
            throw error
        }
        return (try? await server.value)?.isSuccess == true && isStopping
    }

    /// The postmaster's PID if it has ended recovery. A stale `postmaster.pid` is ignored. The getter blocks.
    private var readyPostmaster: Int32? {
        guard let file = PostmasterFile.read(dataDirectory), file.status == .ready else { return nil }
        return ProcessTable.commandLine(of: file.pid).contains(workspace.serverMarker) ? file.pid : nil
    }

    /// Runs statements on the stopped data directory in single-user mode, which requires no role and no password.
    package func execute(_ statements: [String], in database: String = "template1") async throws(BackupError) {
        // The encoding keeps line breaks from ending a statement, and passwords from appearing in an error message.
        let lines = statements.map { statement in
            let hex = statement.utf8.map { $0.zeroPadded(2, radix: 16) }.joined()
            return "DO $$BEGIN EXECUTE pg_catalog.convert_from('\\x\(hex)', 'UTF8'); END$$\n"
        }
        let input = SessionParameters.securitySQL + "\n" + lines.joined()
        let options = ["-c", "exit_on_error=on", "-c", "log_error_verbosity=terse", "--", database]
        let command = [workspace.binaries.path(.postgres), "--single"] + serverArguments + options
        let result = try await withIsolatedConfiguration(try await recordedSettings()) { () async throws(BackupError) in
            try await workspace.run(#"exec "$@""#, command, input: input, by: time.now + .seconds(3600))
        }
        if !result.isSuccess {
            throw BackupError("could not use database \"\(database)\" in the restored data: \(result.errorSummary)")
        }
    }

    /// Returns the values of a query that has one column of type `text`.
    package func query(_ sql: String, in database: String = "template1") async throws(BackupError) -> [String] {
        let file = workspace.path.appending("result")
        let encoded =
            "WITH result(value) AS (\(sql)) SELECT pg_catalog.encode(pg_catalog.textsend(value), 'hex') FROM result"
        try await execute(["COPY (\(encoded)) TO \(SQLQuoting.literal(file.string))"], in: database)
        guard let text = await offPool({ try? FileReading.text(file, limit: 64 << 20) }) else {
            throw BackupError("could not read \"\(file)\"")
        }
        return text.splitAtLineFeeds().map { line in
            let digits = line.compactMap(\.hexDigitValue)
            let bytes = stride(from: 1, to: digits.count, by: 2).map { UInt8(digits[$0 - 1] << 4 | digits[$0]) }
            return String(decoding: bytes, as: UTF8.self)
        }
    }

    /// Returns the last lines of the postmaster's log.
    func logTail() async -> [String] {
        let bytes = await offPool { [logFile] in (try? FileReading.tail(of: logFile, atMost: 32768)) ?? [] }
        return bytes.split(separator: 0x0A).map { Redaction.redactText(String(decoding: $0, as: UTF8.self)) }
    }

    private var serverArguments: [String] {
        ["-D", dataDirectory.string, workspace.serverMarker]
    }

    /// Returns the values of ``recordedParameters`` in the control file of `directory`.
    package func parameters(recordedIn directory: FilePath) async throws(BackupError) -> [String: String] {
        let reader = ControlDataReader(dataDirectory: directory, binaries: workspace.binaries, time: time)
        var recorded: [String: String] = [:]
        do throws(ControlDataError) {
            for (label, value) in try await reader.pgControldataOutput(by: time.now + .seconds(60)) {
                if let name = Self.recordedParameters[label] { recorded[name] = value }
            }
        } catch { throw Task.isCancelled ? .cancelled : BackupError("\(error)") }
        return recorded
    }

    /// Returns the source's values of ``recordedParameters``. A timeline that a restore has created begins with the WAL of
    /// a recovery server, which has no workers and no WAL senders. At a stop point in that WAL, the values that such a
    /// server overrides are taken from the backup.
    static func sourceParameters(atStopPoint recorded: [String: String], inBackup backup: [String: String])
        -> [String: String]
    {
        let overridden = isolatingSettings.filter { recorded[$0.key] != nil }
        guard overridden.allSatisfy({ recorded[$0.key] == $0.value }) else { return recorded }
        return recorded.merging(backup.filter { overridden[$0.key] != nil || $0.key == "max_connections" }) { $1 }
    }

    /// The limits never exceed the source's values, because a replica that replays a higher value would stop.
    private func recordedSettings() async throws(BackupError) -> [String: String] {
        var recorded = try await parameters(recordedIn: dataDirectory)
        // The locks of prepared transactions need the source's lock table. Otherwise a small server is enough.
        if recorded["max_prepared_transactions"] == "0", let limit = recorded["max_connections"].flatMap({ Int($0) }) {
            recorded["max_connections"] = String(min(limit, 20))
        }
        return recorded
    }

    private func writeConfiguration(_ recorded: [String: String]) async throws(BackupError) {
        var all = recorded.merging(Self.isolatingSettings) { $1 }
        (all["hba_file"], all["ident_file"]) = (hbaFile.string, "/dev/null")
        if await offPool({ [dataDirectory] in DataDirectoryVersion.read(dataDirectory) }) ?? 0 >= 18 {
            all["max_active_replication_origins"] = all["max_replication_slots"]
        }
        let lines = all.merging(settings) { $1 }.sorted { $0.key < $1.key }.map { name, value in
            "\(name) = '\(value.escaping(["'": "''", "\\": "\\\\", "\n": "\\n"]))'\n"
        }
        try await workspace.create()
        try await workspace.write("local all all trust\n", to: hbaFile)
        try await workspace.write(lines.joined(), to: workspace.serverConfigurationFile)
    }

    /// PostgreSQL always reads `postgresql.auto.conf` from the data directory, so that file is renamed during `body`.
    private func withIsolatedConfiguration<Value>(
        _ recorded: [String: String], _ body: () async throws(BackupError) -> Value
    ) async throws(BackupError) -> Value {
        try await writeConfiguration(recorded)
        let file = dataDirectory.appending("postgresql.auto.conf")
        let (rename, aside) = (#"if [ -e "$1" ]; then mv -- "$1" "$2"; fi"#, file.appendingSuffix(".isolated"))
        try await workspace.shell(rename, [file.string, aside.string])
        let result = await Result.of { () async throws(BackupError) in try await body() }
        // A separate task restores the name even if this task is cancelled.
        let restored = await Task { [workspace] in
            await Result.of { () async throws(BackupError) in
                try await workspace.shell(rename, [aside.string, file.string])
            }
        }.value
        let value = try result.get()
        try restored.get()
        return value
    }
}

private final class ExitFlag: Sendable {
    private let flag = Atomic(false)
    var isSet: Bool { flag.load(ordering: .acquiring) }
    func set() { flag.store(true, ordering: .releasing) }
}
