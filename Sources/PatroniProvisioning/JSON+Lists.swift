// Conversions between JSON and arrays or dictionaries of strings.

import PatroniSupport

extension JSON {
    init(words: [String]) { self = .array(words.map(JSON.string)) }

    init(texts: [String: String]) {
        self = .object(JSONObject(texts.sorted { $0.key < $1.key }.map { ($0.key, JSON.string($0.value)) }))
    }
}

extension JSON? {
    var words: [String] { (self?.array ?? []).compactMap(\.string) }

    var texts: [String: String] {
        Dictionary((self?.object?.pairs ?? []).map { ($0.key, $0.value.string ?? "") }) { $1 }
    }
}
