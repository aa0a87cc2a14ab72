// Decodes `Codable` values from ``JSON``. The input is untrusted, so any input produces either a value or an error.

/// A type with a default for every field. A field that is missing from an older record is decoded as its default.
package protocol HasDefaults: Codable {
    static var defaultValue: Self { get }
}

extension JSON {
    /// Decodes this JSON as a value of `type`.
    package func decoded<T: Decodable>(_ type: T.Type) throws(RecordDecodingError) -> T {
        do {
            return try TreeDecoder(json: self, codingPath: []).decodeValue(type)
        } catch let error as DecodingError {
            throw RecordDecodingError(error.shortText)
        } catch {
            throw RecordDecodingError("\(error)")
        }
    }
}

/// The reason why a stored JSON record cannot be decoded.
package struct RecordDecodingError: Error, Sendable, Hashable, CustomStringConvertible {
    package var description: String
    package init(_ description: String) { self.description = description }
}

extension DecodingError {
    fileprivate var shortText: String {
        switch self {
        case .keyNotFound(let key, let context):
            "missing key \"\(key.stringValue)\" in \(Self.describe(context.codingPath))"
        case .typeMismatch(_, let context), .valueNotFound(_, let context), .dataCorrupted(let context):
            "\(Self.describe(context.codingPath)): \(context.debugDescription)"
        @unknown default: "unknown decoding error"
        }
    }

    private static func describe(_ path: [any CodingKey]) -> String {
        path.isEmpty ? "the record" : path.map(\.stringValue).joined(separator: ".")
    }
}

private struct PathKey: CodingKey {
    var stringValue: String
    var intValue: Int?
    init(stringValue: String) { self.stringValue = stringValue }
    init(intValue: Int) {
        self.intValue = intValue
        stringValue = String(intValue)
    }
}

private struct TreeDecoder: Decoder {
    let json: JSON
    let codingPath: [any CodingKey]
    var userInfo: [CodingUserInfoKey: Any] { [:] }

    func mismatchError(expected desired: String) -> DecodingError {
        .dataCorrupted(.init(codingPath: codingPath, debugDescription: "expected \(desired)"))
    }

    func decodeValue<T: Decodable>(_ type: T.Type) throws -> T {
        if let found = decodeSpecialType(type) { return found }
        do {
            return try T(from: self)
        } catch DecodingError.keyNotFound(let key, let context) {
            guard let kind = type as? any HasDefaults.Type, let filled = try decoderWithDefaults(from: kind) else {
                throw DecodingError.keyNotFound(key, context)
            }
            return try T(from: filled)
        }
    }

    /// Returns a decoder for the same JSON with defaults for the missing fields, or nil if none are missing.
    private func decoderWithDefaults(from type: any HasDefaults.Type) throws -> TreeDecoder? {
        guard var object = json.object, let blank = try JSON(encoding: type.defaultValue).object else { return nil }
        let missing = blank.pairs.filter { object[$0.key] == nil }
        for pair in missing { object[pair.key] = pair.value }
        return missing.isEmpty ? nil : TreeDecoder(json: .object(object), codingPath: codingPath)
    }

    private func decodeSpecialType<T>(_ type: T.Type) -> T? {
        if type == JSON.self { return json as? T }
        if type == JSONObject.self { return json.object as? T }
        if type == Moment.self { return json.int.map(Moment.init(nanoseconds:)) as? T }
        if type == Duration.self { return json.int.map { Duration.nanoseconds($0) } as? T }
        if type == WallTime.self, let time = json.wallTime { return time as? T }
        return nil
    }

    func container<Key: CodingKey>(keyedBy type: Key.Type) throws -> KeyedDecodingContainer<Key> {
        guard let object = json.object else { throw mismatchError(expected: "an object") }
        return KeyedDecodingContainer(KeyedReader<Key>(decoder: self, object: object))
    }

    func unkeyedContainer() throws -> any UnkeyedDecodingContainer {
        guard let values = json.array else { throw mismatchError(expected: "an array") }
        return ListReader(decoder: self, values: values)
    }

    func singleValueContainer() -> any SingleValueDecodingContainer { self }
}

