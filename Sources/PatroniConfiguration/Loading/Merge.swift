// Merges one configuration into another (CFG-010), the same way for files, the environment and PATCH /config.

import PatroniSupport

extension JSONObject {
    /// Merges `patch` into this object: mappings are merged, null removes a key, and any other value replaces the old
    /// one. Returns whether anything changed. A value with the same textual form is not a change.
    @discardableResult
    package mutating func apply(patch: JSONObject) -> Bool {
        // The keys are removed in one pass, because each single removal takes linear time.
        var isChanged = pairs.contains { patch[$0.key] == .null && !$0.value.isNull }
        self = JSONObject(pairs.filter { patch[$0.key] != .null }.map { ($0.key, $0.value) })
        for (key, value) in patch.pairs where !value.isNull {
            guard let old = self[key] else {
                (self[key], isChanged) = (value, true)
                continue
            }
            switch (old, value) {
            case (.object(var table), .object(let other)):
                if table.apply(patch: other) {
                    self[key] = .object(table)
                    isChanged = true
                }
            case (_, .object):
                self[key] = value
                isChanged = true
            default:
                if old.pythonText != value.pythonText {
                    self[key] = value
                    isChanged = true
                }
            }
        }
        return isChanged
    }

    /// The object with `patch` merged in.
    package func patched(with patch: JSONObject) -> JSONObject {
        var copy = self
        copy.apply(patch: patch)
        return copy
    }
}
