// PostgreSQL settings as they appear in configuration files, with case-insensitive names and string values.

import PatroniSupport

/// Settings keyed by name. Lookups ignore case, but the original spelling is preserved (CFG-023).
package struct Parameters: Sendable, Hashable {
    private struct Entry: Sendable, Hashable {
        var name: String
        var value: String
    }

    private var entries: [String: Entry] = [:]

    package init() {}

    package init(_ pairs: some Sequence<(String, String)>) {
        for (name, value) in pairs { self[name] = value }
    }

    /// Reads the values of a configuration section, skipping null values.
    package init(_ json: JSONObject) {
        for (name, value) in json.pairs { self[name] = Self.text(value) }
    }

    package subscript(name: String) -> String? {
        get { entries[name.lowercased()]?.value }
        set { entries[name.lowercased()] = newValue.map { Entry(name: name, value: $0) } }
    }

    package var isEmpty: Bool { entries.isEmpty }
    package var names: [String] { entries.values.map(\.name) }

    /// The settings in the order in which they are written: by name with upper case first, as in Patroni.
    package var sorted: [(name: String, value: String)] {
        entries.values.sorted { $0.name < $1.name }.map { ($0.name, $0.value) }
    }

    /// Returns these settings overridden by those in `other`.
    package func merging(_ other: Parameters) -> Parameters {
        var result = self
        for (name, value) in other.sorted { result[name] = value }
        return result
    }

    package func filter(_ isIncluded: (String) -> Bool) -> Parameters {
        Parameters(sorted.filter { isIncluded($0.name) }.map { ($0.name, $0.value) })
    }

    /// Converts a configuration value to its string form for PostgreSQL, or to nil if it is null.
    ///
    /// Booleans are spelled as in Patroni, so that both write identical files.
    package static func text(_ value: JSON) -> String? {
        switch value {
        case .null: nil
        case .bool(let value): value ? "True" : "False"
        case .string(let value): value
        default: value.text()
        }
    }
}

extension Parameters: ExpressibleByDictionaryLiteral {
    package init(dictionaryLiteral elements: (String, String)...) {
        self.init(elements)
    }
}
