// Rows of `pg_dist_node`, the Citus table of node addresses, and the function calls that change them (HA-334).

import PatroniClusterModel
import PatroniSupport

/// A row of `pg_dist_node`. The ID and role of a row never change, so when two nodes swap roles, their addresses are
/// swapped between the rows.
struct CitusNodeRow: Sendable, Hashable {
    var id: Int
    var group: Int
    var address: Endpoint
    var isPrimary: Bool

    static let query = "SELECT nodeid, groupid, nodename, nodeport, noderole FROM pg_catalog.pg_dist_node"

}

extension CitusNodeRow {

    init?(_ row: SQLRow) {
        guard let id = row[0].flatMap({ Int($0) }), let group = row[1].flatMap({ Int($0) }), let host = row[2],
            let port = row[3].flatMap({ Int($0) })
        else { return nil }
        self.init(id: id, group: group, address: Endpoint(host: host, port: port), isPrimary: row[4] == "primary")
    }
}

/// A call to a Citus function that changes `pg_dist_node`.
enum CitusNodeChange: Sendable, Hashable {
    case add(Endpoint, group: Int, isPrimary: Bool)
    case updateAddress(id: Int, to: Endpoint)
    case remove(Endpoint)

    /// Returns the SQL for the change. `cooldown` is how long statements that use the node may run before Citus
    /// terminates them.
    func statement(cooldown: Duration) -> (sql: String, parameters: [String?]) {
        switch self {
        case .add(let endpoint, let group, let isPrimary):
            (
                "SELECT pg_catalog.citus_add_node($1, $2, $3, $4, 'default')",
                [endpoint.host, String(endpoint.port), String(group), isPrimary ? "primary" : "secondary"]
            )
        case .updateAddress(let id, let endpoint):
            (
                "SELECT pg_catalog.citus_update_node($1, $2, $3, true, $4)",
                [String(id), endpoint.host, String(endpoint.port), String(cooldown.inNanoseconds / 1_000_000)]
            )
        case .remove(let endpoint):
            ("SELECT pg_catalog.citus_remove_node($1, $2)", [endpoint.host, String(endpoint.port)])
        }
    }
}
