// A member's tags and their interpretation.

import PatroniSupport

/// The tags of one member in the order of its configuration file.
package struct Tags: Sendable, Hashable, Codable {
    package var values: JSONObject

    private enum CodingKeys: String, CodingKey { case values }

    package init(_ values: JSONObject = JSONObject()) { self.values = values }

    private func flag(_ key: String) -> Bool? {
        guard let value = values[key] else { return nil }
        return Self.parseBoolean(value)
    }

    /// Parses a boolean as leniently as Patroni does (CFG-036). Returns nil if the value is not a boolean.
    package static func parseBoolean(_ value: JSON) -> Bool? {
        let text: String
        switch value {
        case .bool(let value): return value
        case .int(let value): text = String(value)
        case .string(let value): text = value.lowercased()
        default: return nil
        }
        switch text {
        case "on", "true", "yes", "1": return true
        case "off", "false", "no", "0": return false
        default: return nil
        }
    }

    private func priority(_ key: String) -> Int? {
        switch values[key] {
        case .string(let text): Int(text)
        case let value?: value.int.map { Int(clamping: $0) }
        case nil: nil
        }
    }

    /// Whether this member can become the leader (HA-340). `nofailover` takes precedence over `failover_priority`.
    package var isEligibleForPromotion: Bool {
        if let nofailover = flag("nofailover") { return !nofailover }
        return (priority("failover_priority") ?? 1) > 0
    }

    /// The tie-breaker between members at the same LSN (HA-339). It is 0 for a member tagged `nofailover`.
    package var failoverPriority: Int { flag("nofailover") == true ? 0 : priority("failover_priority") ?? 1 }

    /// Whether this member can be a synchronous standby. `nosync` takes precedence over `sync_priority` (HA-341).
    package var canBeSynchronous: Bool {
        if let nosync = flag("nosync") { return !nosync }
        return (priority("sync_priority") ?? 1) > 0
    }

    package var syncPriority: Int { flag("nosync") == true ? 0 : priority("sync_priority") ?? 1 }

    /// A copy of these tags with `nosync` set and `sync_priority` zero, so that the member cannot be a synchronous
    /// standby (HA-155).
    package var withNoSyncTag: Tags {
        var copy = self
        copy.values["nosync"] = true
        copy.values["sync_priority"] = 0
        return copy
    }

    package var isCloneSource: Bool { flag("clonefrom") ?? false }
    package var excludesLoadBalancing: Bool { flag("noloadbalance") ?? false }
    /// Whether the member restores WAL only from the archive and never streams (CFG-200).
    package var isArchiveOnly: Bool { flag("nostream") ?? false }
    /// The member to stream from, according to the `replicatefrom` tag (CFG-199).
    package var replicateFrom: MemberName? { values["replicatefrom"]?.string.map { MemberName($0) } }

    private static let builtInTagNames: Set<String> = [
        "clonefrom", "nofailover", "noloadbalance", "nosync", "nostream",
    ]

    /// The tags to publish in the member key. Built-in tags are omitted if they are false. However, a false
    /// `nofailover` is kept if `failover_priority` is set, and a false `nosync` is kept if `sync_priority` is set
    /// (CFG-202).
    package var valuesForMemberKey: JSONObject {
        JSONObject(
            values.pairs.filter { pair in
                guard Self.builtInTagNames.contains(pair.key), pair.value.isFalsy else { return true }
                if pair.key == "nofailover" { return values["failover_priority"] != nil }
                return pair.key == "nosync" && values["sync_priority"] != nil
            })
    }
}

extension JSON {
    /// Whether Python, and therefore Patroni, treats the value as false: null, false, zero or empty.
    package var isFalsy: Bool {
        switch self {
        case .null: true
        case .bool(let value): !value
        case .int(let value): value == 0
        case .double(let value): value == 0
        case .string(let value): value.isEmpty
        case .array(let value): value.isEmpty
        case .object(let value): value.isEmpty
        }
    }
}
