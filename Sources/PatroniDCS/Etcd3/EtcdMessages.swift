// The request and response formats of etcd's JSON gateway (DCS-088 to DCS-094).

import PatroniClusterModel
import PatroniDCSCore
import PatroniHTTP
import PatroniSupport

/// Builds request bodies. Keys and values are Base64-encoded.
enum EtcdRequest {
    static func key(_ path: String) -> JSONObject { ["key": .string(Base64.encode(path))] }

    static func keyRange(under path: ClusterPath) -> JSONObject {
        ["key": .string(Base64.encode(path.prefix)), "range_end": .string(Base64.encode(path.rangeEnd))]
    }

    /// Builds a request for all keys of the cluster. A serializable read is served by a single server and might be
    /// slightly stale.
    static func readAllKeys(under path: ClusterPath, isSerializable: Bool) -> JSONObject {
        var body = keyRange(under: path)
        if isSerializable { body["serializable"] = true }
        return body
    }

    /// Builds a request that detects changes cheaply. The response contains the total number of keys, and at most one
    /// key that was written after `revision`.
    static func checkForChanges(under path: ClusterPath, afterRevision revision: Int64) -> JSONObject {
        var body = keyRange(under: path)
        body["min_mod_revision"] = .string(String(revision + 1))
        body["keys_only"] = true
        body["limit"] = "1"
        return body
    }

    static func put(_ path: String, value: String, lease: String?) -> JSONObject {
        var body = key(path)
        body["value"] = .string(Base64.encode(value))
        body["lease"] = lease.map(JSON.string)
        return body
    }

    /// Builds a transaction with one condition on one key. It runs `operations` if the condition holds, and reads that
    /// key otherwise.
    static func transaction(
        if compare: JSONObject?, then operations: [JSONObject], otherwise: JSONObject
    ) -> JSONObject {
        [
            "compare": .array(compare.map { [.object($0)] } ?? []), "success": .array(operations.map(JSON.object)),
            "failure": [.object(otherwise)],
        ]
    }

    /// Returns the comparison for a transaction, or nil if the write is unconditional.
    static func compare(_ path: String, _ condition: WriteCondition) -> JSONObject? {
        var compare = key(path)
        switch condition {
        case .always: return nil
        case .keyAbsent:
            compare["target"] = "CREATE"
            compare["create_revision"] = "0"
        case .versionEquals(let version):
            compare["target"] = "MOD"
            compare["mod_revision"] = .string(version.text)
        case .valueEquals(let value):
            compare["target"] = "VALUE"
            compare["value"] = .string(Base64.encode(value))
        }
        return compare
    }

    static func watch(_ path: ClusterPath, from revision: Int64) -> JSONObject {
        var create = keyRange(under: path)
        create["start_revision"] = .string(String(revision))
        create["progress_notify"] = true
        return ["create_request": .object(create)]
    }
}

/// A key in an etcd response.
struct EtcdKey: Sendable, Hashable {
    var path: String
    var value: String
    var creationRevision: Int64
    var modificationRevision: Int64
    var lease: String?

    /// Returns nil if the JSON does not describe a key. Missing fields get defaults, because etcd omits zeros and empty
    /// strings (DCS-090).
    init?(_ json: JSON) {
        guard let path = json["key"]?.string.flatMap(Base64.decode) else { return nil }
        self.path = String(decoding: path, as: UTF8.self)
        value = String(decoding: json["value"]?.string.flatMap(Base64.decode) ?? [], as: UTF8.self)
        creationRevision = json["create_revision"]?.int64FromNumberOrString ?? 0
        modificationRevision = json["mod_revision"]?.int64FromNumberOrString ?? 0
        lease = json["lease"]?.int64FromNumberOrString.flatMap { $0 == 0 ? nil : String($0) }
    }

    var stored: StoredKey { StoredKey(value: value, version: KeyVersion(modificationRevision), session: lease) }
}

/// The header that every etcd response includes.
struct EtcdHeader: Sendable, Hashable {
    var clusterID: String
    var revision: Int64
    var raftTerm: Int64

    init?(_ json: JSON?) {
        guard let json, let cluster = json["cluster_id"]?.string else { return nil }
        self.clusterID = cluster
        revision = json["revision"]?.int64FromNumberOrString ?? 0
        raftTerm = json["raft_term"]?.int64FromNumberOrString ?? 0
    }
}

/// The result of an etcd transaction.
struct EtcdTransactionResult: Sendable {
    var succeeded: Bool
    var revision: Int64
    /// The current state of the key, if the condition failed.
    var existingKey: EtcdKey?

    init(_ json: JSON) {
        revision = EtcdHeader(json["header"])?.revision ?? 0
        succeeded = json["succeeded"]?.bool ?? false
        guard !succeeded else { return }
        // The failure branch of a transaction is one operation: a read of the key (DCS-098).
        existingKey = json["responses"]?.array?.first?["response_range"]?["kvs"]?.array?.first.flatMap(EtcdKey.init)
    }
}

/// An error from etcd's JSON gateway, in any of the formats that etcd versions have used (DCS-107).
struct EtcdAPIError: Error, Sendable, Hashable {
    var code: Int
    var message: String

    init?(_ json: JSON) {
        guard json["error"] != nil || json["Error"] != nil || json["code"] != nil else { return nil }
        let inner = json["error"] ?? json["Error"]
        let source = inner?.object == nil ? json : inner ?? json
        code = Int(clamping: (source["grpc_code"] ?? source["code"] ?? source["Code"])?.int64FromNumberOrString ?? 2)
        message = source["message"]?.string ?? inner?.string ?? "error \(code)"
    }

    var isLeaseLost: Bool { code == EtcdCode.notFound && message.contains("lease not found") }
    var isCompacted: Bool { code == EtcdCode.outOfRange || message.contains("compacted") }
    /// Whether authenticating again might fix this error, because the token is missing, has expired or lacks a
    /// permission (DCS-105).
    var requiresNewToken: Bool {
        code == EtcdCode.unauthenticated || code == EtcdCode.permissionDenied || message.contains("user name is empty")
            || message.contains("revision of auth store is old") || message.contains("auth revision")
    }
}

/// The gRPC status codes that this client handles.
enum EtcdCode {
    static let unknown = 2
    static let deadlineExceeded = 4
    static let notFound = 5
    static let permissionDenied = 7
    static let resourceExhausted = 8
    static let failedPrecondition = 9
    static let outOfRange = 11
    static let unavailable = 14
    static let unauthenticated = 16
}

extension JSON {
    /// The value as a 64-bit integer. etcd's JSON gateway encodes such integers as strings.
    var int64FromNumberOrString: Int64? { int ?? string.flatMap { Int64($0) } }
}
