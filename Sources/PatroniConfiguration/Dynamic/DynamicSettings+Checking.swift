// Checks a new dynamic configuration before it is written, because afterwards every member uses it.

import PatroniHA
import PatroniSupport

extension DynamicSettings {
    /// Why `values` may not replace `old`; empty when they may. Problems that `old` has too don't count: otherwise they could
    /// not be corrected one by one.
    package static func problems(_ values: JSONObject, replacing old: JSONObject) -> [String] {
        news(problems, values, old)
    }

    /// Warnings about `values`: corrected values and unknown names.
    package static func doubts(_ values: JSONObject, replacing old: JSONObject) -> [String] {
        news(doubts, values, old)
    }

    /// Complaints of `patroni --validate-config` about `bootstrap.dcs` come last, and only for settings without another
    /// warning.
    private static func doubts(_ values: JSONObject) -> [String] {
        let found =
            ((try? DynamicSettings(values))?.warnings ?? []) + IgnoredSettings.shared(values) + slots(values)
            + units(values)
        return found
            + Validation.complaints(aboutShared: values).filter { complaint in
                let name = complaint.path.split(separator: ".").last ?? ""
                return !found.contains { $0.contains(name) }
            }.map(\.description)
    }

    /// For these no member makes a slot, and only its log says so.
    private static func slots(_ values: JSONObject) -> [String] {
        (values["slots"]?.object ?? [:]).pairs.compactMap { name, value in
            if PermanentSlots.kind(value) != nil { return nil }
            guard value.object != nil else {
                return "slots.\(name): expected names with values, such as type: physical"
            }
            if value["type"] == "logical" { return "slots.\(name): a logical slot needs database and plugin" }
            let type = value["type"]?.pythonText ?? ""
            return "slots.\(name).type: '\(type)' makes no slot, expected physical or logical"
        }
    }

    /// PostgreSQL tells capital letters of units apart, and refuses such a value.
    private static func units(_ values: JSONObject) -> [String] {
        (values.value("postgresql.parameters")?.object ?? [:]).pairs.compactMap { name, value in
            guard let text = value.string, let digit = text.lastIndex(where: \.isWholeNumber),
                text.first?.isWholeNumber == true
            else { return nil }
            let unit = text[text.index(after: digit)...].trimmed
            guard ParameterUnit(rawValue: unit) == nil,
                let meant = ParameterUnit.allCases.first(where: { $0.rawValue.lowercased() == unit.lowercased() })
            else { return nil }
            return
                "postgresql.parameters.\(name): '\(text)' has no unit of PostgreSQL's; is \(text[...digit])\(meant.rawValue) meant?"
        }
    }

    /// Why every member would refuse `values` as a whole and keep the settings in force; nil when none would, or when `old` is
    /// refused already.
    package static func refusal(_ values: JSONObject, replacing old: JSONObject) -> String? {
        news(refusal, values, old).first
    }

    private static func news(
        _ look: (JSONObject) -> [String], _ values: JSONObject, _ old: JSONObject
    ) -> [String] {
        let found = look(values)
        return found.isEmpty ? [] : found.filter { !look(old).contains($0) }
    }

    private static func refusal(_ values: JSONObject) -> [String] {
        do throws(ConfigurationError) { _ = try DynamicSettings(values) } catch { return error.problems }
        return []
    }

    private static func problems(_ values: JSONObject) -> [String] {
        let found = Schema.problems(in: values, settings: Schema.dynamic.withoutRanges)
        return (found.isEmpty ? refusal(values) : found) + parameters(values)
    }

    /// Parameters that postgresql.conf can't express.
    private static func parameters(_ values: JSONObject) -> [String] {
        (values.value("postgresql.parameters")?.object ?? [:]).pairs.compactMap { name, value in
            let path = "postgresql.parameters.\(name)"
            let isName = name.unicodeScalars.allSatisfy {
                $0.properties.isAlphabetic || "0123456789_.$".unicodeScalars.contains($0)
            }
            if !isName || name.isEmpty {
                return "postgresql.parameters: \(JSON.string(name).pythonRepresentation) is no name"
            }
            if value.string?.contains(where: \.isNewline) == true {
                return
                    "\(path): \(value.pythonRepresentation.shortened) is not allowed, expected one line (in YAML, >- and |-"
                    + " leave out the line break at the end)"
            }
            return value.object == nil ? nil : "\(path): expected one value, not names with values"
        }
    }
}
