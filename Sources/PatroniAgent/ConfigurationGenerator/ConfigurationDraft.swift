// Generates an initial configuration file with the values that can be detected, and `#FIXME` for those that the
// administrator must supply (CFG-306 to CFG-317).

import Glibc
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage

struct ConfigurationDraft {
    static let placeholder = PostgresUser.placeholder

    var tree: JSONObject
    /// Further steps for the administrator, each written as a comment.
    var administratorNotes: [String] = []

    /// Creates a draft configuration for a new cluster on this host (CFG-308). `address` is this host's externally
    /// reachable IP address. If `address` is nil, the draft advertises the host name and listens on all addresses.
    /// `version` is the PostgreSQL major version, or nil if PostgreSQL is not installed.
    init(host: String = SystemInfo.hostName, address: String?, version: Int? = nil, binaries: FilePath = "") {
        let (own, listen) = (address ?? host, address ?? "0.0.0.0")
        let version = version ?? .max
        let method = version < 10 ? "md5" : "scram-sha-256"
        var users: JSONObject = [
            "superuser": Self.placeholderCredentials(for: "postgres"),
            "replication": Self.placeholderCredentials(for: "replicator"),
        ]
        if version >= 11 { users["rewind"] = Self.placeholderCredentials(for: "rewinder") }
        var parameters = JSONObject(
            AgentControlledParameter.all.compactMap { parameter in parameter.defaultValue.map { (parameter.name, $0) } }
        )
        parameters["wal_level"] = "replica"
        // Set `max_locks_per_transaction` to 64 unless the version is known to be 19 or later. PostgreSQL 19 counts
        // locks differently and defaults to 128.
        if version < 19 || version == .max { parameters["max_locks_per_transaction"] = 64 }
        if version < 13 { parameters["wal_keep_segments"] = 8 } else { parameters["wal_keep_size"] = "128MB" }
        tree = [
            "scope": .string(Self.placeholder), "name": .string(host),
            "restapi": [
                "listen": .string("\(listen):8008"), "connect_address": .string("\(own):8008"),
                "authentication": Self.placeholderCredentials(for: "admin"),
            ],
            "bootstrap": [
                "dcs": [
                    "ttl": 30, "loop_wait": 10, "retry_timeout": 10, "maximum_lag_on_failover": 1_048_576,
                    "synchronous_mode": "quorum",
                    "postgresql": [
                        "use_pg_rewind": true, "use_slots": true, "max_slot_wal_keep_percent": 25,
                        "parameters": .object(parameters),
                    ],
                ],
                "initdb": [["encoding": "UTF8"], "data-checksums"],
            ],
            "postgresql": [
                "listen": .string("\(listen):5432"), "connect_address": .string("\(own):5432"),
                "data_dir": .string(Self.placeholder), "bin_dir": .string(binaries.string),
                "authentication": .object(users),
                "pg_hba": [
                    "local all all peer", .string("host all all all \(method)"),
                    .string("host replication replicator all \(method)"),
                ],
                "parameters": ["password_encryption": .string(method)],
            ],
            "tags": ["failover_priority": 1, "noloadbalance": false, "clonefrom": false, "nosync": false],
        ]
    }

    private static func placeholderCredentials(for name: String) -> JSON {
        ["username": .string(name), "password": .string(placeholder)]
    }

    /// `PATRONI_*` variables override guessed values.
    mutating func applyEnvironmentSettings(_ environment: JSONObject) {
        tree.apply(patch: environment)
        let stores = ["consul", "embedded", "etcd", "etcd3", "exhibitor", "kubernetes", "zookeeper"]
        if !stores.contains(where: { tree[$0] != nil }) { tree["etcd3"] = ["host": .string(Self.placeholder)] }
    }

    /// The file contents, with the sections in a natural reading order.
    var text: String {
        let order = ["scope", "namespace", "name", "log", "restapi", "ctl"]
        let last = ["bootstrap", "postgresql", "watchdog", "tags"]
        let others = tree.keys.filter { !(order + last).contains($0) }
        let sections = (order + others + last).compactMap { key in
            tree[key].map { YAML.text(.object([key: $0])) }
        }
        let reference =
            FileReading.exists(EditorJSONSchema.installedPath) ? EditorJSONSchema.yamlLanguageServerComment + "\n" : ""
        return """
            \(reference)# Replace every \(Self.placeholder), and then check this file with \
            "patroni --validate-config" and "patroni preflight".
            # The bootstrap section is used only once, when the cluster is created.
            # After that, change the settings under bootstrap.dcs with "patronictl edit-config".
            \(administratorNotes.map { "# \($0)\n" }.joined())\(sections.joined(separator: "\n"))
            """
    }

    /// Writes the file, or prints it if `path` is nil. It can contain passwords, so only its owner can read it.
    func write(to path: FilePath?) throws(FileError) {
        guard let path else { return Output.write(text, to: STDOUT_FILENO) }
        var directory = FilePath(root: path.root)
        for part in path.components.dropLast() {
            directory.append(part)
            if !FileReading.exists(directory), mkdir(directory.string, 0o755) != 0 {
                throw FileError("create directory", directory, .last)
            }
        }
        try AtomicFile.write(path, text, mode: 0o600)
    }
}
