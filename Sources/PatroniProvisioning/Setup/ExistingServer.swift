// A PostgreSQL server that already exists on the node, such as the one that Debian's package starts. Its files are
// never removed.

import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

struct ExistingServer: Sendable, Equatable {
    var dataDirectory: FilePath
    /// The systemd unit that runs the server.
    var systemdUnit: String?
    /// The path of Debian's `start.conf`, which controls whether the server starts at boot.
    var debianStartConf: FilePath?

    init(dataDirectory: FilePath, systemdUnit: String? = nil, debianStartConf: FilePath? = nil) {
        (self.dataDirectory, self.systemdUnit, self.debianStartConf) = (dataDirectory, systemdUnit, debianStartConf)
    }

    init?(_ json: JSON?) {
        guard let data = json?["data"]?.string else { return nil }
        self.init(
            dataDirectory: FilePath(data), systemdUnit: json?["unit"]?.string,
            debianStartConf: json?["start_file"]?.string.map { FilePath($0) })
    }

    var json: JSON {
        ["data": .string(dataDirectory.string), "unit": JSON(systemdUnit), "start_file": JSON(debianStartConf?.string)]
    }

    /// Returns the Debian cluster that is using this port or will use it at the next boot.
    static func debian(on port: Int, _ host: Host) async throws(NodeError) -> ExistingServer? {
        guard SystemInfo.findExecutable("pg_lsclusters") != nil else { return nil }
        for line in try await host.tools.run(["pg_lsclusters", "--no-header"]).split(separator: "\n") {
            // The columns are version, name, port, status, owner, data directory and log file.
            let row = line.split(separator: " ")
            guard row.count >= 6, Int(row[2]) == port else { continue }
            let startFile = FilePath("/etc/postgresql/\(row[0])/\(row[1])/start.conf")
            let lines = ((try? FileReading.text(startFile)) ?? "auto").split(separator: "\n")
            guard row[3].hasPrefix("online") || lines.contains(where: { $0.hasPrefix("auto") }) else { continue }
            return ExistingServer(
                dataDirectory: FilePath(String(row[5])), systemdUnit: "postgresql@\(row[0])-\(row[1]).service",
                debianStartConf: startFile)
        }
        return nil
    }

    /// Describes a server that Debian's tools do not manage. The server's systemd unit is recorded only if the unit's
    /// name contains "postgres". This excludes the login session unit of a manually started server.
    static func unmanaged(in dataDirectory: FilePath) -> ExistingServer {
        let pid = (try? FileReading.text(dataDirectory.appending("postmaster.pid")))?.prefix(while: \.isNumber) ?? ""
        let groups = (try? FileReading.text(FilePath("/proc/\(pid)/cgroup"))) ?? ""
        let unit = groups.split { $0 == "/" || $0 == "\n" }.last { $0.hasSuffix(".service") && $0.contains("postgres") }
        return ExistingServer(dataDirectory: dataDirectory, systemdUnit: unit.map(String.init))
    }

    var isRunning: Bool { BinDirectoryLocator.directory(ofServerIn: dataDirectory) != nil }

    /// Throws if Debian's service passes environment variables to the server, such as credentials for
    /// `archive_command`.
    func requireNoDebianEnvironmentVariables() throws(NodeError) {
        guard let debianStartConf else { return }
        let file = debianStartConf.removingLastComponent().appending("environment")
        let lines = ((try? FileReading.text(file)) ?? "").split(whereSeparator: \.isNewline)
        guard lines.contains(where: { $0.prefix { $0 != "#" }.contains("=") }) else { return }
        throw NodeError(
            "cannot adopt the server: \"\(file)\" sets environment variables\n"
                + "HINT: Move them to /etc/patroni_env.conf as NAME=VALUE, and copy that file to every node that joins."
        )
    }

    /// Shuts the server down cleanly and prevents it from starting at boot.
    func stopAndDisable(_ host: Host) async throws(NodeError) {
        if let debianStartConf {
            let text =
                """
                # Disabled at boot because patroni uses this port. To enable it again, change "manual" to \
                "auto".\nmanual\n
                """
            try OwnedFile.write(debianStartConf, text, for: .all)
            try await host.tools.run(["systemctl", "daemon-reload"])
            if let systemdUnit { try await host.services.stop(systemdUnit) }
        } else if let systemdUnit {
            try await host.services.disableAndStop(systemdUnit)
        }
        guard let binaries = BinDirectoryLocator.directory(ofServerIn: dataDirectory) else { return }
        try await host.toolsAsPostgresUser.run(
            [binaries.appending("pg_ctl").string, "stop", "-D", dataDirectory.string, "-m", "fast", "-t", "900"],
            within: .seconds(910))
    }
}

/// Runs SQL on a local server as `postgres` through its Unix socket.
struct LocalSQLRunner: Sendable {
    let host: Host
    let port: Int

    @discardableResult
    func run(_ script: String, in database: String = "postgres") async throws(NodeError) -> String {
        let words = ["psql", "-XAtqw", "-v", "ON_ERROR_STOP=1", "-d", connectionString(database)]
        return String(
            try await host.toolsAsPostgresUser.run(words, input: Self.sessionSetup + script).filter { $0 != "\n" })
    }

    /// SQL that resets the session settings that could make the statements fail, such as an existing server's timeouts
    /// or read-only default.
    private static let sessionSetup = """
        SET default_transaction_isolation = 'read committed'; SET default_transaction_read_only = off;
        SET statement_timeout = 0; SET lock_timeout = 0; \(SessionParameters.securitySQL)

        """

    func connectionString(_ database: String = "postgres") -> String {
        "host=/var/run/postgresql port=\(port) user=postgres dbname=\(database)"
    }

    /// Returns whether the server contains only the objects that `initdb` created. User objects have OIDs of 16384 or
    /// higher.
    func hasNoUserObjects() async throws(NodeError) -> Bool {
        let catalogs = ["database", "authid", "class", "proc", "type", "namespace", "largeobject_metadata"]
        let made = catalogs.map { "EXISTS (SELECT FROM pg_catalog.pg_\($0) WHERE oid >= 16384)" }
        let query = "SELECT pg_catalog.pg_is_in_recovery() OR \(made.joined(separator: " OR "));"
        for database in ["postgres", "template1"] where try await run(query, in: database) != "f" { return false }
        return true
    }
}
