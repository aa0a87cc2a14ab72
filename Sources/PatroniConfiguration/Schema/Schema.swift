// Combines all settings into one schema and provides lookups and validation.

import PatroniSupport

/// The declarations of all settings.
package enum Schema {
    /// The settings of the local configuration file and the environment.
    package static let localSettings: [Setting] =
        agentSettings + restAPISettings + patronictlSettings + postgresSettings + bootstrapSettings + dcsSettings
        + kubernetesSettings + virtualIPSettings + certificateSettings + localBackupSettings
    private static let certificateSettings = [
        Setting(
            "certificate.dns_names", .list,
            help: "Additional DNS names for the certificate of a database node that patroni init or join has set up.")
    ]
    /// The settings of the dynamic configuration.
    package static let dynamicSettings: [Setting] =
        dynamicClusterSettings + dynamicPostgresSettings + dynamicBackupSettings

    static let localSettingsByPath = byPath(localSettings)
    static let dynamicSettingsByPath = byPath(dynamicSettings)

    private static func byPath(_ settings: [Setting]) -> [String: Setting] {
        Dictionary(settings.map { ($0.path, $0) }, uniquingKeysWith: { first, _ in first })
    }

    /// The DCS types that only Patroni supports.
    static let unsupportedDCSTypes = ["raft"]
    /// The supported DCS types. The first one that has a section is used: `embedded`, which Patroni does not have, and
    /// then the others in alphabetical order, as in Patroni.
    static let supportedDCSTypes = ["embedded", "consul", "etcd", "etcd3", "exhibitor", "kubernetes", "zookeeper"]

    /// Returns one line for each invalid value. Missing values and unknown keys are not reported, and null counts as
    /// missing.
    static func problems(in tree: JSONObject, settings: [Setting], prefix: String = "") -> [String] {
        var problems: [String] = []
        var brokenSections: Set<String> = []
        for setting in settings {
            switch tree.lookUp(setting.pathComponents) {
            case .missing: break
            case .found(let value):
                if let problem = setting.validationError(for: value) {
                    problems.append(value.invalidValueMessage(at: prefix + setting.path, expectation: problem))
                }
            case .notAMapping(let section, let value):
                if brokenSections.insert(section).inserted {
                    problems.append(value.invalidValueMessage(at: prefix + section, expectation: "expected a mapping"))
                }
            }
        }
        return problems
    }
}

/// The result of looking up a path in a configuration tree.
enum PathLookup {
    case missing
    case found(JSON)
    /// A component of the path is not a mapping.
    case notAMapping(section: String, value: JSON)
}

extension JSONObject {
    func lookUp(_ keys: [String]) -> PathLookup {
        var current = JSON.object(self)
        for (index, key) in keys.enumerated() {
            guard let object = current.object else {
                return .notAMapping(section: keys[..<index].joined(separator: "."), value: current)
            }
            guard let next = object[key], !next.isNull else { return .missing }
            current = next
        }
        return .found(current)
    }

    /// Returns the value at a dotted path, or nil if it is missing or null.
    func value(_ path: String) -> JSON? {
        if case .found(let value) = lookUp(path.split(separator: ".").map(String.init)) { value } else { nil }
    }
}

extension JSON {
    /// Returns the message for this invalid value of the setting at `path`. Secrets are omitted.
    func invalidValueMessage(at path: String, expectation: String) -> String {
        // A misplaced list can hold a whole section, with its secrets.
        let text = path + (isScalar ? "" : pythonRepresentation)
        let isURL = path.hasSuffix(".url") || path.hasSuffix(".proxy")
        let isSecret = isURL || SecretNames.appear(in: text)
        let redacted = path.hasSuffix(".host") ? Redaction.redactURL(pythonText) : Redaction.redactText(pythonText)
        let shown = isSecret ? "" : redacted.truncatedForMessage.quotedForMessage + " "
        return "invalid value \(shown)for setting \"\(path)\": \(expectation)"
    }
}

extension String {
    /// The string truncated to 80 characters, so that a message fits on one line.
    var truncatedForMessage: String { count > 80 ? prefix(77) + "..." : self }

    /// The string in double quotes, with line breaks and tabs escaped so that a message stays on one line.
    var quotedForMessage: String { "\"" + escaping(["\n": "\\n", "\r": "\\r", "\t": "\\t"]) + "\"" }
}
