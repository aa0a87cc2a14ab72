// Parses and formats numbers with units in the same way as PostgreSQL (CFG-037 to CFG-041).

import PatroniConfiguration

/// The unit that PostgreSQL assumes for a setting if the value has no unit, for example `kB`, `ms` or a multiple such
/// as `8kB`.
struct BaseUnit: Sendable, Equatable {
    var multiple: Double
    var unit: ParameterUnit

    init?(_ text: String) {
        let digits = text.prefix { $0.isNumber }
        guard let unit = ParameterUnit(rawValue: String(text[digits.endIndex...])) else { return nil }
        self.unit = unit
        multiple = Double(digits) ?? 1
    }

    var size: Double { multiple * unit.sizeInBytesOrMicroseconds }

    /// Converts a value to this unit, rounding to the next smaller unit as PostgreSQL does (CFG-040). Returns nil if
    /// the units are incompatible.
    func convert(_ value: Double, from unit: ParameterUnit) -> Double? {
        guard unit.unitsOfSameKind == self.unit.unitsOfSameKind else { return nil }
        let converted = value * unit.sizeInBytesOrMicroseconds / size
        guard let smaller = unit.nextSmaller else { return converted }
        let step = smaller.sizeInBytesOrMicroseconds / size
        return (converted / step).rounded(.toNearestOrEven) * step
    }

    /// Formats a value in the largest unit in which it is a whole number. The special values 0 and -1 get no unit.
    func format(_ value: Double) -> String {
        guard value > 0 else { return ParameterNumber.formattedWithoutUnit(value) }
        let total = value * size
        let fitting = unit.unitsOfSameKind.first { candidate in
            let shown = total / candidate.sizeInBytesOrMicroseconds
            return shown >= 1 && abs(shown.rounded() / shown - 1) <= 1e-8
        }
        guard let fitting else { return ParameterNumber.formattedWithoutUnit(value * multiple) + unit.rawValue }
        return ParameterNumber.formattedWithoutUnit((total / fitting.sizeInBytesOrMicroseconds).rounded())
            + fitting.rawValue
    }
}

/// Parses and formats numeric parameter values.
package enum ParameterNumber {
    /// Parses an integer in the base unit. Returns nil if the text is not a valid number.
    package static func integer(_ text: String, unit: String?) -> Int64? {
        real(text, unit: unit).flatMap { Int64(exactly: $0.rounded(.toNearestOrEven)) }
    }

    /// Parses a real number in the base unit. Returns nil if the text is not a valid number.
    static func real(_ text: String, unit: String?) -> Double? {
        let (number, suffix) = SettingNumberParser.splitIntoNumberAndUnit(text)
        guard let value = number else { return nil }
        if suffix.isEmpty { return value }
        guard let unit = unit.flatMap(BaseUnit.init), let given = ParameterUnit(rawValue: suffix) else { return nil }
        return unit.convert(value, from: given)
    }

    /// Formats a number from pg_settings with its unit for display (CFG-277).
    static func formatted(_ text: String, type: String, unit: String?) -> String {
        guard type == "integer" || type == "real", let base = unit.flatMap(BaseUnit.init), let value = Double(text)
        else { return text }
        return base.format(value)
    }

    static func formattedWithoutUnit(_ value: Double) -> String {
        Int64(exactly: value).map { String($0) } ?? String(value)
    }
}
