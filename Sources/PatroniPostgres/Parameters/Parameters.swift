// PostgreSQL's settings as the configuration files carry them: names in any case, values as text.

import PatroniSupport

/// Settings by name; the case of names doesn't matter but is kept (CFG-023).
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

    /// Reads the values of a configuration section; a null is no setting.
    package init(_ json: JSONObject) {
        for (name, value) in json.pairs { self[name] = Self.text(value) }
    }

    package subscript(name: String) -> String? {
        get { entries[name.lowercased()]?.value }
        set { entries[name.lowercased()] = newValue.map { Entry(name: name, value: $0) } }
    }

    package var isEmpty: Bool { entries.isEmpty }
    package var names: [String] { entries.values.map(\.name) }

    /// In the order in which they are written: by name, capitals first, as Patroni sorts them.
    package var sorted: [(name: String, value: String)] {
        entries.values.sorted { $0.name < $1.name }.map { ($0.name, $0.value) }
    }

    /// These settings, with those of `other` over them.
    package func merging(_ other: Parameters) -> Parameters {
        var result = self
        for (name, value) in other.sorted { result[name] = value }
        return result
    }

    package func filter(_ isIncluded: (String) -> Bool) -> Parameters {
        Parameters(sorted.filter { isIncluded($0.name) }.map { ($0.name, $0.value) })
    }

    /// A configuration value as PostgreSQL is told it; nil for null.
    ///
    /// Booleans are spelt as Patroni spells them, so that both write the same file.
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