/// All booleans, strings and numbers are decoded here, because they always use a single value container.
extension TreeDecoder: SingleValueDecodingContainer {
    func decodeNil() -> Bool { json.isNull }
    func decode(_ type: Bool.Type) throws -> Bool {
        guard let value = json.bool else { throw mismatchError(expected: "true or false") }
        return value
    }
    func decode(_ type: String.Type) throws -> String {
        guard let value = json.string else { throw mismatchError(expected: "a string") }
        return value
    }
    func decode(_ type: Double.Type) throws -> Double {
        switch json {
        case .double(let value): return value
        case .int(let value): return Double(value)
        default: throw mismatchError(expected: "a number")
        }
    }
    func decode(_ type: Float.Type) throws -> Float { Float(try decode(Double.self)) }
    func decode<Number: FixedWidthInteger & Decodable>(_ type: Number.Type) throws -> Number {
        // A number that does not fit into an `Int64` is stored as a string.
        guard let number = json.int.flatMap(Number.init(exactly:)) ?? json.string.flatMap({ Number($0) }) else {
            throw mismatchError(expected: "an integer")
        }
        return number
    }
    func decode<T: Decodable>(_ type: T.Type) throws -> T { try decodeValue(type) }
}

private struct KeyedReader<Key: CodingKey>: KeyedDecodingContainerProtocol {
    let decoder: TreeDecoder
    let object: JSONObject
    var codingPath: [any CodingKey] { decoder.codingPath }
    var allKeys: [Key] { object.keys.compactMap(Key.init(stringValue:)) }

    func contains(_ key: Key) -> Bool { object[key.stringValue] != nil }

    private func valueDecoder(for key: Key) throws -> TreeDecoder {
        guard let json = object[key.stringValue] else {
            throw DecodingError.keyNotFound(key, .init(codingPath: codingPath, debugDescription: "missing"))
        }
        return TreeDecoder(json: json, codingPath: codingPath + [key])
    }

    func decodeNil(forKey key: Key) throws -> Bool { try valueDecoder(for: key).decodeNil() }
    func decode<T: Decodable>(_ type: T.Type, forKey key: Key) throws -> T {
        try valueDecoder(for: key).decodeValue(type)
    }

    func nestedContainer<Nested: CodingKey>(
        keyedBy type: Nested.Type, forKey key: Key
    ) throws -> KeyedDecodingContainer<Nested> { try valueDecoder(for: key).container(keyedBy: type) }
    func nestedUnkeyedContainer(forKey key: Key) throws -> any UnkeyedDecodingContainer {
        try valueDecoder(for: key).unkeyedContainer()
    }
    func superDecoder() -> any Decoder { TreeDecoder(json: object["super"] ?? .null, codingPath: codingPath) }
    func superDecoder(forKey key: Key) throws -> any Decoder { try valueDecoder(for: key) }
}

private struct ListReader: UnkeyedDecodingContainer {
    let decoder: TreeDecoder
    let values: [JSON]
    var currentIndex = 0

    var codingPath: [any CodingKey] { decoder.codingPath }
    var count: Int? { values.count }
    var isAtEnd: Bool { currentIndex >= values.count }

    private mutating func nextElementDecoder() throws -> TreeDecoder {
        guard !isAtEnd else { throw decoder.mismatchError(expected: "more array elements") }
        defer { currentIndex += 1 }
        return TreeDecoder(json: values[currentIndex], codingPath: codingPath + [PathKey(intValue: currentIndex)])
    }

    mutating func decodeNil() throws -> Bool {
        guard !isAtEnd, values[currentIndex].isNull else { return false }
        currentIndex += 1
        return true
    }
    mutating func decode<T: Decodable>(_ type: T.Type) throws -> T { try nextElementDecoder().decodeValue(type) }

    mutating func nestedContainer<Nested: CodingKey>(
        keyedBy type: Nested.Type
    ) throws -> KeyedDecodingContainer<Nested> { try nextElementDecoder().container(keyedBy: type) }
    mutating func nestedUnkeyedContainer() throws -> any UnkeyedDecodingContainer {
        try nextElementDecoder().unkeyedContainer()
    }
    mutating func superDecoder() throws -> any Decoder { try nextElementDecoder() }
}
