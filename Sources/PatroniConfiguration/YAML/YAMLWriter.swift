// Writes JSON values as YAML 1.1 with libyaml's emitter (CTL-070).

import CYAML
import PatroniSupport

extension YAML {
    package enum Style: Sendable { case block, flow }

    /// Returns a document with sorted keys and no markers, so that the texts of mappings can be concatenated. It ends
    /// with one line feed.
    package static func text(_ value: JSON, style: Style = .block) -> String {
        var bytes: [UInt8] = []
        withUnsafeMutablePointer(to: &bytes) { YAMLEventWriter(output: $0, style: style).write(document: value) }
        return String(decoding: bytes, as: UTF8.self)
    }
}

/// Owns libyaml's emitter, which decides the layout and adds the quotes that the syntax requires.
private final class YAMLEventWriter {
    private let emitter = UnsafeMutablePointer<yaml_emitter_t>.allocate(capacity: 1)
    private let isFlow: Bool

    init(output: UnsafeMutablePointer<[UInt8]>, style: YAML.Style) {
        isFlow = style == .flow
        yaml_emitter_initialize(emitter)
        yaml_emitter_set_unicode(emitter, 1)
        yaml_emitter_set_width(emitter, 200)
        yaml_emitter_set_output(
            emitter,
            { output, bytes, count in
                output?.assumingMemoryBound(to: [UInt8].self).pointee += UnsafeBufferPointer(start: bytes, count: count)
                return 1
            }, output)
    }

    deinit {
        yaml_emitter_delete(emitter)
        emitter.deallocate()
    }

    func write(document: JSON) {
        emit { yaml_stream_start_event_initialize($0, YAML_UTF8_ENCODING) }
        emit { yaml_document_start_event_initialize($0, nil, nil, nil, 1) }
        write(document)
        // The end of the document flushes the output.
        emit { yaml_document_end_event_initialize($0, 1) }
    }

    private func write(_ value: JSON) {
        switch value {
        case .null: write(scalar: "null")
        case .bool(let flag): write(scalar: String(flag))
        case .int(let number): write(scalar: String(number))
        case .double(let number): write(scalar: Self.text(of: number))
        case .string(let text): write(scalar: text, Self.style(of: text))
        case .array(let items):
            let style = isFlow ? YAML_FLOW_SEQUENCE_STYLE : YAML_BLOCK_SEQUENCE_STYLE
            emit { yaml_sequence_start_event_initialize($0, nil, nil, 1, style) }
            for item in items { write(item) }
            emit(yaml_sequence_end_event_initialize)
        case .object(let object):
            let style = isFlow ? YAML_FLOW_MAPPING_STYLE : YAML_BLOCK_MAPPING_STYLE
            emit { yaml_mapping_start_event_initialize($0, nil, nil, 1, style) }
            for pair in object.pairs.sorted(by: { $0.key.utf8.lexicographicallyPrecedes($1.key.utf8) }) {
                write(.string(pair.key))
                write(pair.value)
            }
            emit(yaml_mapping_end_event_initialize)
        }
    }

    private func write(scalar: String, _ style: yaml_scalar_style_t = YAML_PLAIN_SCALAR_STYLE) {
        // libyaml requires a valid pointer even for an empty scalar.
        var bytes = Array(scalar.utf8) + [0]
        emit { yaml_scalar_event_initialize($0, nil, nil, &bytes, Int32(scalar.utf8.count), 1, 1, style) }
    }

    private func emit(_ initialize: (UnsafeMutablePointer<yaml_event_t>?) -> Int32) {
        var event = yaml_event_t()
        // The events are well-formed UTF-8 in a valid order, so only an allocation can fail.
        let isWritten = initialize(&event) == 1 && yaml_emitter_emit(emitter, &event) == 1
        precondition(isWritten, "could not write YAML: out of memory")
    }

    private static func style(of text: String) -> yaml_scalar_style_t {
        // YAML 1.1 treats these characters as line breaks, and only an escape preserves them for every reader.
        if text.unicodeScalars.contains(where: { $0 == "\u{85}" || $0 == "\u{2028}" || $0 == "\u{2029}" }) {
            return YAML_DOUBLE_QUOTED_SCALAR_STYLE
        }
        return YAMLScalar.needsQuotesToRemainString(text) ? YAML_SINGLE_QUOTED_SCALAR_STYLE : YAML_PLAIN_SCALAR_STYLE
    }

    private static func text(of number: Double) -> String {
        guard number.isFinite else { return number.isNaN ? ".nan" : number < 0 ? "-.inf" : ".inf" }
        // YAML 1.1 reads `1e+16` as a string, because it has no decimal point.
        let text = String(number)
        return text.contains(".") ? text : text.replacing("e", with: ".0e")
    }
}
