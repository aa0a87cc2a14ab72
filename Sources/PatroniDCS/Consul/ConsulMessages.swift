// Consul's JSON formats for keys and transactions (DCS-114).

import PatroniClusterModel
import PatroniDCSCore
import PatroniHTTP
import PatroniSupport

/// A key in Consul's KV store. `entry.stored.session` is the Consul session that has locked the key.
struct ConsulKey: Sendable, Hashable {
    var path: String
    var entry: ExistingKey

    init?(_ json: JSON) {
        guard let path = json["Key"]?.string, let modified = json["ModifyIndex"]?.int else { return nil }
        self.path = path
        let value = json["Value"]?.string.flatMap(Base64.decode) ?? []
        entry = ExistingKey(
            StoredKey(
                value: String(decoding: value, as: UTF8.self), version: KeyVersion(modified),
                session: json["Session"]?.string),
            creationRevision: json["CreateIndex"]?.int ?? 0)
    }
}

/// One operation of a transaction.
struct ConsulOperation: Sendable {
    let json: JSON

    private init(_ verb: String, _ path: String, _ more: JSONObject = [:]) {
        var body: JSONObject = ["Verb": .string(verb), "Key": .string(path)]
        for (key, value) in more.pairs { body[key] = value }
        json = ["KV": .object(body)]
    }

    static func checkAbsent(_ path: String) -> Self { Self("check-not-exists", path) }
    static func checkVersion(of path: String, is version: Int64) -> Self {
        Self("check-index", path, ["Index": .int(version)])
    }
    /// Sets the value. If a session has locked the key, the lock remains.
    static func set(_ path: String, to value: String, at now: Moment) -> Self {
        Self("set", path, writeFields(value: value, at: now))
    }
    /// Sets a key that is deleted when the session ends. Fails if another session has locked the key.
    static func setAndLock(_ path: String, to value: String, session: String, at now: Moment) -> Self {
        Self("lock", path, writeFields(value: value, at: now, session: session))
    }
    /// Sets the key and releases its lock, so that the key outlives the session.
    static func setAndUnlock(_ path: String, to value: String, session: String, at now: Moment) -> Self {
        Self("unlock", path, writeFields(value: value, at: now, session: session))
    }

    /// Builds the JSON fields of a write. `Flags` gets a unique value to force a new key version, because Consul skips
    /// a write that changes nothing. The leader depends on this when it rewrites `/sync` unchanged: without a new
    /// version, replicas would take over from a live primary.
    private static func writeFields(value: String, at now: Moment, session: String? = nil) -> JSONObject {
        var entry: JSONObject = ["Value": .string(Base64.encode(value)), "Flags": .int(max(0, now.nanoseconds))]
        entry["Session"] = session.map(JSON.string)
        return entry
    }
    static func delete(_ path: String) -> Self { Self("delete", path) }
    static func deleteAll(below path: String) -> Self { Self("delete-tree", path) }
}

/// The result of a Consul transaction.
enum ConsulTransactionResult: Sendable {
    /// The transaction was committed and wrote these keys.
    case committed([ConsulKey])
    /// A condition did not hold.
    case conditionFailed
    /// The token lacks a permission. Consul reports this in the same format as a failed condition.
    case permissionDenied(String)
    case sessionLost
    /// Another session has locked the key.
    case lockedByOtherSession
    /// Consul's lock delay is active: for a short time after a session ends, the keys that it held cannot be locked.
    case blockedByLockDelay

    init(_ response: ConsulResponse) {
        if response.status == 200 {
            self = .committed((response.json["Results"]?.array ?? []).compactMap { $0["KV"].flatMap(ConsulKey.init) })
            return
        }
        let reasons = (response.json["Errors"]?.array ?? []).compactMap { $0["What"]?.string }
        func hasError(_ text: String) -> Bool { reasons.contains { $0.contains(text) } }
        if let reason = reasons.first(where: { $0.contains("Permission denied") || $0.contains("ACL not found") }) {
            self = .permissionDenied(reason)
            return
        }
        self =
            hasError("invalid session")
            ? .sessionLost
            : hasError("already held")
                ? .lockedByOtherSession : hasError("lock delay") ? .blockedByLockDelay : .conditionFailed
    }
}

/// Parses durations in Go's format: `1m30s`, `15s`, `500ms`.
enum GoDuration {
    static func parse(_ text: some StringProtocol) -> Duration? {
        var total = Duration.zero
        var rest = text[...]
        while !rest.isEmpty {
            let digits = rest.prefix { $0.isNumber || $0 == "." }
            rest = rest.dropFirst(digits.count)
            let unit = rest.prefix { $0.isLetter }
            rest = rest.dropFirst(unit.count)
            guard let number = Double(digits), let seconds = secondsPerUnit[String(unit)] else { return nil }
            total += .seconds(number * seconds)
        }
        return text.isEmpty ? nil : total
    }

    private static let secondsPerUnit: [String: Double] = ["h": 3600, "m": 60, "s": 1, "ms": 0.001]
}
