// The etcd keys through which the maintenance services of different nodes communicate.

import PatroniHTTP
import PatroniSupport

/// Reads and writes the etcd keys of the maintenance services. Each node has at most one key of each kind. Every etcd
/// client can write these keys, so their values are untrusted.
struct MaintenanceKeys: Sendable {
    enum Kind: String, Sendable { case status, request, certificate }

    let admin: EtcdAdmin
    /// The client URL of a voter.
    let etcdURL: String

    /// Returns a prefix outside every cluster's path, so that agents never see these keys.
    private static func keyPrefix(for kind: Kind) -> String { "/patroni-machines/maintenance/\(kind.rawValue)" }

    private static func key(_ kind: Kind, _ node: String) -> JSON {
        .string(Base64.encode("\(keyPrefix(for: kind))/\(node)"))
    }

    /// Returns the values, keyed by node name.
    func valuesByNode(_ kind: Kind) async throws(NodeError) -> [String: String] {
        let prefix = Self.keyPrefix(for: kind)
        let range: JSONObject = [
            "key": Self.key(kind, ""), "range_end": .string(Base64.encode(prefix + "0")), "serializable": true,
        ]
        var values: [String: String] = [:]
        for row in try await admin.post(to: etcdURL, path: "kv/range", body: range, within: .seconds(3))["kvs"]?.array
            ?? []
        {
            let node = String(decoding: row["key"].base64Bytes.dropFirst(prefix.utf8.count + 1), as: UTF8.self)
            values[node] = String(decoding: row["value"].base64Bytes, as: UTF8.self)
        }
        return values
    }

    func put(_ kind: Kind, forNode node: String, value: String) async throws(NodeError) {
        try await admin.post(
            to: etcdURL, path: "kv/put", body: ["key": Self.key(kind, node), "value": .string(Base64.encode(value))])
    }

    func delete(_ kind: Kind, forNode node: String) async throws(NodeError) {
        try await admin.post(to: etcdURL, path: "kv/deleterange", body: ["key": Self.key(kind, node)])
    }
}

extension JSON? {
    /// The decoded bytes of a key or value in a response from etcd's gateway.
    var base64Bytes: [UInt8] { self?.string.flatMap(Base64.decode) ?? [] }
}
