// Implements `what-if apply FILE`, which shows the settings that would change, their immediate effects, and the
// downtime and data loss that the next failure would cause.

import PatroniAssessment
import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniSupport

struct ConfigurationChangePreview {
    struct Change: Equatable {
        var path: String
        var before: JSON?
        var after: JSON?
        var requiresRestart: Bool

        var text: String {
            "\(path): \(before?.pythonText ?? "(not set)") → \(after?.pythonText ?? "(not set)")"
                + (requiresRestart ? " (requires a PostgreSQL restart)" : "")
        }
    }

    let changes: [Change]
    /// Descriptions of the actions that members would take as soon as the change is applied.
    let immediateEffects: [String]
    let warnings: [String]
    /// Two forecasts for each simulated failure: `now` with the current settings and `then` with the new settings.
    let forecastsBeforeAndAfter: [(now: Forecast, then: Forecast)]

    init(_ live: LiveCluster, from old: JSONObject, to new: JSONObject) {
        changes = Self.changes(from: Self.leafValuesByPath(old), to: Self.leafValuesByPath(new))
        warnings = DynamicSettings.newWarnings(new, replacing: old)
        let settings = ClusterSettings(dynamic: new)
        immediateEffects = live.predictedOperations(afterApplying: settings)
        var then = live.with(settings)
        if let change = changes.first(where: { $0.path == "postgresql.parameters.synchronous_commit" }) {
            let level = change.after?.pythonText.lowercased() ?? "on"
            then.commitLevelWithoutStandbys =
                level == "local" ? level : ["off", "false", "no", "0"].contains(level) ? "off" : nil
        }
        let asked: [WhatIf] = (live.leader.map { [.hostFailure($0)] } ?? []) + [.dcsOutage]
        forecastsBeforeAndAfter = asked.map { (live.forecast($0), then.forecast($0)) }
    }

    private static func changes(from old: [String: JSON], to new: [String: JSON]) -> [Change] {
        Set(old.keys).union(new.keys).sorted().filter { old[$0] != new[$0] }.map { path in
            Change(path: path, before: old[path], after: new[path], requiresRestart: needsRestart(path))
        }
    }

    private static func leafValuesByPath(_ table: JSONObject) -> [String: JSON] {
        Dictionary(table.leaves.map { ($0.path, $0.value) }) { $1 }
    }

    /// Whether changing the setting is known to require a PostgreSQL restart. Only agent-controlled parameters such as
    /// max_connections are recognized. For other parameters, `patronictl list` shows a pending restart after the
    /// change.
    private static func needsRestart(_ path: String) -> Bool {
        let section = "postgresql.parameters."
        guard path.hasPrefix(section) else { return false }
        let name = path.dropFirst(section.count)
        return AgentControlledParameter.isControlled(String(name)) && !name.hasPrefix("wal_keep")
    }

    var lines: [String] {
        if changes.isEmpty { return ["No settings would change."] }
        var lines = ["These settings would change:"] + changes.map { "  \($0.text)" }
        lines += warnings.map { "  \($0)" }
        lines += ["", immediateEffects.isEmpty ? "Immediate effects: none." : "Immediate effects:"]
        lines += immediateEffects.map { "  \($0)" }
        for (now, then) in forecastsBeforeAndAfter {
            lines += ["", "If \(now.event.conditionText):"]
            if now == then {
                lines += ["  Same as with the current settings:"] + now.lines.map { "  \($0)" }
            } else {
                lines += ["  With the current settings:"] + now.lines.map { "    \($0)" }
                lines += ["  With the new settings:"] + then.lines.map { "    \($0)" }
            }
        }
        return lines
    }

    var json: JSONObject {
        [
            "changes": .array(
                changes.map { change in
                    [
                        "setting": .string(change.path), "before": change.before ?? .null,
                        "after": change.after ?? .null,
                        "needs_restart": .bool(change.requiresRestart),
                    ]
                }),
            "doubts": .array(warnings.map(JSON.string)), "at_once": .array(immediateEffects.map(JSON.string)),
            "events": .array(
                forecastsBeforeAndAfter.map { ["now": .object($0.now.json), "then": .object($0.then.json)] }),
        ]
    }
}
