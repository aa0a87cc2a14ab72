// Renders `patroni.yml` with its sections in a readable order and a comment above each value.

import PatroniConfiguration
import PatroniSupport

enum LocalConfigurationFile {
    static func text(_ tree: JSONObject) -> String {
        let order =
            ["scope", "namespace", "name", "restapi", "ctl"] + MemberConfigurationBuilder.dcsSectionNames + [
                "bootstrap", "postgresql",
            ]
        let keys = order.filter { tree[$0] != nil } + tree.keys.filter { !order.contains($0) }
        return """
            \(EditorJSONSchema.yamlLanguageServerComment)
            # This file is yours: no program writes it again. After a change: systemctl reload patroni.
            # What all members share is kept in the store: patronictl -c /etc/patroni edit-config.


            """
                + keys.map { commentedYAMLLines(for: tree[$0] ?? .null, at: [$0]).joined(separator: "\n") + "\n" }
                .joined(separator: "\n")
    }

    /// Renders one setting as YAML lines, preceded by its comment. The YAML library adds quotes where a string could
    /// otherwise be parsed as another type.
    private static func commentedYAMLLines(for value: JSON, at path: [String]) -> [String] {
        let key = path.last ?? ""
        guard let table = value.object, !table.isEmpty else {
            let entry = YAML.text(.object([key: value])).dropLast()
            return ["# " + comment(path)]
                + entry.split(separator: "\n", omittingEmptySubsequences: false).map(String.init)
        }
        let heading = YAML.text(.object([key: [:]])).dropLast(" {}\n".count)
        let inner = table.pairs.flatMap { commentedYAMLLines(for: $0.value, at: path + [$0.key]) }.map { "  " + $0 }
        return (comments[path.joined(separator: ".")].map { ["# " + $0] } ?? []) + [String(heading)] + inner
    }

    private static func comment(_ keys: [String]) -> String {
        let path = keys.joined(separator: ".")
        if let own = comments[path] { return own }
        let (settings, name) =
            path.hasPrefix("bootstrap.dcs.")
            ? (Schema.dynamicSettings, String(path.trimmingPrefix("bootstrap.dcs."))) : (Schema.localSettings, path)
        if let setting = settings.first(where: { $0.path == name }) { return setting.help }
        return keys.contains("parameters")
            ? "A parameter of PostgreSQL, as the server had it that this one comes from."
            : "As on the machine that has invited this one."
    }

    /// Comments for the settings whose schema help does not explain the chosen value.
    private static let comments = [
        "restapi": "Health checks, the dashboard, and the commands of patronictl.",
        "restapi.certfile": "This machine's certificate and key; patroni-care renews them.",
        "restapi.authentication": "The login for changes, the same on all members. Reading needs none.",
        "ctl": "How this member and patronictl check the other members.",
        "etcd3": "The store through which the members agree.",
        "bootstrap": "Counts once, when the cluster is created.",
        "bootstrap.initdb": "How the data directory was made.",
        "postgresql": "The server that this member runs.",
        "postgresql.authentication": "The agent's logins, the same on all members.",
        "postgresql.pg_hba":
            "The rules of pg_hba.conf. They override edit-config. Run patroni preflight after a change.",
        "postgresql.parameters": "Parameters for this machine alone.",
        "postgresql.parameters.unix_socket_directories": "The agent connects to its own server through this directory.",
        "postgresql.parameters.ssl": "Clients and standbys may encrypt their connections.",
        "postgresql.parameters.ssl_cert_file": "The certificate that PostgreSQL shows to them.",
        "postgresql.parameters.ssl_key_file": "Its key.",
    ]
}
