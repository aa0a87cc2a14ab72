// Validates a new dynamic configuration before it is written to the DCS, from which every member would apply it.

import PatroniHA
import PatroniSupport

extension DynamicSettings {
    /// Returns the errors in the proposed dynamic configuration `values` that the current configuration `old` does not
    /// have. Existing errors are ignored, so that an administrator can correct them one at a time.
    package static func newErrors(in values: JSONObject, replacing old: JSONObject) -> [String] {
        newFindings(of: allErrors, in: values, comparedWith: old)
    }

    /// Returns the warnings that apply to `values` but not to `old`, such as warnings about corrected values and
    /// unknown names.
    package static func newWarnings(_ values: JSONObject, replacing old: JSONObject) -> [String] {
        newFindings(of: allWarnings, in: values, comparedWith: old)
    }

    /// Returns all warnings about the dynamic configuration `values`. The list ends with the findings of the `patroni
    /// --validate-config` checks, except for settings that already have a warning.
    private static func allWarnings(_ values: JSONObject) -> [String] {
        let found =
            ((try? DynamicSettings(values))?.warnings ?? []) + IgnoredSettings.warnings(inDynamic: values)
            + slotWarnings(values)
            + unitWarnings(values)
        let words = Set(found.flatMap { $0.split { !$0.isLetter && !$0.isNumber && $0 != "_" } })
        return found
            + ConfigurationValidation.issues(inDynamic: values).filter { problem in
                !words.contains(problem.path.split(separator: ".").last ?? "")
            }.map(\.description)
    }

    /// Warns about permanent slot definitions that are invalid and would create no slot. Without this warning, the
    /// mistake would appear only in the members' logs.
    private static func slotWarnings(_ values: JSONObject) -> [String] {
        (values["slots"]?.object ?? [:]).pairs.compactMap { name, value in
            if PermanentSlots.parseSlotKind(value) != nil { return nil }
            guard value.object != nil else {
                return "invalid value for setting \"slots.\(name)\": expected a mapping, such as {type: physical}"
            }
            if value["type"] == "logical" {
                return
                    "invalid value for setting \"slots.\(name)\": a logical slot requires \"database\" and \"plugin\""
            }
            let type = value["type"]?.pythonText ?? ""
            return "invalid value \"\(type)\" for setting \"slots.\(name).type\": expected physical or logical"
        }
    }

    /// Warns about units in the wrong case. PostgreSQL units are case-sensitive, so it rejects such values.
    private static func unitWarnings(_ values: JSONObject) -> [String] {
        values.postgresParameters.compactMap { section, name, value in
            guard let text = value.string, let digit = text.lastIndex(where: \.isWholeNumber),
                text.first?.isWholeNumber == true
            else { return nil }
            let unit = text[text.index(after: digit)...].trimmed
            guard ParameterUnit(rawValue: unit) == nil,
                let meant = ParameterUnit.allCases.first(where: { $0.rawValue.lowercased() == unit.lowercased() })
            else { return nil }
            return """
                invalid value "\(text)" for setting "\(section).\(name)": units are case-sensitive. \
                HINT: Did you mean "\(text[...digit])\(meant.rawValue)"?
                """
        }
    }

    /// Returns the reason why members would reject the whole dynamic configuration `values` and keep their current
    /// settings. Returns nil if `values` is valid or if `old` has the same problems.
    package static func rejectionReason(_ values: JSONObject, replacing old: JSONObject) -> String? {
        newFindings(of: rejectionReasons, in: values, comparedWith: old).first
    }

    private static func newFindings(
        of check: (JSONObject) -> [String], in values: JSONObject, comparedWith old: JSONObject
    ) -> [String] {
        let found = check(values)
        let known = Set(found.isEmpty ? [] : check(old))
        return found.filter { !known.contains($0) }
    }

    private static func rejectionReasons(_ values: JSONObject) -> [String] {
        if JSON.object(values).isNested(deeperThan: JSON.maximumDepth) {
            return ["the dynamic configuration is nested more than \(JSON.maximumDepth) levels deep"]
        }
        do throws(ConfigurationError) { _ = try DynamicSettings(values) } catch { return error.problems }
        return HarmlessSettings.maskProblems(in: values)
    }

    private static func allErrors(_ values: JSONObject) -> [String] {
        let found = Schema.problems(in: values, settings: Schema.dynamicSettings.withoutRangeLimits)
        let backup = BackupSettings.problems(in: values).filter { !found.contains($0) }
        return (found.isEmpty ? rejectionReasons(values) : found) + parameterProblems(values) + backup
    }

    /// Reports parameters that cannot be written to postgresql.conf.
    private static func parameterProblems(_ values: JSONObject) -> [String] {
        values.postgresParameters.compactMap { section, name, value in
            let path = "\(section).\(name)"
            let isName = name.unicodeScalars.allSatisfy {
                $0.properties.isAlphabetic || "0123456789_.$".unicodeScalars.contains($0)
            }
            if !isName || name.isEmpty {
                return "invalid parameter name \(name.quotedForMessage) in \"\(section)\""
            }
            if value.string?.contains(where: \.isNewline) == true {
                return """
                    invalid value \(value.pythonText.truncatedForMessage.quotedForMessage) for setting "\(path)": \
                    expected a single line. HINT: In YAML, use ">-" or "|-" to omit the trailing newline.
                    """
            }
            return value.object == nil
                ? nil : "invalid value for setting \"\(path)\": expected a single value, not a mapping"
        }
    }
}
