// Values inside of tables inside of tables.

extension JSONObject {
    package func value(at path: ArraySlice<String>) -> JSON? {
        guard let key = path.first else { return nil }
        return path.count == 1 ? self[key] : self[key]?.object?.value(at: path.dropFirst())
    }

    /// All values that are no tables with entries, in their order, each with its keys joined by dots.
    package var leaves: [(path: String, value: JSON)] {
        pairs.flatMap { key, value -> [(path: String, value: JSON)] in
            guard let inner = value.object, !inner.isEmpty else { return [(key, value)] }
            return inner.leaves.map { ("\(key).\($0.path)", $0.value) }
        }
    }

    /// Nil removes; emptied tables disappear with it.
    package mutating func set(_ value: JSON?, at path: ArraySlice<String>) {
        guard let key = path.first else { return }
        if path.count == 1 {
            self[key] = value
            return
        }
        var inner = self[key]?.object ?? JSONObject()
        inner.set(value, at: path.dropFirst())
        // Not `inner.isEmpty ? nil : …`: that nil would be a JSON null.
        self[key] = inner.isEmpty ? .none : .some(.object(inner))
    }
}
