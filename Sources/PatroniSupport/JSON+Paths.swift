// Reads and writes values in nested JSON objects by key path.

extension JSONObject {
    package func value(at path: ArraySlice<String>) -> JSON? {
        guard let key = path.first else { return nil }
        return path.count == 1 ? self[key] : self[key]?.object?.value(at: path.dropFirst())
    }

    /// The leaf values of the nested objects, in order, each with its dot-separated key path. An empty object counts as
    /// a leaf.
    package var leaves: [(path: String, value: JSON)] {
        pairs.flatMap { key, value -> [(path: String, value: JSON)] in
            guard let inner = value.object, !inner.isEmpty else { return [(key, value)] }
            return inner.leaves.map { ("\(key).\($0.path)", $0.value) }
        }
    }

    /// Sets the value at `path`. Nil removes it, together with any parent objects that become empty.
    package mutating func set(_ value: JSON?, at path: ArraySlice<String>) {
        guard let key = path.first else { return }
        if path.count == 1 {
            self[key] = value
            return
        }
        var inner = self[key]?.object ?? JSONObject()
        inner.set(value, at: path.dropFirst())
        // Use `.none` to remove the key, because a plain `nil` in this expression would become a JSON null.
        self[key] = inner.isEmpty ? .none : .some(.object(inner))
    }
}
