// Encodes `Codable` values as ``JSON``, so that flight records can be written without an external library.

extension JSON {
    /// The value as JSON, its fields in the order in which they are declared.
    package init(encoding value: some Encodable) throws {
        let node = EncodingNode()
        try node.write(value)
        self = node.json
    }

    private static let startOfYear10000InMicroseconds: Int64 = 253_402_300_800_000_000

    /// Returns the custom encoding of a `Moment`, `WallTime`, `Duration` or JSON value, or nil if the value uses its
    /// `Codable` encoding. ``JSON/decoded(_:)`` accepts both encodings.
    fileprivate static func encodeSpecialType(_ value: some Encodable) -> JSON? {
        switch value {
        case let json as JSON: json
        case let object as JSONObject: .object(object)
        case let moment as Moment: .int(moment.nanoseconds)
        case let time as WallTime where (0..<Self.startOfYear10000InMicroseconds).contains(time.microseconds):
            .string(time.iso8601())
        case let duration as Duration where .nanoseconds(duration.inNanoseconds) == duration:
            .int(duration.inNanoseconds)
        default: nil
        }
    }
}

/// A collection whose element order can differ between equal values.
private protocol UnorderedCollection {
    /// The number of JSON array items that one element of the collection occupies. It is two for a dictionary with
    /// non-string keys, which is encoded as alternating keys and values.
    var jsonItemsPerElement: Int { get }
}

extension Dictionary: UnorderedCollection { fileprivate var jsonItemsPerElement: Int { 2 } }
extension Set: UnorderedCollection { fileprivate var jsonItemsPerElement: Int { 1 } }

/// A node of the tree that is being encoded. All containers for one value share the same node.
private final class EncodingNode {
    private enum Content {
        case unset
        case value(JSON)
        case array([EncodingNode])
        case object([(String, EncodingNode)])
    }

    private var content = Content.unset

    var json: JSON {
        switch content {
        case .unset: [:]
        case .value(let json): json
        case .array(let nodes): .array(nodes.map(\.json))
        case .object(let pairs): .object(JSONObject(pairs.map { ($0.0, $0.1.json) }))
        }
    }

    func write(_ value: some Encodable) throws {
        if let json = JSON.encodeSpecialType(value) {
            content = .value(json)
        } else {
            try value.encode(to: TreeEncoder(node: self))
            if let unordered = value as? any UnorderedCollection {
                sortElements(itemsPerElement: unordered.jsonItemsPerElement)
            }
        }
    }

    /// Sorts the elements, so that equal values always have the same encoding.
    private func sortElements(itemsPerElement stride: Int) {
        switch content {
        case .unset, .value: break
        case .object(let pairs): content = .object(pairs.sorted { $0.0 < $1.0 })
        case .array(let nodes):
            let groups = Swift.stride(from: 0, to: nodes.count, by: stride).map { start in
                (text: nodes[start].json.text(), nodes: nodes[start..<min(start + stride, nodes.count)])
            }
            content = .array(groups.sorted { $0.text < $1.text }.flatMap(\.nodes))
        }
    }

    func set(_ json: JSON) { content = .value(json) }

    func becomeObject() { if case .unset = content { content = .object([]) } }
    func becomeArray() { if case .unset = content { content = .array([]) } }

    var count: Int { if case .array(let nodes) = content { nodes.count } else { 0 } }

    func addChild(forKey key: String) -> EncodingNode {
        let node = EncodingNode()
        if case .object(let pairs) = content { content = .object(pairs + [(key, node)]) }
        return node
    }

    func appendArrayElement() -> EncodingNode {
        let node = EncodingNode()
        if case .array(let nodes) = content { content = .array(nodes + [node]) }
        return node
    }
}

private struct TreeEncoder: Encoder {
    let node: EncodingNode
    let codingPath: [any CodingKey] = []
    var userInfo: [CodingUserInfoKey: Any] { [:] }

    func container<Key: CodingKey>(keyedBy type: Key.Type) -> KeyedEncodingContainer<Key> {
        node.becomeObject()
        return KeyedEncodingContainer(KeyedWriter<Key>(node: node))
    }

    func unkeyedContainer() -> any UnkeyedEncodingContainer {
        node.becomeArray()
        return ListWriter(node: node)
    }

    func singleValueContainer() -> any SingleValueEncodingContainer { self }
}

private struct KeyedWriter<Key: CodingKey>: KeyedEncodingContainerProtocol {
    let node: EncodingNode
    let codingPath: [any CodingKey] = []

    private func addNode(for key: Key) -> EncodingNode { node.addChild(forKey: key.stringValue) }
    func encodeNil(forKey key: Key) { addNode(for: key).set(.null) }
    func encode<T: Encodable>(_ value: T, forKey key: Key) throws { try addNode(for: key).write(value) }

    func nestedContainer<Nested: CodingKey>(
        keyedBy type: Nested.Type, forKey key: Key
    ) -> KeyedEncodingContainer<Nested> { TreeEncoder(node: addNode(for: key)).container(keyedBy: type) }
    func nestedUnkeyedContainer(forKey key: Key) -> any UnkeyedEncodingContainer {
        TreeEncoder(node: addNode(for: key)).unkeyedContainer()
    }
    func superEncoder() -> any Encoder { TreeEncoder(node: node.addChild(forKey: "super")) }
    func superEncoder(forKey key: Key) -> any Encoder { TreeEncoder(node: addNode(for: key)) }
}

private struct ListWriter: UnkeyedEncodingContainer {
    let node: EncodingNode
    let codingPath: [any CodingKey] = []
    var count: Int { node.count }

    func encodeNil() { node.appendArrayElement().set(.null) }
    func encode<T: Encodable>(_ value: T) throws { try node.appendArrayElement().write(value) }

    func nestedContainer<Nested: CodingKey>(keyedBy type: Nested.Type) -> KeyedEncodingContainer<Nested> {
        TreeEncoder(node: node.appendArrayElement()).container(keyedBy: type)
    }
    func nestedUnkeyedContainer() -> any UnkeyedEncodingContainer {
        TreeEncoder(node: node.appendArrayElement()).unkeyedContainer()
    }
    func superEncoder() -> any Encoder { TreeEncoder(node: node.appendArrayElement()) }
}

/// All booleans, strings and numbers are encoded here, because they always use a single value container.
extension TreeEncoder: SingleValueEncodingContainer {
    func encodeNil() { node.set(.null) }
    func encode(_ value: Bool) { node.set(.bool(value)) }
    func encode(_ value: String) { node.set(.string(value)) }
    func encode(_ value: Double) { node.set(.double(value)) }
    func encode(_ value: Float) { node.set(.double(Double(value))) }
    /// A number that does not fit into an `Int64` is encoded as a string.
    func encode<Number: FixedWidthInteger & Encodable>(_ value: Number) {
        node.set(Int64(exactly: value).map(JSON.int) ?? .string(String(value)))
    }
    func encode<T: Encodable>(_ value: T) throws { try node.write(value) }
}
