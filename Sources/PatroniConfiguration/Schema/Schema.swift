// All settings in one list, and the lookups on it.

import PatroniSupport

/// The one schema of settings.
package enum Schema {
    /// Settings of the file and the environment.
    package static let local: [Setting] = agent + restAPI + control + postgres + bootstrap + stores + kubernetes
    /// Settings of the store's `config` key.
    package static let dynamic: [Setting] = cluster + dynamicPostgres

    static let localByPath = byPath(local)
    static let dynamicByPath = byPath(dynamic)

    private static func byPath(_ settings: [Setting]) -> [String: Setting] {
        Dictionary(settings.map { ($0.path, $0) }, uniquingKeysWith: { first, _ in first })
    }

    /// Stores that Patroni supports and this program does not.
    static let missingStores = ["raft"]
    /// The first with a section counts: `embedded`, which Patroni doesn't have, then the others in alphabetical order,
    /// as in Patroni.
    static let availableStores = ["embedded", "consul", "etcd", "etcd3", "exhibitor", "kubernetes", "zookeeper"]

    /// One line for every value that is not allowed. Missing values and unknown keys are no problem here; null counts
    /// as missing.
    static func problems(in tree: JSONObject, settings: [Setting], prefix: String = "") -> [String] {
        var problems: [String] = []
        var brokenSections: Set<String> = []
        for setting in settings {
            switch tree.look(at: setting.keys) {
            case .missing: break
            case .found(let value):
                if let complaint = setting.complaint(about: value) {
                    problems.append(
                        "\(prefix)\(setting.path): \(value.shown(at: setting.path)) is not allowed, \(complaint)")
                }
            case .blocked(let section, let value):
                if brokenSections.insert(section).inserted {
                    problems.append(
                        "\(prefix)\(section): \(value.shown(at: section)) is not allowed, expected names with values")
                }
            }
        }
        return problems
    }
}

/// The value found at a path.
enum Lookup {
    case missing
    case found(JSON)
    /// A part of the path is a value other than a table.
    case blocked(section: String, value: JSON)
}

extension JSONObject {
    func look(at keys: [String]) -> Lookup {
        var current = JSON.object(self)
        for (index, key) in keys.enumerated() {
            guard let object = current.object else {
                return .blocked(section: keys[..<index].joined(separator: "."), value: current)
            }
            guard let next = object[key], !next.isNull else { return .missing }
            current = next
        }
        return .found(current)
    }

    /// The value at a dotted path; nil when it is missing or null.
    func value(_ path: String) -> JSON? {
        if case .found(let value) = look(at: path.split(separator: ".").map(String.init)) { value } else { nil }
    }
}

extension JSON {
    /// The value for a message; secrets are not shown.
    fileprivate func shown(at path: String) -> String {
        // A misplaced list can hold a whole section, with its secrets.
        let text = path + (isScalar ? "" : pythonRepresentation)
        let isSecret = ["password", "auth", "consul.token", "'token'"].contains { text.contains($0) }
        return isSecret ? "the value" : Redaction.text(pythonRepresentation).shortened
    }
}

extension String {
    /// At most 80 characters, so that a message stays one line.
    var shortened: String { count > 80 ? prefix(77) + "..." : self }
}
