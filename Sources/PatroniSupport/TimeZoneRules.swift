// The UTC offsets of a time zone, from its file in the IANA time zone database (RFC 8536).

package struct TimeZoneRules: Sendable {
    package struct LocalTimeType: Sendable, Hashable {
        /// Seconds east of UTC.
        package var offset: Int
        package var abbreviation: String

        package init(offset: Int, abbreviation: String) { (self.offset, self.abbreviation) = (offset, abbreviation) }
    }

    /// Returns nil if the rules do not cover the time.
    package let type: @Sendable (WallTime) -> LocalTimeType?

    package init(_ type: @escaping @Sendable (WallTime) -> LocalTimeType?) { self.type = type }

    /// Parses a TZif file of version 2 or later. A recurring rule after the last listed transition is not evaluated.
    package init?(file bytes: [UInt8]) {
        func number(at start: Int, size: Int) -> Int {
            let field = bytes.dropFirst(start).prefix(size)
            return field.dropFirst().reduce(Int(Int8(bitPattern: field.first ?? 0))) { $0 << 8 | Int($1) }
        }
        func counts(afterHeaderAt start: Int) -> [Int] {
            (0..<6).map { max(0, number(at: start + 20 + $0 * 4, size: 4)) }
        }
        guard bytes.starts(with: "TZif".utf8) else { return nil }
        let header = 44 + zip(counts(afterHeaderAt: 0), [1, 1, 8, 5, 6, 1]).reduce(0) { $0 + $1.0 * $1.1 }
        let (transitionCount, typeCount) = (counts(afterHeaderAt: header)[3], counts(afterHeaderAt: header)[4])
        let (times, records) = (header + 44, header + 44 + transitionCount * 9)
        guard typeCount > 0, records + typeCount * 6 < bytes.count else { return nil }
        let types = stride(from: records, to: records + typeCount * 6, by: 6).map { record in
            let name = bytes.dropFirst(records + typeCount * 6 + Int(bytes[record + 5])).prefix { $0 != 0 }
            return LocalTimeType(
                offset: number(at: record, size: 4), abbreviation: String(decoding: name, as: UTF8.self))
        }
        let transitions = (0..<transitionCount).map {
            (time: number(at: times + $0 * 8, size: 8), type: Int(bytes[times + transitionCount * 8 + $0]))
        }
        let hasRecurringRule = bytes.split(separator: 0x0A).last?.contains(UInt8(ascii: ",")) == true
        type = { time in
            let past = transitions.prefix { $0.time <= time.secondsSince1970 }
            return hasRecurringRule && past.count == transitions.count
                ? nil : types.dropFirst(past.last?.type ?? 0).first
        }
    }

    /// Returns the instants at which this zone's clocks showed `parts`: none in a skipped hour, and two in a repeated one.
    package func instants(showing parts: CalendarParts) -> [(time: ScheduledTime, abbreviation: String)] {
        // The offsets a day earlier and a day later cover both sides of a daylight saving time transition.
        let asUTC = WallTime(parts)
        let candidates = Set([asUTC - .seconds(86400), asUTC, asUTC + .seconds(86400)].compactMap(type))
        return candidates.sorted { $0.offset > $1.offset }.filter { type(asUTC - .seconds($0.offset)) == $0 }.map {
            (ScheduledTime(asUTC - .seconds($0.offset), utcOffsetSeconds: $0.offset), $0.abbreviation)
        }
    }
}

/// The time zones in which an operator can state a time.
package struct TimeZoneDatabase: Sendable {
    package var local: TimeZoneRules
    /// Returns the zone with a name such as `Europe/Berlin`.
    package var named: @Sendable (String) -> TimeZoneRules?
    package var all: @Sendable () -> [TimeZoneRules]

    package init(
        local: TimeZoneRules, named: @escaping @Sendable (String) -> TimeZoneRules?,
        all: @escaping @Sendable () -> [TimeZoneRules]
    ) { (self.local, self.named, self.all) = (local, named, all) }
}
