// etcd's JSON gateway: what requests look like and how answers are read (DCS-088 to DCS-094).

import PatroniClusterModel
import PatroniDCSCore
import PatroniHTTP
import PatroniSupport

/// The bodies of requests. Keys and values are base64.
enum EtcdRequest {
    static func key(_ path: String) -> JSONObject { ["key": .string(Base64.encode(path))] }

    static func prefix(_ path: ClusterPath) -> JSONObject {
        ["key": .string(Base64.encode(path.prefix)), "range_end": .string(Base64.encode(path.end))]
    }

    /// A serializable answer comes from the asked server alone, and may be a little outdated.
    static func range(_ path: ClusterPath, isSerializable: Bool) -> JSONObject {
        var body = prefix(path)
        if isSerializable { body["serializable"] = true }
        return body
    }

    /// One key that was written after `revision`, if there is any, and the number of all keys.
    static func changes(_ path: ClusterPath, after revision: Int64) -> JSONObject {
        var body = prefix(path)
        body["min_mod_revision"] = .string(String(revision + 1))
        body["keys_only"] = true
        body["limit"] = "1"
        return body
    }

    static func put(_ path: String, _ value: String, lease: String?) -> JSONObject {
        var body = key(path)
        body["value"] = .string(Base64.encode(value))
        body["lease"] = lease.map(JSON.string)
        return body
    }

    /// One condition on one key, the operations if it holds, and a read of that key if it doesn't.
    static func transaction(
        if compare: JSONObject?, then operations: [JSONObject], otherwise: JSONObject
    ) -> JSONObject {
        [
            "compare": .array(compare.map { [.object($0)] } ?? []), "success": .array(operations.map(JSON.object)),
            "failure": [.object(otherwise)],
        ]
    }

    /// What has to hold for a transaction's operations.
    static func compare(_ path: String, _ condition: WriteCondition) -> JSONObject? {
        var compare = key(path)
        switch condition {
        case .always: return nil
        case .absent:
            compare["target"] = "CREATE"
            compare["create_revision"] = "0"
        case .version(let version):
            compare["target"] = "MOD"
            compare["mod_revision"] = .string(version.text)
        case .value(let value):
            compare["target"] = "VALUE"
            compare["value"] = .string(Base64.encode(value))
        }
        return compare
    }

    static func watch(_ path: ClusterPath, from revision: Int64) -> JSONObject {
        var create = prefix(path)
        create["start_revision"] = .string(String(revision))
        create["progress_notify"] = true
        return ["create_request": .object(create)]
    }
}

/// One key as etcd shows it.
struct EtcdKey: Sendable, Hashable {
    var path: String
    var value: String
    var created: Int64
    var modified: Int64
    var lease: String?

    /// Nil when the JSON is no key. etcd leaves out zeros and empty texts (DCS-090).
    init?(_ json: JSON) {
        guard let path = json["key"]?.string.flatMap(Base64.decode) else { return nil }
        self.path = String(decoding: path, as: UTF8.self)
        value = String(decoding: json["value"]?.string.flatMap(Base64.decode) ?? [], as: UTF8.self)
        created = json["create_revision"]?.number64 ?? 0
        modified = json["mod_revision"]?.number64 ?? 0
        lease = json["lease"]?.number64.flatMap { $0 == 0 ? nil : String($0) }
    }

    var stored: StoredKey { StoredKey(value: value, version: KeyVersion(modified), session: lease) }
}

/// What every answer begins with.
struct EtcdHeader: Sendable, Hashable {
    var cluster: String
    var revision: Int64
    var term: Int64

    init?(_ json: JSON?) {
        guard let json, let cluster = json["cluster_id"]?.string else { return nil }
        self.cluster = cluster
        revision = json["revision"]?.number64 ?? 0
        term = json["raft_term"]?.number64 ?? 0
    }
}

/// What became of a transaction.
struct EtcdTransaction: Sendable {
    var succeeded: Bool
    var revision: Int64
    /// The key as it was found, when the condition did not hold.
    var found: EtcdKey?

    init(_ json: JSON) {
        revision = EtcdHeader(json["header"])?.revision ?? 0
        succeeded = json["succeeded"]?.bool ?? false
        guard !succeeded else { return }
        // The failure branch of a transaction is one operation: a read of the key (DCS-098).
        found = json["responses"]?.array?.first?["response_range"]?["kvs"]?.array?.first.flatMap(EtcdKey.init)
    }
}

/// An error as the gateway reports it, in all the forms it has had (DCS-107).
struct EtcdRefusal: Error, Sendable, Hashable {
    var code: Int
    var message: String

    init?(_ json: JSON) {
        guard json["error"] != nil || json["Error"] != nil || json["code"] != nil else { return nil }
        let inner = json["error"] ?? json["Error"]
        let source = inner?.object == nil ? json : inner ?? json
        code = Int(clamping: (source["grpc_code"] ?? source["code"] ?? source["Code"])?.number64 ?? 2)
        message = source["message"]?.string ?? inner?.string ?? "error \(code)"
    }

    var isLeaseLost: Bool { code == EtcdCode.notFound && message.contains("lease not found") }
    var isCompacted: Bool { code == EtcdCode.outOfRange || message.contains("compacted") }
    /// The token is missing, outdated or lacks a right: a new one may help (DCS-105).
    var asksForToken: Bool {
        code == EtcdCode.unauthenticated || code == EtcdCode.permissionDenied || message.contains("user name is empty")
            || message.contains("revision of auth store is old") || message.contains("auth revision")
    }
}

/// The codes of gRPC that matter here.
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
    /// A 64-bit number, which the gateway writes as text.
    var number64: Int64? { int ?? string.flatMap { Int64($0) } }
}
