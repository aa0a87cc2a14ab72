// Consul's JSON: keys as it shows them, and transactions (DCS-114).

import PatroniClusterModel
import PatroniDCSCore
import PatroniHTTP
import PatroniSupport

/// One key. Its session is the one that holds its lock.
struct ConsulKey: Sendable, Hashable {
    var path: String
    var found: FoundKey

    init?(_ json: JSON) {
        guard let path = json["Key"]?.string, let modified = json["ModifyIndex"]?.int else { return nil }
        self.path = path
        let value = json["Value"]?.string.flatMap(Base64.decode) ?? []
        found = FoundKey(
            StoredKey(
                value: String(decoding: value, as: UTF8.self), version: KeyVersion(modified),
                session: json["Session"]?.string),
            created: json["CreateIndex"]?.int ?? 0)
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

    static func isAbsent(_ path: String) -> Self { Self("check-not-exists", path) }
    static func hasVersion(_ path: String, _ version: Int64) -> Self {
        Self("check-index", path, ["Index": .int(version)])
    }
    /// A key that a session has locked keeps its lock.
    static func set(_ path: String, _ value: String, at now: Moment) -> Self {
        Self("set", path, entry(value, now))
    }
    /// Sets a key that is deleted with the session. Refused when another session has locked it.
    static func lock(_ path: String, _ value: String, _ session: String, at now: Moment) -> Self {
        Self("lock", path, entry(value, now, session))
    }
    /// Sets the key and releases its lock: it outlives the session.
    static func unlock(_ path: String, _ value: String, _ session: String, at now: Moment) -> Self {
        Self("unlock", path, entry(value, now, session))
    }

    /// Consul skips a write that changes nothing, and the key keeps its version. But a rewritten `/sync` needs a new version,
    /// or standbys take over from a primary that is alive. So every write has other flags, which have no other use.
    private static func entry(_ value: String, _ now: Moment, _ session: String? = nil) -> JSONObject {
        var entry: JSONObject = ["Value": .string(Base64.encode(value)), "Flags": .int(max(0, now.nanoseconds))]
        entry["Session"] = session.map(JSON.string)
        return entry
    }
    static func delete(_ path: String) -> Self { Self("delete", path) }
    static func deleteAll(below path: String) -> Self { Self("delete-tree", path) }
}

/// What became of a transaction.
enum ConsulVerdict: Sendable {
    /// The keys that were written.
    case done([ConsulKey])
    /// A condition did not hold.
    case refused
    /// The token lacks a right. Consul says so in the same form as of a condition that did not hold.
    case denied(String)
    case sessionLost
    /// Another session has locked the key.
    case isLocked
    /// Right after the end of a session its keys can't be locked for a moment.
    case tooEarly

    init(_ answer: ConsulAnswer) {
        if answer.status == 200 {
            self = .done((answer.json["Results"]?.array ?? []).compactMap { $0["KV"].flatMap(ConsulKey.init) })
            return
        }
        let reasons = (answer.json["Errors"]?.array ?? []).compactMap { $0["What"]?.string }
        func says(_ text: String) -> Bool { reasons.contains { $0.contains(text) } }
        if let reason = reasons.first(where: { $0.contains("Permission denied") || $0.contains("ACL not found") }) {
            self = .denied(reason)
            return
        }
        self =
            says("invalid session")
            ? .sessionLost
            : says("already held") ? .isLocked : says("lock delay") ? .tooEarly : .refused
    }
}

/// Durations as Go writes them: `1m30s`, `15s`, `500ms`.
enum GoDuration {
    static func parse(_ text: some StringProtocol) -> Duration? {
        var total = Duration.zero
        var rest = text[...]
        while !rest.isEmpty {
            let digits = rest.prefix { $0.isNumber || $0 == "." }
            rest = rest.dropFirst(digits.count)
            let unit = rest.prefix { $0.isLetter }
            rest = rest.dropFirst(unit.count)
            guard let number = Double(digits), let seconds = units[String(unit)] else { return nil }
            total += .seconds(number * seconds)
        }
        return text.isEmpty ? nil : total
    }

    private static let units: [String: Double] = ["h": 3600, "m": 60, "s": 1, "ms": 0.001]
}
