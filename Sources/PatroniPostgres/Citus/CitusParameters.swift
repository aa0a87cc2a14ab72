// What Citus wants of PostgreSQL's settings (HA-329).

import PatroniConfiguration

extension Parameters {
    /// `localHost`: where the agent reaches this server; nil: at libpq's default.
    func suitingCitus(localHost: String?) -> Parameters {
        var result = self
        let libraries = (self["shared_preload_libraries"] ?? "").split(separator: ",").map(\.trimmed)
        // Citus insists on being the first library.
        result["shared_preload_libraries"] =
            (["citus"] + libraries.filter { !$0.isEmpty && $0 != "citus" }).joined(separator: ",")
        // Two for every connection: a change of several nodes is committed in two phases.
        if self["max_prepared_transactions"] == "0", let most = self["max_connections"].flatMap({ Int($0) }) {
            result["max_prepared_transactions"] = String(most * 2)
        }
        // Shards are moved by logical replication.
        result["wal_level"] = "logical"
        result["citus.local_hostname"] = localHost ?? "localhost"
        return result
    }
}
