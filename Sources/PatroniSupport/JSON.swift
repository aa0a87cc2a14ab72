// A JSON value that preserves key order, because cluster members compare values as text.

/// A JSON document or a part of one.
package enum JSON: Sendable, Hashable {
    case null
    case bool(Bool)
    case int(Int64)
    case double(Double)
    case string(String)
    case array([JSON])
    case object(JSONObject)
}

/// An object with its keys in the order in which they were written.
package struct JSONObject: Sendable, Hashable {
    package private(set) var pairs: [(key: String, value: JSON)] = []
    /// The index of each key. It is empty for small objects, where a linear search is faster than hashing.
    private var keyIndex: [String: Int] = [:]

    private static let linearSearchLimit = 16

    package init() {}

    /// Creates an object. A later pair replaces an earlier one with the same key, as in Patroni.
    package init(_ pairs: some Sequence<(String, JSON)>) {
        for (key, value) in pairs { self[key] = value }
    }

    package var isEmpty: Bool { pairs.isEmpty }
    package var count: Int { pairs.count }
    package var keys: [String] { pairs.map(\.key) }

    private func position(of key: String) -> Int? {
        keyIndex.isEmpty ? pairs.firstIndex { $0.key == key } : keyIndex[key]
    }

    /// Setting `nil` removes the key; use `.null` to store a JSON null.
    package subscript(key: String) -> JSON? {
        get { position(of: key).map { pairs[$0].value } }
        set {
            switch (position(of: key), newValue) {
            case (let place?, let value?): pairs[place].value = value
            case (let place?, nil):
                pairs.remove(at: place)
                keyIndex = [:]
                rebuildIndex()
            case (nil, let value?):
                pairs.append((key, value))
                if keyIndex.isEmpty { rebuildIndex() } else { keyIndex[key] = pairs.count - 1 }
            case (nil, nil): break
            }
        }
    }

    private mutating func rebuildIndex() {
        guard pairs.count > Self.linearSearchLimit else { return }
        for (place, pair) in pairs.enumerated() { keyIndex[pair.key] = place }
    }

    /// Equality ignores the order of keys, as JSON does.
    package static func == (left: JSONObject, right: JSONObject) -> Bool {
        guard left.count == right.count else { return false }
        for place in left.pairs.indices {
            let (key, value) = left.pairs[place]
            // The keys are almost always in the same order, so try the same position first.
            if right.pairs[place].key == key ? right.pairs[place].value != value : right[key] != value { return false }
        }
        return true
    }

    package func hash(into hasher: inout Hasher) {
        var sum = 0
        for (key, value) in pairs {
            var own = Hasher()
            own.combine(key)
            own.combine(value)
            sum ^= own.finalize()
        }
        hasher.combine(sum)
    }
}

extension JSONObject: ExpressibleByDictionaryLiteral {
    package init(dictionaryLiteral elements: (String, JSON)...) {
        self.init(elements)
    }
}

extension JSON: ExpressibleByStringLiteral, ExpressibleByIntegerLiteral, ExpressibleByBooleanLiteral,
    ExpressibleByFloatLiteral, ExpressibleByNilLiteral, ExpressibleByArrayLiteral, ExpressibleByDictionaryLiteral
{
    package init(stringLiteral value: String) { self = .string(value) }
    package init(integerLiteral value: Int64) { self = .int(value) }
    package init(booleanLiteral value: Bool) { self = .bool(value) }
    package init(floatLiteral value: Double) { self = .double(value) }
    package init(nilLiteral: ()) { self = .null }
    package init(arrayLiteral elements: JSON...) { self = .array(elements) }
    package init(dictionaryLiteral elements: (String, JSON)...) { self = .object(JSONObject(elements)) }
}

extension JSON {
    /// Creates a string value, or null if `text` is nil.
    package init(_ text: String?) { self = text.map(JSON.string) ?? .null }

    package var object: JSONObject? { if case .object(let value) = self { value } else { nil } }
    package var array: [JSON]? { if case .array(let value) = self { value } else { nil } }
    package var string: String? { if case .string(let value) = self { value } else { nil } }
    package var bool: Bool? { if case .bool(let value) = self { value } else { nil } }
    package var isNull: Bool { self == .null }

    /// The value as an integer. A floating-point number is accepted if it has no fractional part.
    package var int: Int64? {
        switch self {
        case .int(let value): value
        case .double(let value): Int64(exactly: value)
        default: nil
        }
    }

    package subscript(key: String) -> JSON? { object?[key] }
}
