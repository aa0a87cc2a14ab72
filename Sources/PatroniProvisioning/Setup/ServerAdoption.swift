// `init --adopt`: derives a member configuration from a server that is already running.

import PatroniConfiguration
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

struct ServerAdoption: Sendable {
    /// The superuser role that is created for the agent. Using new roles avoids changing any existing password.
    static let superuser = "patroni"
    static let replicator = "patroni_replicator"

    /// The output of `patroni --generate-config`.
    let generatedConfiguration: JSON
    /// The names of the server's replication slots. They are added to `ignore_slots`, because the agent would otherwise
    /// drop them.
    let replicationSlotNames: [String]
    let settings: AdoptedSettings

    init(
        generatedConfiguration: JSON, replicationSlotNames: [String] = [],
        settings: AdoptedSettings = AdoptedSettings(queryResult: .null)
    ) {
        (self.generatedConfiguration, self.replicationSlotNames, self.settings) = (
            generatedConfiguration, replicationSlotNames, settings
        )
    }

    init(_ sql: LocalSQLRunner) async throws(NodeError) {
        let roles = "'\(Self.superuser)', '\(Self.replicator)'"
        let facts: String
        do throws(NodeError) {
            facts = try await sql.run(
                "SELECT pg_catalog.pg_is_in_recovery(), count(*) FROM pg_catalog.pg_roles WHERE rolname IN (\(roles));")
        } catch {
            throw NodeError(
                """
                could not query the server to adopt: \(error)
                HINT: The server must be running, and must accept connections from user "postgres" on its Unix socket \
                without a password. Use --port to specify its port.
                """)
        }
        if facts.hasPrefix("t") {
            throw NodeError("cannot adopt the server: it is a replica\nHINT: Run this command on the primary.")
        }
        guard facts == "f|0" else {
            throw NodeError(
                """
                cannot adopt the server: a role named "\(Self.superuser)" or "\(Self.replicator)" already exists
                HINT: The agent requires these role names. Rename or drop the existing role.
                """)
        }
        let program = FileReading.linkTarget("/proc/self/exe") ?? "patroni"
        let text = try await sql.host.toolsAsPostgresUser.run([
            program.string, "--generate-config", "--dsn", sql.connectionString(),
        ])
        replicationSlotNames = try await sql.run(
            "SELECT slot_name || ' ' FROM pg_catalog.pg_replication_slots WHERE NOT temporary;"
        )
        .split(separator: " ").map(String.init)
        generatedConfiguration = try NodeError.catching { try YAML.parse(text) }
        // Check that the output is complete, because captured output is limited in size. The `tags` section comes last,
        // so it is missing if the output was truncated.
        guard generatedConfiguration["tags"] != nil else {
            throw NodeError("cannot adopt the server: its configuration is too large")
        }
        let explicit = try await sql.run(AdoptedSettings.query)
        settings = AdoptedSettings(queryResult: try NodeError.catching { try JSON.parse(explicit) })
        if let hiddenTrustRule {
            throw NodeError(
                """
                cannot adopt the server: it would listen on all addresses, and admit other hosts without a password
                HINT: Restrict or remove this rule in pg_hba.conf: \(hiddenTrustRule)
                """)
        }
    }

    /// The contents of the old configuration files in the data directory, keyed by file name. These files must be moved
    /// aside. Otherwise they would override the new configuration, or be copied to replicas with this node's paths.
    var supersededConfigurationFiles: [String: String] {
        var files: [String: String] = [:]
        for name in [
            "postgresql.conf", "postgresql.base.conf", "postgresql.auto.conf", AgentFile.dynamicConfiguration.name,
        ] {
            files[name] = try? FileReading.text(dataDirectory.appending(name))
        }
        return files
    }

