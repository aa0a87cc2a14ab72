// Positions in PostgreSQL's WAL.

/// A log sequence number: the byte offset in the WAL since the cluster was created.
package struct LSN: Sendable, Hashable, Comparable, Codable, CustomStringConvertible {
    package let rawValue: UInt64

    package static let zero = LSN(0)

    package init(_ rawValue: UInt64) { self.rawValue = rawValue }

    /// Converts the integer form that Patroni stores. Returns nil for a negative number.
    package init?(number: Int64) {
        guard number >= 0 else { return nil }
        self.init(UInt64(number))
    }

    /// Parses PostgreSQL's text form, such as `16/B374D848`.
    package init?(_ text: some StringProtocol) {
        let text = String(text)
        guard let slash = text.firstIndex(of: "/"), let high = UInt32(text[..<slash], radix: 16),
            let low = UInt32(text[slash...].dropFirst(), radix: 16)
        else { return nil }
        self.init(UInt64(high) << 32 | UInt64(low))
    }

    package var description: String {
        String(rawValue >> 32, radix: 16, uppercase: true) + "/"
            + String(rawValue & 0xFFFF_FFFF, radix: 16, uppercase: true)
    }

    /// The integer form used in JSON.
    package var number: Int64 { Int64(clamping: rawValue) }

    /// Returns how many bytes this LSN is behind `other`, or zero if it is not behind.
    package func lag(behind other: LSN) -> ByteCount {
        other.rawValue > rawValue ? ByteCount(Int64(clamping: other.rawValue - rawValue)) : .zero
    }

    package static func < (left: LSN, right: LSN) -> Bool { left.rawValue < right.rawValue }

    package init(from decoder: any Decoder) throws {
        rawValue = try decoder.singleValueContainer().decode(UInt64.self)
    }

    package func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode(rawValue)
    }
}

/// A size or a distance in bytes.
package struct ByteCount: Sendable, Hashable, Comparable, Codable, CustomStringConvertible {
    package let bytes: Int64

    private enum CodingKeys: String, CodingKey { case bytes }

    package static let zero = ByteCount(0)
    package init(_ bytes: Int64) { self.bytes = bytes }
    package static func < (left: ByteCount, right: ByteCount) -> Bool { left.bytes < right.bytes }
    package var description: String { "\(bytes) bytes" }
}

/// A PostgreSQL timeline ID. The first timeline is 1.
package struct Timeline: Sendable, Hashable, Comparable, Codable, CustomStringConvertible {
    package let rawValue: UInt32

    private enum CodingKeys: String, CodingKey { case rawValue }

    package init(_ rawValue: UInt32) { self.rawValue = rawValue }

    /// Returns nil for zero and negative numbers, which Patroni uses for an unknown timeline.
    package init?(number: Int64) {
        guard number > 0, let value = UInt32(exactly: number) else { return nil }
        self.init(value)
    }

    /// Parses the value stored in the DCS. Returns nil if it is not a valid timeline ID.
    package init?(stored text: String) {
        guard let value = UInt32(text), value > 0 else { return nil }
        self.init(value)
    }

    package static func < (left: Timeline, right: Timeline) -> Bool { left.rawValue < right.rawValue }
    package var description: String { String(rawValue) }
    package var next: Timeline { Timeline(rawValue &+ 1) }
}

extension ByteCount {
    /// The size with a unit, such as `0 B`, `1.2 MB` or `36 GB`.
    package var humanReadable: String {
        var (number, unit) = (Double(bytes), 0)
        let units = ["B", "kB", "MB", "GB", "TB"]
        while number >= 1000, unit < 4 {
            number /= 1024
            unit += 1
        }
        let tenths = Int((number * 10).rounded())
        let text = unit > 0 && tenths < 100 ? "\(tenths / 10).\(tenths % 10)" : "\(Int(number.rounded()))"
        return "\(text) \(units[unit])"
    }
}
