// Builds a value from libyaml's events, handling anchors, aliases, merge keys, tags and size limits.

import PatroniSupport

/// Builds the JSON value of one YAML document from libyaml's parser events.
struct YAMLComposer {
    /// A parsed value and the number of values that it contains. Each alias to the value counts that number again
    /// towards `YAML.maximumValueCount`.
    private struct Node {
        var value: JSON
        var nestedValueCount: Int
    }

    private final class AnchorTable {
        var anchors: [String: Node] = [:]
        /// The anchors of the collections that are being read. An alias to one of them would be recursive.
        var anchorsOfUnfinishedCollections: Set<String> = []
    }

    private let reader: YAMLEventReader
    private let source: String
    private let anchorTable = AnchorTable()

    init(bytes: [UInt8], source: String) {
        reader = YAMLEventReader(bytes: bytes, source: source)
        self.source = source
    }

    private func error(_ event: YAMLEvent, _ problem: String) -> YAMLError {
        YAMLError(source: source, line: event.line, column: event.column, problem: problem)
    }

    func parseDocument() throws(YAMLError) -> JSON {
        _ = try reader.next()
        if case .streamEnd = try reader.next().kind { return .null }
        let node = try parseNode(try reader.next(), depth: 0)
        _ = try reader.next()
        let end = try reader.next()
        guard case .streamEnd = end.kind else {
            throw error(end, "expected a single YAML document, but found more than one")
        }
        return node.value
    }

    private func parseNode(_ event: YAMLEvent, depth: Int) throws(YAMLError) -> Node {
        if depth > YAML.maximumDepth {
            throw error(event, "lists and mappings are nested more than \(YAML.maximumDepth) levels deep")
        }
        if let anchor = event.anchor { anchorTable.anchorsOfUnfinishedCollections.insert(anchor) }
        let result: Node
        switch event.kind {
        case .alias(let name):
            let node = try resolveAlias(name, event)
            guard node.value.isNested(deeperThan: YAML.maximumDepth - depth) else { return node }
            throw error(event, "lists and mappings are nested more than \(YAML.maximumDepth) levels deep")
        case .scalar(let text, let isPlain):
            result = Node(
                value: try parseScalar(text, isPlain: isPlain, event), nestedValueCount: 1 + text.utf8.count / 64)
        case .sequenceStart: result = try parseSequence(event, depth: depth)
        case .mappingStart: result = try parseMapping(event, depth: depth)
        default: throw error(event, "expected a value")
        }
        if result.nestedValueCount > YAML.maximumValueCount {
            throw error(event, "the document contains more than \(YAML.maximumValueCount) values")
        }
        if let anchor = event.anchor {
            anchorTable.anchorsOfUnfinishedCollections.remove(anchor)
            anchorTable.anchors[anchor] = result
        }
        return result
    }

    private func resolveAlias(_ name: String, _ event: YAMLEvent) throws(YAMLError) -> Node {
        if anchorTable.anchorsOfUnfinishedCollections.contains(name) {
            throw error(event, "alias \"\(name)\" refers to a value that contains the alias itself")
        }
        guard let node = anchorTable.anchors[name] else { throw error(event, "found undefined alias '\(name)'") }
        return node
    }

    private func parseScalar(_ text: String, isPlain: Bool, _ event: YAMLEvent) throws(YAMLError) -> JSON {
        guard let tag = event.tag else { return isPlain ? YAMLScalar.resolve(text) : .string(text) }
        let desired = tag.hasPrefix(Self.standardTagPrefix) ? String(tag.dropFirst(Self.standardTagPrefix.count)) : tag
        let value: JSON?
        switch desired {
        case "str", "timestamp": value = .string(text)
        case "null": value = .null
        case "bool": value = YAMLScalar.bool(text.lowercased()).map(JSON.bool)
        case "int": value = YAMLScalar.integer(text)
        case "float": value = YAMLScalar.float(text) ?? Double(text).map(JSON.double)
        default:
            throw error(
                event,
                """
                could not determine a constructor for the tag '\(tag)'. HINT: YAML treats a value that starts with \
                "!" as a tag. Put the value in quotes.
                """)
        }
        guard let value else { throw error(event, "\"\(text)\" is not a valid value for the tag !!\(desired)") }
        return value
    }

    private static let standardTagPrefix = "tag:yaml.org,2002:"

    private func requireTag(_ kinds: [String], _ event: YAMLEvent) throws(YAMLError) {
        guard let tag = event.tag, !kinds.contains(where: { tag == Self.standardTagPrefix + $0 }) else { return }
        throw error(
            event,
            """
            could not determine a constructor for the tag '\(tag)'. HINT: YAML treats a value that starts with \
            "!" as a tag. Put the value in quotes.
            """)
    }

    private func parseSequence(_ start: YAMLEvent, depth: Int) throws(YAMLError) -> Node {
        try requireTag(["seq"], start)
        var values: [JSON] = []
        var size = 1
        while true {
            let event = try reader.next()
            if case .sequenceEnd = event.kind { return Node(value: .array(values), nestedValueCount: size) }
            let item = try parseNode(event, depth: depth + 1)
            values.append(item.value)
            size += item.nestedValueCount
            if size > YAML.maximumValueCount {
                throw error(event, "the document contains more than \(YAML.maximumValueCount) values")
            }
        }
    }

    private func parseMapping(_ start: YAMLEvent, depth: Int) throws(YAMLError) -> Node {
        try requireTag(["map"], start)
        var own: [(String, JSON)] = []
        var merged: [(String, JSON)] = []
        var size = 1
        while true {
            let event = try reader.next()
            if case .mappingEnd = event.kind { break }
            let isMerge = event.isMergeKey
            let key = try parseNode(event, depth: depth + 1)
            let valueEvent = try reader.next()
            let value = try parseNode(valueEvent, depth: depth + 1)
            size += value.nestedValueCount + 1
            if size > YAML.maximumValueCount {
                throw error(event, "the document contains more than \(YAML.maximumValueCount) values")
            }
            if isMerge {
                merged += try pairsToMerge(value.value, valueEvent)
            } else {
                own.append((try text(ofKey: key.value, event), value.value))
            }
        }
        return Node(value: .object(JSONObject(merged + own)), nestedValueCount: size)
    }

    /// Expands `<<: *one` or `<<: [*first, *second]`. Earlier mappings take precedence.
    private func pairsToMerge(_ value: JSON, _ event: YAMLEvent) throws(YAMLError) -> [(String, JSON)] {
        let sources = value.array ?? [value]
        var result: [(String, JSON)] = []
        for source in sources.reversed() {
            guard let object = source.object else {
                throw error(event, "the value of the merge key \"<<\" must be a mapping or a list of mappings")
            }
            result += object.pairs.map { ($0.key, $0.value) }
        }
        return result
    }

    private func text(ofKey key: JSON, _ event: YAMLEvent) throws(YAMLError) -> String {
        switch key {
        case .string(let text): return text
        case .array, .object: throw error(event, "a list or mapping cannot be used as a key")
        default: return key.text()
        }
    }
}

extension YAMLEvent {
    fileprivate var isMergeKey: Bool {
        if case .scalar("<<", true) = kind { tag == nil } else { false }
    }
}
