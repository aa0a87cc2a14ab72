// Derives a configuration from a running server, so that it can become the first member of a cluster (CFG-312 to
// CFG-317).

import PatroniConfiguration
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

extension ConfigurationDraft {
    /// The parameters that belong in the local configuration, because they refer to files and executables on one host.
    private static let localParameters: Set<String> = [
        "archive_cleanup_command", "archive_command", "recovery_end_command", "restore_command",
        "ssl_passphrase_command",
    ]
    /// The PostgreSQL parameters that are not imported, because another Patroni setting covers them or the agent
    /// manages them.
    private static let excludedParameters: Set<String> = [
        "cluster_name", "config_file", "data_directory", "hba_file", "hot_standby", "ident_file", "listen_addresses",
        "port", "primary_conninfo", "primary_slot_name", "promote_trigger_file", "recovery_min_apply_delay",
        "synchronous_standby_names",
    ]

    /// Imports the configuration of a running PostgreSQL server. `login` is the connection string that was used to
    /// query that server. Its user, password and options become the agent's superuser settings.
    mutating func importConfiguration(
        _ server: RunningServerConfiguration, _ login: ConnectionString, _ variables: [String: String], address: String?
    ) throws(ConfigurationGenerationError) {
        let facts = server.instanceDetails
        guard let data = facts["data"].map({ FilePath($0) }),
            let binaries = BinDirectoryLocator.directory(ofServerIn: data)
        else {
            throw ConfigurationGenerationError(
                """
                could not find the PostgreSQL process from "\(facts["data"] ?? "PGDATA")/postmaster.pid"\nHINT: \
                Run this command on the database host, as the user that runs PostgreSQL.
                """
            )
        }
        let port = facts["port"] ?? "5432"
        let listen = facts["listen"].flatMap { $0.isEmpty ? nil : $0 } ?? address ?? "0.0.0.0"
        var postgres: JSONObject = [
            "data_dir": .string(data.string), "bin_dir": .string(binaries.string),
            "listen": .string("\(listen):\(port)"),
            "connect_address": .string("\(address ?? SystemInfo.hostName):\(port)"),
            "authentication": [
                "superuser": .object(Self.superuserSettings(from: login, environment: variables, server: server)),
                // Omit the rewind user, which might not exist on this server. pg_rewind then connects as the superuser.
                "rewind": .null,
            ],
        ]
        // Debian keeps the configuration files in a separate directory.
        let directory = facts["config"].map { FilePath($0).parent } ?? data
        if directory != data { postgres["config_dir"] = .string(directory.string) }
        let access = try Self.linesWithoutComments(of: facts["hba"].map { FilePath($0) })
        postgres["pg_hba"] = access.isEmpty ? .null : .array(access.map(JSON.string))
        let names = try Self.linesWithoutComments(of: facts["ident"].map { FilePath($0) })
        postgres["pg_ident"] = names.isEmpty ? .null : .array(names.map(JSON.string))
        let hostsFile = directory.appending("pg_hosts.conf")
        if facts["hosts"] == hostsFile.string, FileReading.exists(hostsFile) {
            let hosts = try Self.linesWithoutComments(of: hostsFile)
            postgres["pg_hosts"] = hosts.isEmpty ? .null : .array(hosts.map(JSON.string))
        }
        tree.apply(patch: ["postgresql": .object(postgres)])
        if let scope = Self.scope(fromClusterName: facts["cluster"] ?? "") { tree["scope"] = .string(scope) }
        importSettings(of: server)
        importReplicationUser(of: server, hbaRules: access)
    }

    /// Converts `cluster_name` to a scope by replacing slashes with hyphens, because slashes are path separators in the
    /// DCS. Debian uses names such as `15/main`.
    static func scope(fromClusterName clusterName: String) -> String? {
        let parts = clusterName.split(separator: "/")
        return parts.isEmpty ? nil : parts.joined(separator: "-")
    }

