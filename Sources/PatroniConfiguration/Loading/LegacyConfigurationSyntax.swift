// Converts legacy forms of the configuration file that Patroni still accepts (CFG-029 to CFG-031).

import PatroniSupport

enum LegacyConfigurationSyntax {
    /// Returns the same configuration in its current form.
    static func convertedToCurrentSyntax(_ tree: JSONObject) -> JSONObject {
        var tree = tree
        for section in ["restapi", "ctl"] { rewriteCredentials(of: section, in: &tree) }
        if let exhibitor = tree.value("zookeeper.exhibitor") {
            tree["exhibitor"] = exhibitor
            tree["zookeeper"] = nil
        }
        for section in ["etcd", "etcd3"] {
            guard var dcs = tree[section]?.object, dcs["srv"] == nil,
                let domain = dcs["discovery_srv"] ?? dcs["srv_domain"]
            else { continue }
            dcs["srv"] = domain
            tree[section] = .object(dcs)
        }
        guard var postgres = tree["postgresql"]?.object else { return tree }
        if tree["name"] == nil, let name = postgres["name"] { tree["name"] = name }
        let rewind = postgres["pg_rewind"]
        if postgres["authentication"] == nil, postgres["replication"] != nil || postgres["superuser"] != nil {
            postgres["use_pg_rewind"] = .bool(rewind != nil)
            var users = JSONObject()
            for user in ["replication", "superuser"] { users[user] = postgres[user] }
            postgres["authentication"] = .object(users)
        }
        if let rewind, var users = postgres["authentication"]?.object, users["superuser"] == nil {
            users["superuser"] = rewind
            postgres["authentication"] = .object(users)
        }
        tree["postgresql"] = .object(postgres)
        return tree
    }

    /// Converts the legacy form `auth: user:password` (CFG-027).
    private static func rewriteCredentials(of section: String, in tree: inout JSONObject) {
        guard var settings = tree[section]?.object, settings["authentication"] == nil, let text = settings["auth"]
        else { return }
        let parts = (text.string ?? "").split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
        settings["authentication"] = [
            "username": .string(String(parts.first ?? "")),
            "password": .string(parts.count > 1 ? String(parts[1]) : ""),
        ]
        tree[section] = .object(settings)
    }
}
