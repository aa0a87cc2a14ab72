// Determines which changed settings require a restart, for publication in the member key (CFG-277).

import PatroniConfiguration
import PatroniSupport

/// The current value of a setting and its value after a restart.
struct ParameterChange: Sendable, Hashable {
    var oldValue: String
    var newValue: String
}

/// The settings whose changes require a restart.
struct PendingRestart: Sendable, Hashable {
    private(set) var changes: [String: ParameterChange]

    init(_ changes: [String: ParameterChange] = [:]) { self.changes = changes }

    package subscript(name: String) -> ParameterChange? {
        get { changes[name] }
        set { changes[name] = newValue }
    }

    var isEmpty: Bool { changes.isEmpty }

    /// The value of `pending_restart_reason` (DCS-021), or nil if no restart is pending. It is served without credentials.
    var json: JSONObject? {
        guard !changes.isEmpty else { return nil }
        return JSONObject(
            changes.sorted { $0.key < $1.key }.map { name, change in
                func shown(_ value: String) -> JSON { .string(HarmlessSettings.masking(value, ofParameter: name)) }
                return (name, ["old_value": shown(change.oldValue), "new_value": shown(change.newValue)])
            })
    }
}

/// One row of `pg_settings`.
struct RunningParameter: Sendable, Hashable {
    var name: String
    var setting: String
    var unit: String?
    var type: String
    var context: String
    var sourceFile: String?

    var needsRestart: Bool { context == "postmaster" }
    var displayValue: String { ParameterNumber.formatted(setting, type: type, unit: unit) }
}

/// The changes that a configuration reload would make to the running server (CFG-275 to CFG-282).
struct ParameterDifference: Sendable, Hashable {
    /// Whether any setting differs, so that the file must be written and the server reloaded.
    var needsReload = false
    var pendingRestart = PendingRestart()
    /// The settings that the server does not recognize. They must not be written (CFG-267).
    var unrecognizedNames: [String] = []
    /// Messages for the agent's log.
    var messages: [String] = []

    /// Returns the setting names to query in pg_settings.
    static func namesToQuery(desired: Parameters, previous: Parameters) -> [String] {
        var names = Set((desired.names + previous.names).map { $0.lowercased() }.filter(isCompared))
        if names.contains("wal_buffers") { names.formUnion(["shared_buffers", "wal_segment_size", "wal_block_size"]) }
        return names.sorted()
    }

    /// Returns whether a setting takes part in the comparison. Recovery settings are compared separately, and
    /// `hot_standby` is excluded because only the agent sets it (CFG-279).
    private static func isCompared(_ name: String) -> Bool {
        !ParameterRules.isRecoverySetting(name) && name.lowercased() != "hot_standby"
    }

    /// Compares the desired and the previously written parameters with those of the running server.
    init(desired: Parameters, previous: Parameters, running: [RunningParameter]) {
        let rows = Dictionary(running.map { ($0.name.lowercased(), $0) }, uniquingKeysWith: { first, _ in first })
        for (name, value) in desired.sorted where Self.isCompared(name) {
            if let row = rows[name.lowercased()] {
                compare(row, with: value, previous: previous[name], rows)
            } else if name.contains(".") {
                if previous[name] != value { recordChange(name, from: previous[name], to: value) }
            } else {
                unrecognizedNames.append(name)
                messages.append("Removing invalid parameter `\(name)` from postgresql.parameters")
            }
        }
        for name in previous.names.sorted() where Self.isCompared(name) && desired[name] == nil {
            if let row = rows[name.lowercased()] {
                guard row.context != "internal" else { continue }
                needsReload = true
                record(row, newValue: nil)
            } else if name.contains(".") {
                recordChange(name, from: previous[name], to: nil)
            }
        }
    }

    private mutating func compare(
        _ row: RunningParameter, with value: String, previous: String?, _ rows: [String: RunningParameter]
    ) {
        guard row.context != "internal" else { return }
        let isEqual =
            row.name == "wal_buffers"
            ? Self.effectiveWALBuffers(for: value, runningParameters: rows)
                == Self.effectiveWALBuffers(for: row.setting, runningParameters: rows)
            : ParameterText.areEqual(row.setting, value, type: row.type, unit: row.unit)
        if !isEqual {
            needsReload = true
            record(row, newValue: value)
        } else if let previous, row.name != "wal_buffers",
            !ParameterText.areEqual(row.setting, previous, type: row.type, unit: row.unit)
        {
            // The configuration has gone back to the value that the server is running with. Rewrite the file, because
            // it still contains the previous value.
            recordChange(row.name, from: previous, to: value)
        }
    }

    private mutating func record(_ row: RunningParameter, newValue: String?) {
        let new = newValue.map { Self.formatted($0, row) } ?? ""
        if row.needsRestart { pendingRestart[row.name] = ParameterChange(oldValue: row.displayValue, newValue: new) }
        messages.append(
            "Changed \(row.name) from '\(row.displayValue)' to '\(newValue ?? "None")'"
                + (row.needsRestart ? " (restart might be required)" : ""))
    }

    private mutating func recordChange(_ name: String, from old: String?, to new: String?) {
        needsReload = true
        messages.append("Changed \(name) from '\(old ?? "None")' to '\(new ?? "None")'")
    }

    /// Formats a configured value in the same units as a running value.
    private static func formatted(_ value: String, _ row: RunningParameter) -> String {
        guard let number = ParameterNumber.real(value, unit: row.unit) else { return value }
        return ParameterNumber.formatted(ParameterNumber.formattedWithoutUnit(number), type: row.type, unit: row.unit)
    }

    /// Resolves `wal_buffers`. The value -1 means 1/32 of `shared_buffers`, but at least 8 pages and at most one
    /// segment (CFG-281).
    private static func effectiveWALBuffers(for value: String, runningParameters rows: [String: RunningParameter])
        -> Double?
    {
        let number = ParameterNumber.real(value, unit: rows["wal_buffers"]?.unit)
        guard number == -1 else { return number }
        let pageSize = rows["wal_block_size"].flatMap { Double($0.setting) } ?? 8192
        let segment = rows["wal_segment_size"]
        let segmentUnit = segment?.unit.flatMap(BaseUnit.init)?.size ?? 1
        let segmentSize = (segment.flatMap { Double($0.setting) } ?? 16_777_216) * segmentUnit
        let shared = rows["shared_buffers"].flatMap { Double($0.setting) } ?? 16384
        return min(max((shared / 32).rounded(.down), 8), segmentSize / pageSize)
    }
}
