// Looks up parameter rules to validate values and to identify recovery settings.

import PatroniSupport

/// The settings that exist in each PostgreSQL version, and their valid values.
package enum ParameterRules {
    private static let nonRecoveryRulesByName = groupedByName(
        ParameterRule.settingsAtoD + ParameterRule.settingsEtoL + ParameterRule.settingsMtoZ)
    private static let recoveryRulesByName = groupedByName(ParameterRule.recoverySettings)

    /// Recovery settings that only older versions had. They are never written as ordinary settings (CFG-254).
    private static let obsoleteRecoverySettingNames: Set<String> = [
        "pause_at_recovery_target", "standby_mode", "trigger_file",
    ]

    private static func groupedByName(_ rules: [ParameterRule]) -> [String: [ParameterRule]] {
        Dictionary(grouping: rules) { $0.name.lowercased() }
    }

    static func isRecoverySetting(_ name: String) -> Bool {
        let name = name.lowercased()
        return recoveryRulesByName[name] != nil || obsoleteRecoverySettingNames.contains(name)
    }

    /// Validates an ordinary setting before it is written. For a setting without a rule, `isKnownToServer` reports
    /// whether `postgres --describe-config` lists it.
    static func check(
        _ name: String, _ value: String, version: Int, isKnownToServer: (String) -> Bool
    ) -> CheckedParameter {
        if let rules = nonRecoveryRulesByName[name.lowercased()] {
            return check(name: name, value: value, against: rules, version: version, isKnownToServer: isKnownToServer)
        }
        if isCustomName(name) { return .accepted(value) }
        return check(name: name, value: value, against: [], version: version, isKnownToServer: isKnownToServer)
    }

    /// Returns why the value would not be used as given, if that is so in every version that has the parameter.
    /// `isApplied` is false if the caller refuses the value, so that the previous one stays.
    package static func warning(about name: String, value: JSON, isApplied: Bool = true) -> String? {
        guard let text = Parameters(JSONObject([(name, value)]))[name],
            let rules = nonRecoveryRulesByName[name.lowercased()]
        else {
            return nil
        }
        // `ServerParameters` replaces this former name.
        if name == "wal_level", text == "hot_standby" { return nil }
        let warnings = rules.compactMap { rule -> String? in
            switch rule.check(text) {
            case .accepted: nil
            case .clamped(_, let warning): warning
            case .dropped(let warning): isApplied ? "\(warning). The previous value is not kept" : warning
            }
        }
        return warnings.count == rules.count ? warnings.last : nil
    }

    /// Returns whether `name` is a valid dotted name for a custom setting. Names are written without quotes, so any
    /// other character would cause a syntax error or start another setting.
    private static func isCustomName(_ name: String) -> Bool {
        let parts = name.unicodeScalars.split(separator: ".", omittingEmptySubsequences: false)
        func isLetter(_ scalar: Unicode.Scalar) -> Bool {
            !scalar.isASCII || scalar.properties.isAlphabetic || scalar == "_"
        }
        return parts.count > 1
            && parts.allSatisfy { part in
                part.first.map(isLetter) == true && part.allSatisfy { isLetter($0) || ("0"..."9").contains($0) }
            }
    }

    /// Validates a recovery setting before it is written.
    static func checkRecoverySetting(name: String, value: String, version: Int) -> CheckedParameter {
        check(name: name, value: value, against: recoveryRulesByName[name.lowercased()] ?? [], version: version) { _ in
            false
        }
    }

    private static func check(
        name: String, value: String, against rules: [ParameterRule], version: Int, isKnownToServer: (String) -> Bool
    ) -> CheckedParameter {
        if let rule = rules.first(where: { $0.applies(to: version) }) { return rule.check(value) }
        if isKnownToServer(name) { return .accepted(value) }
        return .dropped(warning: "ignoring unrecognized configuration parameter \"\(name)\"")
    }
}
