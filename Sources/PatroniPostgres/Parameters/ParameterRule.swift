// The valid values of a setting, and the correction of invalid values before they are written to a configuration file
// (CFG-265).

/// The validation rule for one setting in a range of server versions, given in `server_version_num` format such as
/// 150018.
struct ParameterRule: Sendable, Equatable {
    enum Kind: Sendable, Equatable {
        case bool
        case integer(Int64, Int64, unit: String?)
        case real(Double, Double, unit: String?)
        case enumeration([String])
        /// A Boolean or one of the given keywords.
        case boolOrKeyword([String])
        case text
    }

    let name: String
    let kind: Kind
    let firstVersion: Int
    let removedInVersion: Int

    func applies(to version: Int) -> Bool { version >= firstVersion && version < removedInVersion }
}

extension ParameterRule {
    static func bool(_ name: String, from: Int = 0, until: Int = .max) -> ParameterRule {
        ParameterRule(name: name, kind: .bool, firstVersion: from, removedInVersion: until)
    }
    static func integer(
        _ name: String, _ low: Int64, _ high: Int64, unit: String? = nil, from: Int = 0, until: Int = .max
    ) -> ParameterRule {
        ParameterRule(name: name, kind: .integer(low, high, unit: unit), firstVersion: from, removedInVersion: until)
    }
    static func real(
        _ name: String, _ low: Double, _ high: Double, unit: String? = nil, from: Int = 0, until: Int = .max
    ) -> ParameterRule {
        ParameterRule(name: name, kind: .real(low, high, unit: unit), firstVersion: from, removedInVersion: until)
    }
    static func enumeration(_ name: String, _ words: [String], from: Int = 0, until: Int = .max) -> ParameterRule {
        ParameterRule(name: name, kind: .enumeration(words), firstVersion: from, removedInVersion: until)
    }
    static func boolOrKeyword(_ name: String, _ words: [String], from: Int = 0, until: Int = .max) -> ParameterRule {
        ParameterRule(name: name, kind: .boolOrKeyword(words), firstVersion: from, removedInVersion: until)
    }
    static func text(_ name: String, from: Int = 0, until: Int = .max) -> ParameterRule {
        ParameterRule(name: name, kind: .text, firstVersion: from, removedInVersion: until)
    }
}

/// The result of validating a value before it is written.
enum CheckedParameter: Sendable, Equatable {
    case accepted(String)
    /// The value was out of range and was replaced by the nearest limit.
    case clamped(String, warning: String)
    case dropped(warning: String)

    var value: String? {
        switch self {
        case .accepted(let value), .clamped(let value, _): value
        case .dropped: nil
        }
    }

    var warning: String? {
        switch self {
        case .accepted: nil
        case .clamped(_, let warning), .dropped(let warning): warning
        }
    }
}

extension ParameterRule {
    func check(_ value: String) -> CheckedParameter {
        switch kind {
        case .text: return .accepted(value)
        case .bool:
            return ParameterText.boolean(value) == nil
                ? .dropped(warning: "ignoring invalid value \"\(value)\" for parameter \"\(name)\": expected on or off")
                : .accepted(value)
        case .boolOrKeyword(let words):
            return ParameterText.boolean(value) == nil && !words.contains(value.lowercased())
                ? .dropped(
                    warning:
                        """
                        ignoring invalid value "\(value)" for parameter "\(name)": expected on, off or \
                        \(Self.list(words))
                        """
                )
                : .accepted(value)
        case .enumeration(let words):
            return words.contains(value.lowercased())
                ? .accepted(value)
                : .dropped(
                    warning:
                        """
                        ignoring invalid value "\(value)" for parameter "\(name)": expected one of \(Self.list(words))
                        """
                )
        case .integer(let low, let high, let unit):
            guard let number = ParameterNumber.integer(value, unit: unit) else { return notANumber(value, unit) }
            if number >= low, number <= high { return .accepted(value) }
            return clamped(value, to: String(number < low ? low : high), unit)
        case .real(let low, let high, let unit):
            guard let number = ParameterNumber.real(value, unit: unit) else { return notANumber(value, unit) }
            if number >= low, number <= high { return .accepted(value) }
            return clamped(value, to: ParameterNumber.formattedWithoutUnit(number < low ? low : high), unit)
        }
    }

    private func clamped(_ value: String, to limit: String, _ unit: String?) -> CheckedParameter {
        // Like Patroni, this writes the limit without a unit, so the setting's base unit applies.
        .clamped(
            limit,
            warning:
                """
                value "\(value)" for parameter "\(name)" is out of range: using \
                \(limit)\(unit.map { " (unit: \($0))" } ?? "")
                """
        )
    }

    private func notANumber(_ value: String, _ unit: String?) -> CheckedParameter {
        .dropped(
            warning:
                """
                ignoring invalid value "\(value)" for parameter "\(name)": expected a \
                number\(unit.map { " (default unit: \($0))" } ?? "")
                """
        )
    }

    private static func list(_ words: [String]) -> String { words.joined(separator: ", ") }
}
