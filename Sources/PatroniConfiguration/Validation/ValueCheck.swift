// The checks that `patroni --validate-config` applies to one value. The agent itself is more lenient: it accepts '5'
// for 5.

import PatroniClusterModel
import PatroniSupport

enum ValueCheck: Sendable {
    case string
    case boolean
    case dictionary
    /// An integer in the given range. If `isText` is true, a quoted number is also accepted.
    case integer(ClosedRange<Int64>, isText: Bool = false, unit: String? = nil)
    case oneOfWords([String], inAnyCase: Bool = false)
    indirect case list(of: ValueCheck)
    /// Either a single value or a list of values, each of which must pass the given check.
    indirect case oneOrMore(ValueCheck)
    /// Passes if either check passes.
    indirect case either(ValueCheck, ValueCheck)
    /// A mapping in which all of these keys are required.
    indirect case mappingWithRequiredKeys([(name: String, check: ValueCheck)])
    /// A custom rule that returns an error message, or nil if the value is valid.
    case customRule(@Sendable (JSON) -> String?)
    /// A string whose validity depends on the local host, such as a listen address. The closure returns the check to
    /// run on the host, or nil if the string is malformed.
    case hostCheck(@Sendable (String) -> HostRequirement?)

    /// Creates the strict check that matches the setting's value type. Returns nil if that type has no general check.
    init?(_ setting: Setting) {
        switch setting.valueType {
        case .text: self = .string
        case .boolean: self = .boolean
        case .integer(let range, _): self = .integer(range, isText: setting.allowedIn != .local)
        case .choice(let words): self = .oneOfWords(words)
        case .list, .lines: self = .list(of: .string)
        case .mapping: self = .dictionary
        case .address, .hostListWithPort, .listOfMappings, .commandLineOptions, .textOrList, .anything: return nil
        }
    }

    /// An invalid value, or a check that still has to run on the local host.
    enum Outcome {
        case invalid(String)
        case needsHostCheck(HostRequirement)
    }

    /// The outcome of a check, with the affected value and its path relative to the checked value.
    typealias LocatedOutcome = (path: [String], value: JSON, doubt: Outcome)

    func evaluate(_ value: JSON) -> [LocatedOutcome] {
        switch self {
        case .string: return Self.failures(if: value.string == nil, message: "is not a string", value: value)
        case .boolean:
            if case .bool = value { return [] }
            return Self.failures(if: true, message: "is not a boolean", value: value)
        case .dictionary: return Self.failures(if: value.object == nil, message: "is not a dictionary", value: value)
        case .integer(let range, let isText, let unit):
            if !isText, value.int == nil { return Self.failures(if: true, message: "is not an integer", value: value) }
            let number = SettingNumberParser.integer(value, unit: unit)
            return Self.failures(
                if: number.map(range.contains) != true, message: Self.validationFailureMessage("Wrong value"),
                value: value)
        case .oneOfWords(let words, let inAnyCase):
            let text = inAnyCase ? value.string?.lowercased() : value.string
            let isKnown = words.contains { (inAnyCase ? $0.lowercased() : $0) == text || $0 == "off" && value == false }
            return Self.failures(if: !isKnown, message: Self.validationFailureMessage("Wrong value"), value: value)
        case .list(let check):
            guard let items = value.array else {
                return Self.failures(if: true, message: "is not a list", value: value)
            }
            if items.isEmpty { return Self.failures(if: true, message: "is an empty list", value: value) }
            return items.enumerated().flatMap { index, item in
                check.evaluate(item).map { ([String(index)] + $0.path, item, $0.doubt) }
            }
        case .mappingWithRequiredKeys(let fields):
            guard let table = value.object else {
                return Self.failures(if: true, message: "is not a dictionary", value: value)
            }
            return fields.flatMap { name, check -> [LocatedOutcome] in
                guard let field = table[name] else { return [([name], value, .invalid("is not defined."))] }
                return check.evaluate(field).map { ([name] + $0.path, $0.value, $0.doubt) }
            }
        case .oneOrMore(let check):
            return (value.array == nil ? check : .list(of: check)).evaluate(value)
        case .either(let first, let second):
            let (one, other) = (first.evaluate(value), second.evaluate(value))
            return one.isEmpty || other.isEmpty ? [] : one + other
        case .customRule(let problem):
            return problem(value).map { [([], value, .invalid(Self.validationFailureMessage($0)))] } ?? []
        case .hostCheck(let request):
            guard let text = value.string else {
                return Self.failures(if: true, message: "is not a string", value: value)
            }
            let doubt =
                request(text).map(Outcome.needsHostCheck)
                ?? .invalid(Self.validationFailureMessage("contains a wrong value"))
            return [([], value, doubt)]
        }
    }

    private static func failures(if isWrong: Bool, message: String, value: JSON) -> [LocatedOutcome] {
        isWrong ? [([], value, .invalid(message))] : []
    }

    static func validationFailureMessage(_ detail: String) -> String { "didn't pass validation: \(detail)" }
}

/// A check that must run on the host where the configuration will be used.
package enum HostRequirement: Sendable, Hashable {
    /// Whether the port is free on these hosts.
    case portIsFree(hosts: [String], port: Int)
    /// Whether a server responds at each of these addresses.
    case reachable([Endpoint])
    /// Whether a server responds at this address. The error message calls the address `label`.
    case serverIsReachable(Endpoint, label: String)
    /// Whether the directory is empty or missing, or contains data of the same version as the `postgres` binary.
    case compatibleDataDirectory(String, binaries: String, postgres: String)
    /// Whether the binary is in the directory. An empty directory string means PATH.
    case hasBinary(String, in: String)
    /// Whether all of these binaries are in the directory.
    case hasBinaries([String], in: String)
}