    /// Bounds the WAL of future slots, so that the agent keeps idle logical ones. An existing slot might already retain more.
    /// Returns the lines for the plan's description.
    func limitSlots(in settings: inout JSONObject) -> [String] {
        guard replicationSlotNames.isEmpty else { return [] }
        settings.set(25, at: ["bootstrap", "dcs", "postgresql", "max_slot_wal_keep_percent"])
        return [
            "limit the WAL that a replication slot retains to a quarter of the volume, unless max_slot_wal_keep_size is set"
        ]
    }

    /// Returns whether any relation has an init fork, which means that it is unlogged. The agent starts the server as a
    /// replica and promotes it, which resets unlogged relations.
    func hasUnloggedRelations(_ tools: ToolRunner) async throws(NodeError) -> Bool {
        let directories = ["base", "pg_tblspc"].map { dataDirectory.appending($0).string }
        let search = ["-ignore_readdir_race", "-name", "*_init", "-print", "-quit"]
        return try await !tools.run(["find", "-L"] + directories + search).isEmpty
    }

    /// A `trust` rule that only `listen_addresses` keeps other hosts from using. A member listens on all addresses.
    var hiddenTrustRule: String? {
        let listen = generatedConfiguration["postgresql"]?["listen"]?.string ?? ""
        if ["*:", "0.0.0.0:"].contains(where: listen.hasPrefix) { return nil }
        let localAddresses = ["samehost", "localhost", "::1/128", "127.0.0.1/32", "127.0.0.0/8"]
        return (generatedConfiguration["postgresql"]?["pg_hba"]).stringArray.first { line in
            HBARule(line).map { $0.method == "trust" && !localAddresses.contains($0.address) } == true
        }
    }

    var dataDirectory: FilePath { FilePath(generatedConfiguration["postgresql"]?["data_dir"]?.string ?? "") }
    var binDirectory: FilePath { FilePath(generatedConfiguration["postgresql"]?["bin_dir"]?.string ?? "") }

    /// Replaces the parameters and authentication rules of a new cluster with those of the adopted server.
    func apply(to tree: inout JSONObject) {
        var shared = generatedConfiguration["bootstrap"]?["dcs"]?["postgresql"]?["parameters"]?.object ?? [:]
        var local = generatedConfiguration["postgresql"]?["parameters"]?.object ?? [:]
        // A server that already uses TLS keeps the certificate that its clients trust.
        let keepsCertificate = shared["ssl"] == "on" || shared["ssl"] == true
        if keepsCertificate { local.apply(patch: ["ssl_cert_file": "server.crt", "ssl_key_file": "server.key"]) }
        // Keep custom parameters (names with a dot) in the dynamic configuration, even if they look node-specific,
        // because they belong to the application.
        for (name, value) in shared.pairs where MemberConfigurationBuilder.isNodeSpecific(name) && !name.contains(".") {
            shared[name] = .none
            // Drop these two parameters, because only Debian's service creates and uses their paths.
            if ["external_pid_file", "stats_temp_directory"].contains(name) { continue }
            if keepsCertificate || !name.hasPrefix("ssl") { local[name] = value }
        }
        // pg_rewind needs `wal_log_hints` to rewind a former primary.
        shared["wal_log_hints"] = "on"
        let rules = [
            "host all \(Self.superuser) all scram-sha-256", "hostssl replication \(Self.replicator) all scram-sha-256",
        ]
        tree.apply(patch: [
            "bootstrap": ["initdb": .null, "dcs": ["postgresql": ["parameters": .object(shared)]]],
            "postgresql": [
                "authentication": [
                    "superuser": ["username": .string(Self.superuser)],
                    "replication": ["username": .string(Self.replicator)],
                ],
                "pg_hba": JSON(strings: rules + (generatedConfiguration["postgresql"]?["pg_hba"]).stringArray),
                "pg_ident": generatedConfiguration["postgresql"]?["pg_ident"] ?? .null, "parameters": .object(local),
            ],
        ])
        if !replicationSlotNames.isEmpty {
            tree.set(
                .array(replicationSlotNames.map { ["name": .string($0)] }), at: ["bootstrap", "dcs", "ignore_slots"])
        }
    }
}
