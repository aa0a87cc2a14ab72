// Positions in PostgreSQL's WAL.

/// A position in the WAL: bytes since the beginning of the cluster.
package struct LSN: Sendable, Hashable, Comparable, Codable, CustomStringConvertible {
    package let rawValue: UInt64

    package static let zero = LSN(0)

    package init(_ rawValue: UInt64) { self.rawValue = rawValue }

    /// The number as Patroni stores it; negative numbers are no position.
    package init?(number: Int64) {
        guard number >= 0 else { return nil }
        self.init(UInt64(number))
    }

    /// PostgreSQL's text form, `16/B374D848`.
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

    /// The number as JSON carries it.
    package var number: Int64 { Int64(clamping: rawValue) }

    /// How many bytes this position is behind `other`; zero when it is not behind.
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

/// A timeline of PostgreSQL's history; 1 is the first.
package struct Timeline: Sendable, Hashable, Comparable, Codable, CustomStringConvertible {
    package let rawValue: UInt32

    private enum CodingKeys: String, CodingKey { case rawValue }

    package init(_ rawValue: UInt32) { self.rawValue = rawValue }

    /// Zero and negative numbers mean "unknown" to Patroni and give nil.
    package init?(number: Int64) {
        guard number > 0, let value = UInt32(exactly: number) else { return nil }
        self.init(value)
    }

    /// As a store keeps it; nil when that is no timeline.
    package init?(stored text: String) {
        guard let value = UInt32(text), value > 0 else { return nil }
        self.init(value)
    }

    package static func < (left: Timeline, right: Timeline) -> Bool { left.rawValue < right.rawValue }
    package var description: String { String(rawValue) }
    package var next: Timeline { Timeline(rawValue &+ 1) }
}

extension ByteCount {
    /// `0 B`, `1.2 MB`, `36 GB`.
    package var short: String {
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
