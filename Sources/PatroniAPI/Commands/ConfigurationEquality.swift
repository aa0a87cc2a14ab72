// Compares configurations as Patroni does, so that `PUT /config` writes only actual changes.

import PatroniConfiguration
import PatroniSupport

extension JSONObject {
    /// Returns whether the objects have the same keys and values that Python would print identically, so `"101"` equals
    /// `101` (API-133, API-135).
    func isEquivalent(to other: JSONObject) -> Bool {
        count == other.count
            && pairs.allSatisfy { pair in
                guard let value = other[pair.key] else { return false }
                if case (.object(let left), .object(let right)) = (pair.value, value) {
                    return left.isEquivalent(to: right)
                }
                return pair.value.pythonText == value.pythonText
            }
    }
}
