// Conversions between JSON and arrays or dictionaries of strings.

import PatroniSupport

extension JSON {
    init(strings: [String]) { self = .array(strings.map(JSON.string)) }

    init(stringDictionary: [String: String]) {
        self = .object(JSONObject(stringDictionary.sorted { $0.key < $1.key }.map { ($0.key, JSON.string($0.value)) }))
    }
}

extension JSON? {
    var stringArray: [String] { (self?.array ?? []).compactMap(\.string) }

    var stringDictionary: [String: String] {
        Dictionary((self?.object?.pairs ?? []).map { ($0.key, $0.value.string ?? "") }) { $1 }
    }
}
