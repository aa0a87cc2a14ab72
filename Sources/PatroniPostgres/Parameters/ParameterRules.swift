// Looks up parameter rules to validate values and to identify recovery settings.

/// The settings that exist in each PostgreSQL version, and their valid values.
enum ParameterRules {
    private static let ordinary = index(
        ParameterRule.settingsAtoD + ParameterRule.settingsEtoL + ParameterRule.settingsMtoZ)
    private static let recovery = index(ParameterRule.recoverySettings)

    /// Recovery settings that only older versions had. They are never written as ordinary settings (CFG-254).
    private static let retiredRecovery: Set<String> = ["pause_at_recovery_target", "standby_mode", "trigger_file"]

    private static func index(_ rules: [ParameterRule]) -> [String: [ParameterRule]] {
        Dictionary(grouping: rules) { $0.name.lowercased() }
    }

    static func isRecoverySetting(_ name: String) -> Bool {
        let name = name.lowercased()
        return recovery[name] != nil || retiredRecovery.contains(name)
    }

    /// Validates an ordinary setting before it is written. For a setting without a rule, `isKnownToServer` reports
    /// whether `postgres --describe-config` lists it.
    static func check(
        _ name: String, _ value: String, version: Int, isKnownToServer: (String) -> Bool
    ) -> CheckedParameter {
        if let rules = ordinary[name.lowercased()] {
            return check(name, value, rules, version, isKnownToServer)
        }
        if isCustomName(name) { return .accepted(value) }
        return check(name, value, [], version, isKnownToServer)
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
    static func checkRecovery(_ name: String, _ value: String, version: Int) -> CheckedParameter {
        check(name, value, recovery[name.lowercased()] ?? [], version) { _ in false }
    }

    private static func check(
        _ name: String, _ value: String, _ rules: [ParameterRule], _ version: Int, _ isKnownToServer: (String) -> Bool
    ) -> CheckedParameter {
        if let rule = rules.first(where: { $0.applies(to: version) }) { return rule.check(value) }
        if isKnownToServer(name) { return .accepted(value) }
        return .dropped(warning: "removing \(name) = '\(value)': this server has no such setting")
    }
}
