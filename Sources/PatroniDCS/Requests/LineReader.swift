// Splits a streaming response into lines. etcd and Kubernetes send one JSON document per line.

struct LineReader: Sendable {
    private var buffer: [UInt8] = []
    /// The maximum line length. No DCS accepts objects larger than 1.5 MiB.
    private static let maximumLineLength = 8 << 20

    /// Appends `bytes` to the buffer and returns all complete, non-empty lines. An incomplete line that exceeds the
    /// maximum length is returned too, so that the caller rejects it as malformed.
    mutating func feed(_ bytes: [UInt8]) -> [[UInt8]] {
        buffer += bytes
        var lines: [[UInt8]] = []
        while let end = buffer.firstIndex(of: UInt8(ascii: "\n")) {
            if end > 0 { lines.append(Array(buffer[..<end])) }
            buffer.removeSubrange(...end)
        }
        return buffer.count > Self.maximumLineLength ? lines + finish() : lines
    }

    /// Returns the last line if it has no trailing newline.
    mutating func finish() -> [[UInt8]] {
        defer { buffer = [] }
        return buffer.isEmpty ? [] : [buffer]
    }
}
