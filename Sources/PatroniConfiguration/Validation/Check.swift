// The checks that `patroni --validate-config` applies to one value. The agent itself is more lenient: it accepts '5'
// for 5.

import PatroniClusterModel
import PatroniSupport

enum Check: Sendable {
    case string
    case boolean
    case dictionary
    /// If `isText` is true, a quoted number is also accepted.
    case integer(ClosedRange<Int64>, isText: Bool = false, unit: String? = nil)
    case word([String], inAnyCase: Bool = false)
    indirect case list(of: Check)
    /// A list of such values, or a single one.
    indirect case oneOrMore(Check)
    /// Passes if either check passes.
    indirect case either(Check, Check)
    /// A mapping in which all of these keys are required.
    indirect case fields([(name: String, check: Check)])
    /// A custom rule that returns an error message, or nil if the value is valid.
    case rule(@Sendable (JSON) -> String?)
    /// A string that has to be checked against the local host.
    case asks(@Sendable (String) -> MachineQuestion?)

    /// Creates the strict check for the setting's kind. Fails if the kind has none.
    init?(_ setting: Setting) {
        switch setting.kind {
        case .text: self = .string
        case .flag: self = .boolean
        case .whole(let range, _): self = .integer(range, isText: setting.place != .local)
        case .choice(let words): self = .word(words)
        case .list, .lines: self = .list(of: .string)
        case .table: self = .dictionary
        case .address, .addresses, .tables, .options, .textOrList, .anything: return nil
        }
    }

    /// An invalid value, or a check that still has to run on the local host.
    enum Doubt {
        case complaint(String)
        case question(MachineQuestion)
    }

    /// An outcome for the checked value or a nested one, with its relative path.
    typealias Place = (path: [String], value: JSON, doubt: Doubt)

    func doubts(about value: JSON) -> [Place] {
        switch self {
        case .string: return Self.complain(value.string == nil, "is not a string", value)
        case .boolean:
            if case .bool = value { return [] }
            return Self.complain(true, "is not a boolean", value)
        case .dictionary: return Self.complain(value.object == nil, "is not a dictionary", value)
        case .integer(let range, let isText, let unit):
            if !isText, value.int == nil { return Self.complain(true, "is not an integer", value) }
            let number = SettingNumber.whole(value, unit: unit)
            return Self.complain(number.map(range.contains) != true, Self.failed("Wrong value"), value)
        case .word(let words, let inAnyCase):
            let text = inAnyCase ? value.string?.lowercased() : value.string
            let isKnown = words.contains { (inAnyCase ? $0.lowercased() : $0) == text }
            return Self.complain(!isKnown, Self.failed("Wrong value"), value)
        case .list(let check):
            guard let items = value.array else { return Self.complain(true, "is not a list", value) }
            if items.isEmpty { return Self.complain(true, "is an empty list", value) }
            return items.enumerated().flatMap { index, item in
                check.doubts(about: item).map { ([String(index)] + $0.path, item, $0.doubt) }
            }
        case .fields(let fields):
            guard let table = value.object else { return Self.complain(true, "is not a dictionary", value) }
            return fields.flatMap { name, check -> [Place] in
                guard let field = table[name] else { return [([name], value, .complaint("is not defined."))] }
                return check.doubts(about: field).map { ([name] + $0.path, $0.value, $0.doubt) }
            }
        case .oneOrMore(let check):
            return (value.array == nil ? check : .list(of: check)).doubts(about: value)
        case .either(let first, let second):
            let (one, other) = (first.doubts(about: value), second.doubts(about: value))
            return one.isEmpty || other.isEmpty ? [] : one + other
        case .rule(let complaint):
            return complaint(value).map { [([], value, .complaint(Self.failed($0)))] } ?? []
        case .asks(let question):
            guard let text = value.string else { return Self.complain(true, "is not a string", value) }
            let doubt = question(text).map(Doubt.question) ?? .complaint(Self.failed("contains a wrong value"))
            return [([], value, doubt)]
        }
    }

    private static func complain(_ isWrong: Bool, _ message: String, _ value: JSON) -> [Place] {
        isWrong ? [([], value, .complaint(message))] : []
    }

    static func failed(_ detail: String) -> String { "didn't pass validation: \(detail)" }
}

/// A check that must run on the host where the configuration will be used.
package enum MachineQuestion: Sendable, Hashable {
    /// Whether the port is free on these hosts.
    case isFree(hosts: [String], port: Int)
    /// Whether a server responds at each of these addresses.
    case answers([Endpoint])
    /// Whether the directory is empty or missing, or contains data of the same version as the `postgres` binary.
    case holdsData(String, programs: String, postgres: String)
    /// Whether the binary is in the directory. An empty directory string means PATH.
    case hasProgram(String, in: String)
    /// Whether all of these binaries are in the directory.
    case hasPrograms([String], in: String)
}