    private mutating func importSettings(of server: RunningServerConfiguration) {
        var (cluster, local) = (JSONObject(), JSONObject())
        for (name, value) in server.settings where !Self.excludedParameters.contains(name) {
            // A value that the agent would reject is left at its default.
            guard AgentControlledParameter.validatedValues(in: [name: .string(value)]).warnings.isEmpty else {
                continue
            }
            if Self.localParameters.contains(name) {
                local[name] = .string(value)
            } else {
                cluster[name] = .string(value)
            }
        }
        tree.apply(patch: [
            "bootstrap": ["dcs": ["postgresql": ["parameters": .null]]], "postgresql": ["parameters": .null],
        ])
        tree.apply(patch: [
            "bootstrap": ["dcs": ["postgresql": ["parameters": .object(cluster)]]],
            "postgresql": ["parameters": .object(local)],
        ])
        // The data directory exists, so initdb is not needed.
        tree.apply(patch: ["bootstrap": ["initdb": .null]])
    }

    /// Uses an existing role with REPLICATION as the replication user, or adds a note that the administrator must
    /// create one. The agent creates this role only when it bootstraps a new cluster.
    private mutating func importReplicationUser(of server: RunningServerConfiguration, hbaRules access: [String]) {
        if let name = server.replicationRoles.first {
            tree.apply(patch: ["postgresql": ["authentication": ["replication": ["username": .string(name)]]]])
        } else {
            administratorNotes.append(
                """
                Before you add members, create the role specified in postgresql.authentication.replication: CREATE \
                ROLE replicator LOGIN REPLICATION PASSWORD '…'
                """
            )
        }
        let isOpen = access.contains { line in
            let words = line.split(separator: " ")
            return words.count > 3 && words[0].hasPrefix("host") && words[1].contains("replication")
                && !["127.0.0.1", "::1", "localhost", "samehost"].contains { words[3].hasPrefix($0) }
        }
        if !isOpen {
            administratorNotes.append(
                """
                Before you add members, allow their replication connections in pg_hba: host replication replicator \
                <member network> scram-sha-256
                """
            )
        }
    }

    /// The first PostgreSQL version that supports each libpq option. Options that the server's binaries do not support
    /// are omitted (CFG-316).
    private static let minimumVersionByLibpqOption = [
        "gssencmode": 120_000, "channel_binding": 130_000, "sslpassword": 130_000, "sslcrldir": 140_000,
        "sslnegotiation": 170_000,
    ]

    private static func superuserSettings(
        from login: ConnectionString, environment variables: [String: String], server: RunningServerConfiguration
    ) -> JSONObject {
        var user: JSONObject = [
            "username": .string(server.instanceDetails["login"] ?? "postgres"),
            "password": .string(login["password"] ?? placeholder),
        ]
        for option in Schema.connectionOptions where server.version >= minimumVersionByLibpqOption[option] ?? 0 {
            // For example, the variable for `channel_binding` is PGCHANNELBINDING.
            let variable = "PG" + option.filter { $0 != "_" }.uppercased()
            if let value = login[option] ?? variables[variable], !value.isEmpty { user[option] = .string(value) }
        }
        return user
    }

    /// Returns the lines of a file without comments.
    private static func linesWithoutComments(of path: FilePath?) throws(ConfigurationGenerationError) -> [String] {
        guard let path, !path.isEmpty else { return [] }
        let text: String
        do throws(FileError) { text = try FileReading.userText(path) } catch {
            let hint = error.cause == .notUTF8 ? "" : "\nHINT: Run this command as the user that runs PostgreSQL."
            throw ConfigurationGenerationError("\(error)\(hint)")
        }
        return text.split(separator: "\n").map { line in
            // A line with quotes is kept as it is, because a quoted name can contain any character.
            line.contains("\"") && line.first != "#"
                ? String(line) : line.prefix { $0 != "#" }.split(whereSeparator: \.isWhitespace).joined(separator: " ")
        }.filter { !$0.isEmpty }
    }
}
