// Wall-clock time, for schedules and display. It is never used for leases.

/// An instant on the wall clock, with microsecond precision.
package struct WallTime: Sendable, Hashable, Comparable, Codable {
    /// Microseconds since 1970-01-01 00:00:00 UTC.
    package let microseconds: Int64

    private enum CodingKeys: String, CodingKey { case microseconds }

    package init(microseconds: Int64) { self.microseconds = microseconds }
    /// Clamps times that are more than about 290,000 years from 1970.
    package init(secondsSince1970: Int64) {
        let limit = Int64.max / 1_000_000 - 86400
        microseconds = min(max(secondsSince1970, -limit), limit) * 1_000_000
    }

    package static func < (left: WallTime, right: WallTime) -> Bool { left.microseconds < right.microseconds }
    package static func - (left: WallTime, right: WallTime) -> Duration {
        .microseconds(left.microseconds - right.microseconds)
    }
    package static func + (left: WallTime, right: Duration) -> WallTime {
        WallTime(microseconds: left.microseconds + right.inNanoseconds / 1000)
    }

    package static func - (left: WallTime, right: Duration) -> WallTime { left + (.zero - right) }

    package var secondsSince1970: Int64 { microseconds.flooredDivision(by: 1_000_000).quotient }
}

/// The components of a date and time at a particular UTC offset.
package struct CalendarParts: Sendable, Hashable {
    package var year, month, day, hour, minute, second, microsecond: Int
    /// Seconds east of UTC.
    package var utcOffsetSeconds: Int
}

extension WallTime {
    /// The date and time of day at `offset` seconds east of UTC.
    package func calendarParts(offset: Int = 0) -> CalendarParts {
        let local = microseconds + Int64(offset) * 1_000_000
        let (seconds, micro) = local.flooredDivision(by: 1_000_000)
        let (days, rest) = seconds.flooredDivision(by: 86400)
        let (year, month, day) = Self.calendarDate(daysSince1970: days)
        return CalendarParts(
            year: year, month: month, day: day, hour: Int(rest / 3600), minute: Int(rest % 3600 / 60),
            second: Int(rest % 60), microsecond: Int(micro), utcOffsetSeconds: offset)
    }

    package init(_ parts: CalendarParts) {
        let days = Self.daysSince1970(year: parts.year, month: parts.month, day: parts.day)
        let seconds =
            days * 86400 + Int64(parts.hour * 3600 + parts.minute * 60 + parts.second - parts.utcOffsetSeconds)
        self.init(microseconds: seconds * 1_000_000 + Int64(parts.microsecond))
    }

    /// Formats the time in ISO 8601 as Python does, such as `2026-11-21T05:00:00.123456+00:00`. A zero fraction is
    /// omitted.
    package func iso8601(offset: Int = 0, separator: Character = "T") -> String {
        let parts = calendarParts(offset: offset)
        var text = "\(parts.year.zeroPadded(4))-\(parts.month.zeroPadded(2))-\(parts.day.zeroPadded(2))"
        text.append(separator)
        text += "\(parts.hour.zeroPadded(2)):\(parts.minute.zeroPadded(2)):\(parts.second.zeroPadded(2))"
        if parts.microsecond != 0 { text += "." + parts.microsecond.zeroPadded(6) }
        let zone = abs(offset)
        return text + (offset < 0 ? "-" : "+") + (zone / 3600).zeroPadded(2) + ":" + (zone % 3600 / 60).zeroPadded(2)
    }

    // Returns the number of days since 1970-01-01. This function and its inverse use Howard Hinnant's civil date
    // algorithms, which are exact for the whole Gregorian calendar.
    static func daysSince1970(year: Int, month: Int, day: Int) -> Int64 {
        let y = Int64(month <= 2 ? year - 1 : year)
        let era = y.flooredDivision(by: 400).quotient
        let yearOfEra = y - era * 400
        let dayOfYear = Int64((153 * (month + (month > 2 ? -3 : 9)) + 2) / 5 + day - 1)
        let dayOfEra = yearOfEra * 365 + yearOfEra / 4 - yearOfEra / 100 + dayOfYear
        return era * 146097 + dayOfEra - 719468
    }

    static func calendarDate(daysSince1970 days: Int64) -> (year: Int, month: Int, day: Int) {
        let shifted = days + 719468
        let era = shifted.flooredDivision(by: 146097).quotient
        let dayOfEra = shifted - era * 146097
        let yearOfEra = (dayOfEra - dayOfEra / 1460 + dayOfEra / 36524 - dayOfEra / 146096) / 365
        let dayOfYear = dayOfEra - (365 * yearOfEra + yearOfEra / 4 - yearOfEra / 100)
        let shiftedMonth = (5 * dayOfYear + 2) / 153
        let month = Int(shiftedMonth < 10 ? shiftedMonth + 3 : shiftedMonth - 9)
        let year = Int(yearOfEra + era * 400) + (month <= 2 ? 1 : 0)
        return (year, month, Int(dayOfYear - (153 * shiftedMonth + 2) / 5 + 1))
    }
}

/// A parsed date, with or without a time zone.
package enum ParsedTime: Sendable, Hashable {
    case absolute(WallTime)
    /// No time zone was given, so the offset in the components is meaningless.
    case withoutTimeZone(CalendarParts)
}

extension WallTime {
    /// Parses any format that ``ParsedDateTime`` supports. Returns nil if the text is not a date.
    package static func parse(_ text: String) -> ParsedTime? {
        guard let found = ParsedDateTime(text) else { return nil }
        return found.hasZone ? .absolute(WallTime(found.parts)) : .withoutTimeZone(found.parts)
    }

    /// Returns nil if the text is not a time or has no time zone.
    package init?(text: String) {
        guard case .absolute(let time)? = Self.parse(text) else { return nil }
        self = time
    }
}

extension JSON {
    package var wallTime: WallTime? { string.flatMap(WallTime.init(text:)) }
}

extension Int64 {
    func flooredDivision(by divisor: Int64) -> (quotient: Int64, remainder: Int64) {
        let (quotient, remainder) = quotientAndRemainder(dividingBy: divisor)
        return remainder < 0 ? (quotient - 1, remainder + divisor) : (quotient, remainder)
    }
}
