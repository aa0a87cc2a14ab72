// Monotonic time as a value. The decision logic never reads a clock, and receives the time as a parameter.

/// An instant on the host's monotonic clock (`CLOCK_BOOTTIME`). The clock keeps advancing while the host is suspended.
package struct Moment: Sendable, Hashable, Comparable, Codable, CustomStringConvertible {
    package let nanoseconds: Int64

    private enum CodingKeys: String, CodingKey { case nanoseconds }

    package init(nanoseconds: Int64) { self.nanoseconds = nanoseconds }

    package static func + (left: Moment, right: Duration) -> Moment {
        Moment(nanoseconds: left.nanoseconds + right.inNanoseconds)
    }
    package static func - (left: Moment, right: Duration) -> Moment {
        Moment(nanoseconds: left.nanoseconds - right.inNanoseconds)
    }
    package static func - (left: Moment, right: Moment) -> Duration {
        Duration(attoseconds: Int128(left.nanoseconds - right.nanoseconds) * 1_000_000_000)
    }
    package static func < (left: Moment, right: Moment) -> Bool { left.nanoseconds < right.nanoseconds }
    package var description: String { "+\(Double(nanoseconds) / 1e9)s" }
}

extension Duration {
    /// The duration in whole nanoseconds. Durations of more than 292 years are clamped.
    package var inNanoseconds: Int64 {
        let size = attoseconds.magnitude
        let (high, low) = (UInt64(size >> 64), UInt64(truncatingIfNeeded: size))
        // Check the range and divide with `dividingFullWidth`, which needs a single CPU instruction, unlike `Int128`
        // division.
        guard high < 500_000_000 else { return attoseconds < 0 ? .min / 4 : .max / 4 }
        let found = Int64(UInt64(1_000_000_000).dividingFullWidth((high, low)).quotient)
        return attoseconds < 0 ? -found : found
    }

    package var inSeconds: Double { Double(inNanoseconds) / 1e9 }
    package var wholeSeconds: Int64 { components.seconds }
}
