// A temporary PostgreSQL server that runs during a major upgrade. It uses the member's real configuration but has no
// external side effects, such as archiving or replication.

import PatroniPlatform
import PatroniPorts
import PatroniPostgres
import PatroniSupport
import SystemPackage

struct IsolatedServer: Sendable {
    enum Access: Sendable {
        /// The server listens on a private socket and uses the workspace's authentication file.
        case privateSocketWithTrust
        /// The server listens on a private socket and uses the member's `pg_hba.conf` and TLS settings.
        case privateSocketWithMemberAuthentication
        /// Like `privateSocketWithMemberAuthentication`, but the server also listens on an unused TCP port.
        case tcpWithMemberAuthentication(host: String, port: Int)
    }

    let dataDirectory: FilePath
    let binaries: PostgresBinaries
    let version: Int
    let workspace: UpgradeWorkspace
    /// The settings that the agent passes on the command line, where they override `postgresql.auto.conf`.
    let commandLineSettings: [(name: String, value: String)]
    /// Whether unarchived WAL must be kept. This is true for the production data directory, which is used again if the
    /// upgrade is rolled back.
    let preservesArchiveQueue: Bool

    /// The name of the configuration file, relative to the workspace.
    var configurationFileName: String { "postgresql-\(version).conf" }

    /// Returns the server options as one string for pg_ctl and pg_upgrade, which pass it to a shell. The options
    /// override values in the configuration files, but PostgreSQL still validates those values.
    func options(_ access: Access) -> String {
        var settings =
            commandLineSettings + [
                ("config_file", configurationFileName), ("data_directory", dataDirectory.string),
                ("external_pid_file", "pg_stat_tmp/isolated.pid"), ("logging_collector", "off"),
                ("log_destination", "stderr"), ("synchronous_standby_names", ""),
                // These settings prevent subscriptions, schedulers and other background workers from running.
                ("max_worker_processes", "0"), ("max_logical_replication_workers", "0"),
                // Memory use is kept low, because the production server is using the host's memory.
                ("shared_buffers", "128MB"), ("huge_pages", "off"),
                preservesArchiveQueue ? ("archive_command", "") : ("archive_mode", "off"),
            ]
        if version < 15 { settings.append(("stats_temp_directory", "pg_stat_tmp")) }
        if version >= 15 { settings.append(("archive_library", "")) }
        if version >= 17 { settings.append(("event_triggers", "off")) }
        if case .privateSocketWithTrust = access {
            settings += [("hba_file", UpgradeWorkspace.hbaFileName), ("ssl", "off")]
        }
        return settings.map { "-c \($0.0)='\($0.1)'" }.joined(separator: " ")
    }

    /// Returns the connection string for ``Access/privateSocketWithTrust``.
    func login(as superuser: String) async -> ConnectionString {
        [
            "host": await offPool { workspace.socketDirectory.string }, "port": String(UpgradeWorkspace.port),
            "user": superuser, "dbname": "template1",
            "options": SessionParameters(version: version * 10000).pgOptionsValue,
        ]
    }

    /// Starts the server in binary upgrade mode, which also disables autovacuum, runs `body`, and stops the server. If this
    /// throws, the server might still be running: see ``UpgradeWorkspace/terminateProcesses(on:time:)``.
    func run(
        _ access: Access, by deadline: Moment, _ body: () async throws(JobFailure) -> Void = {}
    ) async throws(JobFailure) {
        let log = workspace.path.appending("server.log")
        let sockets = try await runFileOperation { () throws(FileError) -> FilePath in
            try DurableFile.remove(log)
            return workspace.socketDirectory
        }
        var (host, port) = ("", UpgradeWorkspace.port)
        if case .tcpWithMemberAuthentication(let address, let number) = access { (host, port) = (address, number) }
        let options =
            "-b -p \(port) \(options(access)) -c listen_addresses='\(host)' -c unix_socket_directories='\(sockets.string)'"
        let (control, common) = (
            binaries.path(.pgCtl), ["--wait", "--timeout=600", "--pgdata=\(dataDirectory.string)"]
        )
        let result = try await workspace.run(
            control, ["start", "--log=\(log.string)", "--options=\(options)"] + common, with: binaries, by: deadline)
        if !result.isSuccess {
            let end = await offPool { (try? FileReading.tail(of: log, atMost: 4096)) ?? [] }
            let lines = end.split(separator: 0x0A).suffix(4).map {
                Redaction.redactText(String(decoding: $0, as: UTF8.self))
            }
            throw JobFailure(
                "could not start PostgreSQL \(version) with this member's configuration: "
                    + (lines.isEmpty ? result.errorSummary : lines.joined(separator: " ")))
        }
        try await body()
        try await workspace.runRequiringSuccess(
            control, ["stop", "--mode=fast"] + common, with: binaries, by: deadline)
    }
}
