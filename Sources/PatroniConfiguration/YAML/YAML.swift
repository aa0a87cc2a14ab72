// Parses YAML 1.1 into JSON values as PyYAML's safe loader does, preserving the order of keys.

import CYAML
import PatroniSupport

/// A YAML parse error and its position.
package struct YAMLError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The file's path, or a description of the text.
    package let source: String
    /// The one-based line number. The column is also one-based.
    package let line: Int
    package let column: Int
    package let problem: String

    package var description: String { "\(source):\(line):\(column): \(problem)" }
}

/// Reading and writing YAML (CFG-033).
package enum YAML {
    /// The maximum nesting depth of lists and mappings.
    package static let maximumDepth = JSON.maximumDepth
    /// The maximum number of values in a document after aliases are expanded. A few lines of aliases can expand to
    /// billions of values.
    package static let maximumValueCount = 1_000_000

    /// Parses one document. An empty text yields null.
    package static func parse(_ text: String, source: String = "YAML text") throws(YAMLError) -> JSON {
        try parse(Array(text.utf8), source: source)
    }

    package static func parse(_ bytes: [UInt8], source: String = "YAML text") throws(YAMLError) -> JSON {
        let composer = YAMLComposer(bytes: bytes, source: source)
        return try composer.parseDocument()
    }
}

/// An event from libyaml's parser, copied so that it stays valid after libyaml frees the original.
struct YAMLEvent {
    enum Kind {
        case streamStart
        case streamEnd
        case documentStart
        case documentEnd
        case alias(String)
        case scalar(text: String, isPlain: Bool)
        case sequenceStart
        case sequenceEnd
        case mappingStart
        case mappingEnd
        case noEvent
    }

    var kind: Kind
    var anchor: String?
    /// The explicit tag, nil when there is none.
    var tag: String?
    var line: Int
    var column: Int
}

/// Owns libyaml's parser and the memory it reads from.
final class YAMLEventReader {
    private let parser: UnsafeMutablePointer<yaml_parser_t>
    private let input: UnsafeMutableBufferPointer<UInt8>
    private let source: String

    init(bytes: [UInt8], source: String) {
        self.source = source
        parser = .allocate(capacity: 1)
        input = .allocate(capacity: max(bytes.count, 1))
        _ = input.update(from: bytes)
        yaml_parser_initialize(parser)
        yaml_parser_set_input_string(parser, input.baseAddress, bytes.count)
    }

    deinit {
        yaml_parser_delete(parser)
        parser.deallocate()
        input.deallocate()
    }

    func next() throws(YAMLError) -> YAMLEvent {
        var event = yaml_event_t()
        guard yaml_parser_parse(parser, &event) == 1 else { throw currentParserError() }
        defer { yaml_event_delete(&event) }
        var result = YAMLEvent(
            kind: .noEvent, line: Int(event.start_mark.line) + 1, column: Int(event.start_mark.column) + 1)
        switch event.type {
        case YAML_STREAM_START_EVENT: result.kind = .streamStart
        case YAML_STREAM_END_EVENT: result.kind = .streamEnd
        case YAML_DOCUMENT_START_EVENT: result.kind = .documentStart
        case YAML_DOCUMENT_END_EVENT: result.kind = .documentEnd
        case YAML_ALIAS_EVENT: result.kind = .alias(Self.text(event.data.alias.anchor) ?? "")
        case YAML_SCALAR_EVENT:
            let scalar = event.data.scalar
            let bytes = UnsafeBufferPointer(start: scalar.value, count: scalar.length)
            result.kind = .scalar(
                text: String(decoding: bytes, as: UTF8.self), isPlain: scalar.style == YAML_PLAIN_SCALAR_STYLE)
            result.anchor = Self.text(scalar.anchor)
            result.tag = Self.text(scalar.tag)
        case YAML_SEQUENCE_START_EVENT:
            result.kind = .sequenceStart
            result.anchor = Self.text(event.data.sequence_start.anchor)
            result.tag = Self.text(event.data.sequence_start.tag)
        case YAML_SEQUENCE_END_EVENT: result.kind = .sequenceEnd
        case YAML_MAPPING_START_EVENT:
            result.kind = .mappingStart
            result.anchor = Self.text(event.data.mapping_start.anchor)
            result.tag = Self.text(event.data.mapping_start.tag)
        case YAML_MAPPING_END_EVENT: result.kind = .mappingEnd
        default: break
        }
        return result
    }

    private static func text(_ pointer: UnsafeMutablePointer<UInt8>?) -> String? {
        guard let pointer else { return nil }
        let text = String(cString: pointer)
        return text == "!" ? nil : text
    }

    private func currentParserError() -> YAMLError {
        let state = parser.pointee
        let fault = YAMLErrorExplainer(in: UnsafeBufferPointer(input))
        if state.error == YAML_READER_ERROR {
            // Compute the position from the byte offset. libyaml reads ahead, so `problem_mark` does not point at the
            // invalid byte.
            let offset = Int(state.problem_offset)
            let (line, column) = fault.position(ofByte: offset)
            let problem = fault.message(Self.problemText(state.problem), ofByte: offset)
            return YAMLError(source: source, line: line, column: column, problem: problem)
        }
        var problem = Self.problemText(state.problem)
        if let context = state.context { problem = "\(String(cString: context)), \(problem)" }
        let (line, column) = (Int(state.problem_mark.line) + 1, Int(state.problem_mark.column) + 1)
        return YAMLError(
            source: source, line: line, column: column, problem: fault.message(problem, line: line, column: column))
    }

    private static func problemText(_ pointer: UnsafePointer<CChar>?) -> String {
        pointer.map { String(cString: $0) } ?? "out of memory"
    }
}
