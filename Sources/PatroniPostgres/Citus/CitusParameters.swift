// The PostgreSQL parameters that Citus requires (HA-329).

import PatroniConfiguration

extension Parameters {
    /// Returns the parameters adjusted for Citus. `localHost` is the host at which the agent reaches this server, or
    /// nil for libpq's default.
    func adjustedForCitus(localHost: String?) -> Parameters {
        var result = self
        let libraries = (self["shared_preload_libraries"] ?? "").split(separator: ",").map(\.trimmed)
        // Citus must be the first preloaded library.
        result["shared_preload_libraries"] =
            (["citus"] + libraries.filter { !$0.isEmpty && $0 != "citus" }).joined(separator: ",")
        // Allow two prepared transactions per connection, because writes to several nodes use two-phase commit.
        if self["max_prepared_transactions"] == "0", let maxConnections = self["max_connections"].flatMap({ Int($0) }) {
            result["max_prepared_transactions"] = String(maxConnections * 2)
        }
        // Shards are moved by logical replication.
        result["wal_level"] = "logical"
        result["citus.local_hostname"] = localHost ?? "localhost"
        return result
    }
}
