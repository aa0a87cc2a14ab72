// The declaration of a setting, from which parsing, validation, environment variables and documentation are derived.

import PatroniClusterModel
import PatroniSupport

/// One setting, declared once in ``Schema``.
package struct Setting: Sendable {
    /// The type of a setting's value.
    package enum SettingValueType: Sendable, Hashable {
        /// Any scalar. Numbers and Booleans are converted to strings.
        case text
        /// A Boolean: on/off, true/false, yes/no or 1/0.
        case boolean
        /// An integer. If `unit` is set (`s`, `B`), the value can have a unit suffix and is converted to `unit`.
        case integer(ClosedRange<Int64>, unit: String? = nil)
        /// One of these words, case-insensitively.
        case choice([String])
        /// `host:port`. The port is required if there is no default.
        case address(defaultPort: Int?)
        /// Comma-separated addresses with one port.
        case hostListWithPort(defaultPort: Int)
        /// A list of strings, or one comma-separated string.
        case list
        /// A list of strings in which commas are not separators.
        case lines
        /// A mapping.
        case mapping
        /// A list of mappings.
        case listOfMappings
        /// Long command-line options: a list of words and single-key mappings, or one mapping.
        case commandLineOptions
        /// A list or a string.
        case textOrList
        /// Any value. The code that uses it validates it.
        case anything
    }

    /// The configuration in which the setting can appear.
    package enum AllowedConfiguration: Sendable, Hashable {
        case local
        case dynamic
        /// Allowed in both the local and the dynamic configuration. The local value takes precedence (CFG-016).
        case localOrDynamic
    }

    /// When a change takes effect.
    package enum ChangeAppliedAt: Sendable, Hashable {
        case reload
        /// At the next restart of the agent.
        case agentRestart
        /// Only when a new cluster is created.
        case bootstrap
        /// In the next HA cycle.
        case nextCycle
        /// After a restart of PostgreSQL.
        case postgresRestart
    }

    /// The dotted path from the root of the file, or from the root of the dynamic configuration for a dynamic setting.
    package let path: String
    package let valueType: SettingValueType
    package let isRequired: Bool
    /// The default as it would be written in the file, or nil if there is none.
    package let defaultValue: JSON?
    package let allowedIn: AllowedConfiguration
    package let changeAppliedAt: ChangeAppliedAt
    /// The names of the setting's environment variables, without the `PATRONI_` prefix. The current name comes first,
    /// followed by legacy names. The first variable that is set is used.
    package let environmentVariables: [String]
    /// One line for documentation and messages.
    package let help: String

    init(
        _ path: String, _ valueType: SettingValueType, required: Bool = false, default defaultValue: JSON? = nil,
        in allowedIn: AllowedConfiguration = .local,
        _ changeAppliedAt: ChangeAppliedAt = .reload, env environmentVariables: String..., help: String
    ) {
        self.path = path
        pathComponents = path.split(separator: ".").map(String.init)
        self.valueType = valueType
        self.isRequired = required
        self.defaultValue = defaultValue
        self.allowedIn = allowedIn
        self.changeAppliedAt = changeAppliedAt
        self.environmentVariables = environmentVariables
        self.help = help
    }

    private init(_ other: Setting, valueType: SettingValueType) {
        path = other.path
        pathComponents = other.pathComponents
        self.valueType = valueType
        isRequired = other.isRequired
        defaultValue = other.defaultValue
        allowedIn = other.allowedIn
        changeAppliedAt = other.changeAppliedAt
        environmentVariables = other.environmentVariables
        help = other.help
    }

    func with(valueType: SettingValueType) -> Setting { Setting(self, valueType: valueType) }

    /// The components of `path`.
    package let pathComponents: [String]
}

extension Setting {
    /// Returns why `value` is invalid, as a phrase such as "expected host:port". Returns nil if `value` is valid.
    package func validationError(for value: JSON) -> String? {
        switch valueType {
        case .text: return value.isScalar ? nil : "expected a string"
        case .boolean:
            return Tags.parseBoolean(value) == nil ? "expected a boolean (true/false, on/off, yes/no or 1/0)" : nil
        case .integer(let range, let unit):
            guard let number = SettingNumberParser.integer(value, unit: unit), range.contains(number) else {
                return "expected an integer\(Self.rangeDescription(for: range))"
                    + (unit.map { " (in \($0 == "s" ? "seconds" : $0 == "B" ? "bytes" : $0))" } ?? "")
            }
            return nil
        case .choice(let words):
            // YAML parses an unquoted `off` as the Boolean false.
            let text = value == false && words.contains("off") ? "off" : value.pythonText.lowercased()
            return value.isScalar && words.contains { $0.lowercased() == text }
                ? nil : "expected one of " + words.joined(separator: ", ")
        case .address(let port): return Self.validationError(forAddress: value, defaultPort: port)
        case .hostListWithPort: return Self.validationError(forAddresses: value)
        case .list: return Self.stringList(from: value) == nil ? "expected a list of strings" : nil
        case .lines:
            return value.array?.allSatisfy(\.isScalar) == true ? nil : "expected a list of strings"
        case .textOrList: return value.object == nil ? nil : "expected a string or a list"
        case .mapping: return value.object == nil ? "expected a mapping" : nil
        case .listOfMappings:
            return value.array?.allSatisfy { $0.object != nil } == true ? nil : "expected a list of mappings"
        case .commandLineOptions:
            return CommandLineToolOption.read(value) == nil
                ? "expected a mapping of options, or a list in which each item is \"name\" or \"name: value\"" : nil
        case .anything: return nil
        }
    }

    private static func rangeDescription(for range: ClosedRange<Int64>) -> String {
        switch (range.lowerBound, range.upperBound) {
        case (.min, .max): ""
        case (.min, let most): " of at most \(most)"
        case (let least, .max): " of at least \(least)"
        case (let least, let most): " from \(least) to \(most)"
        }
    }

    private static func validationError(forAddress value: JSON, defaultPort: Int?) -> String? {
        let expectation = defaultPort == nil ? "expected host:port" : "expected host or host:port"
        guard let text = value.string else { return expectation }
        guard let split = HostPortParser.split(text, defaultPort: defaultPort) else {
            return expectation + ", with a port from 1 to 65535"
        }
        return split.host.contains(" ") ? expectation : nil
    }

    private static func validationError(forAddresses value: JSON) -> String? {
        let expectation = "expected address[,address...]:port, with a port from 1 to 65535"
        guard let text = value.string, let split = HostPortParser.split(text, defaultPort: 5432),
            !HostPortParser.containsInvalidHost(split.host)
        else { return expectation }
        return nil
    }

    /// Converts a list or a comma-separated string to a list of strings.
    package static func stringList(from value: JSON) -> [String]? {
        switch value {
        case .array(let items):
            items.allSatisfy(\.isScalar) ? items.map(\.pythonText) : nil
        case .object: nil
        default:
            value.pythonText.split(separator: ",").map { $0.trimmed }.filter { !$0.isEmpty }
        }
    }
}
