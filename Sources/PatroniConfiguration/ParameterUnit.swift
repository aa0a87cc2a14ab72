// The units of PostgreSQL parameters.

/// A unit of memory or time.
package enum ParameterUnit: String, Sendable, CaseIterable {
    case bytes = "B"
    case kilobytes = "kB"
    case megabytes = "MB"
    case gigabytes = "GB"
    case terabytes = "TB"
    case microseconds = "us"
    case milliseconds = "ms"
    case seconds = "s"
    case minutes = "min"
    case hours = "h"
    case days = "d"

    package static let memory: [ParameterUnit] = [.terabytes, .gigabytes, .megabytes, .kilobytes, .bytes]
    package static let time: [ParameterUnit] = [.days, .hours, .minutes, .seconds, .milliseconds, .microseconds]

    /// All units of the same kind, largest first.
    package var unitsOfSameKind: [ParameterUnit] { Self.memory.contains(self) ? Self.memory : Self.time }

    /// The size of the unit in bytes or microseconds.
    package var sizeInBytesOrMicroseconds: Double {
        switch self {
        case .bytes, .microseconds: 1
        case .kilobytes: 1024
        case .megabytes: 1_048_576
        case .gigabytes: 1_073_741_824
        case .terabytes: 1_099_511_627_776
        case .milliseconds: 1000
        case .seconds: 1_000_000
        case .minutes: 60_000_000
        case .hours: 3_600_000_000
        case .days: 86_400_000_000
        }
    }

    package var nextSmaller: ParameterUnit? {
        unitsOfSameKind.firstIndex(of: self).flatMap { $0 + 1 < unitsOfSameKind.count ? unitsOfSameKind[$0 + 1] : nil }
    }
}
