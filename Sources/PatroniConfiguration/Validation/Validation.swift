// Implements `patroni --validate-config`, which reports the problems of a configuration file with Patroni's messages
// (CFG-295 to CFG-305).

import PatroniSupport

/// An invalid or missing value. External tools split the description at its spaces.
package struct Complaint: Sendable, Hashable, CustomStringConvertible {
    /// The dotted path. List items are identified by their index.
    package var path: String
    /// Empty when the value is missing.
    package var value: String
    package var message: String

    package init(path: String, value: String, message: String) {
        self.path = path
        self.value = value
        self.message = message
    }

    package var description: String { "\(path) \(value) \(message)" }
}

/// The issues that can be found without I/O, and the checks that still have to run on the host.
package struct Validation: Sendable {
    package private(set) var complaints: [Complaint] = []
    package private(set) var questions: [(question: MachineQuestion, path: String, value: String)] = []

    /// `tree` is the configuration file merged with the `PATRONI_*` environment variables.
    package init(_ tree: JSONObject) {
        let checks = SpecialChecks(tree)
        for section in CheckedSection.all { look(at: section, in: tree, checks) }
        addPrograms(tree)
    }

    /// Validates a dynamic configuration as if it were in `bootstrap.dcs`.
    static func complaints(aboutShared values: JSONObject) -> [Complaint] {
        let prefix = "bootstrap.dcs."
        return Validation(["bootstrap": ["dcs": .object(values)]]).complaints.compactMap { complaint in
            guard complaint.path.hasPrefix(prefix) else { return nil }
            var complaint = complaint
            complaint.path.removeFirst(prefix.count)
            return complaint
        }
    }

    /// Validates one section. A missing key is reported once, for the mapping that lacks it.
    private mutating func look(at section: CheckedSection, in tree: JSONObject, _ checks: SpecialChecks) {
        guard let value = tree.written(section.path) else {
            let parent = section.path.split(separator: ".").dropLast().joined(separator: ".")
            if section.isRequired, tree.written(parent)?.object != nil { miss(section.path) }
            return
        }
        guard let table = value.object else { return complain(section.path, value, "is not a dictionary") }
        func path(_ name: String) -> String { section.path.isEmpty ? name : "\(section.path).\(name)" }

        for name in section.required where table[name] == nil { miss(path(name)) }
        let isOurStore = section.path.isEmpty && table["embedded"] != nil
        if !isOurStore, section.oneOf.allSatisfy({ table[$0] == nil }) {
            for name in section.oneOf { miss(path(name)) }
        }
        let fighting = section.rivals.filter { $0.allSatisfy { table[$0] != nil } }
        for rivals in fighting {
            let names = rivals.map { "'\($0)'" }.joined(separator: ", ")
            complaints.append(Complaint(path: section.path, value: "", message: "Multiple of (\(names)) provided"))
        }
        for name in section.required + section.oneOf + section.optional where !fighting.joined().contains(name) {
            guard let value = table[name], let check = checks[path(name)] else { continue }
            for found in check.doubts(about: value) {
                let place = ([path(name)] + found.path).joined(separator: ".")
                switch found.doubt {
                case .complaint(let message): complain(place, found.value, message)
                case .question(let question): questions.append((question, place, found.value.pythonText))
                }
            }
        }
    }

    /// The PostgreSQL binaries must be in `bin_dir` or in PATH (CFG-301).
    private mutating func addPrograms(_ tree: JSONObject) {
        guard let postgres = tree["postgresql"]?.object else { return }
        let names = Schema.programs.filter { $0 != "pg_rewind" }
        let folder = postgres["bin_dir"] ?? ""
        guard let folder = folder.string else { return }
        let called = names.map { tree.value("postgresql.bin_name.\($0)")?.string ?? $0 }
        questions.append((.hasPrograms(called, in: folder), "postgresql.bin_dir", ""))
    }

    private mutating func miss(_ path: String) {
        complaints.append(Complaint(path: path, value: "", message: "is not defined."))
    }

    private mutating func complain(_ path: String, _ value: JSON, _ message: String) {
        let shown = path.hasSuffix("password") ? "***" : value.pythonText
        complaints.append(Complaint(path: path, value: shown, message: message))
    }
}

extension JSONObject {
    /// Returns the value at a dotted path even if it is null, because Patroni reports an empty value as an error.
    fileprivate func written(_ path: String) -> JSON? {
        if path.isEmpty { return .object(self) }
        return value(at: path.split(separator: ".").map(String.init)[...])
    }
}
