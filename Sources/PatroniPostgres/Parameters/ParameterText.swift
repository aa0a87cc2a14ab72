// Compares a configured value with the one a server reports (CFG-036, CFG-042).

import PatroniClusterModel
import PatroniSupport

enum ParameterText {
    /// Parses a Boolean as leniently as Patroni does. Returns nil if the text is not a Boolean.
    static func boolean(_ text: String) -> Bool? { Tags.parseBoolean(.string(text)) }

    /// Returns whether two values are equivalent. `type` and `unit` are the `vartype` and `unit` columns of
    /// pg_settings.
    static func areEqual(_ left: String, _ right: String, type: String, unit: String?) -> Bool {
        switch type {
        case "bool":
            guard let left = boolean(left), let right = boolean(right) else { return false }
            return left == right
        case "integer":
            guard let left = ParameterNumber.integer(left, unit: unit),
                let right = ParameterNumber.integer(right, unit: unit)
            else { return false }
            return left == right
        case "real":
            guard let left = ParameterNumber.real(left, unit: unit),
                let right = ParameterNumber.real(right, unit: unit)
            else { return false }
            return left == right
        case "enum": return left.lowercased() == right.lowercased()
        default: return left == right
        }
    }
}
