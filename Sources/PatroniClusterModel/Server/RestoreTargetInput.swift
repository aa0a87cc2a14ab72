// Interprets a recovery target as an operator has typed or pasted it.

import PatroniSupport

package struct RestoreTargetInput: Sendable, Hashable {
    package private(set) var target: RestoreTarget
    /// A sentence that states how a time was interpreted, or nil if the text has a UTC offset or is not a time.
    package private(set) var notice: String?
    /// Whether the text is a time without a zone, for which this host's zone was assumed.
    package private(set) var assumesZone = false

    private static let secondsByUnit = [
        "second": 1, "sec": 1, "s": 1, "minute": 60, "min": 60, "hour": 3600, "h": 3600, "day": 86400, "d": 86400,
    ]

    /// If `isExclusive` is true, the target excludes the commit at the specified time or of the specified transaction.
    package init(_ text: String, isExclusive: Bool = false, now: WallTime, zones: TimeZoneDatabase)
        throws(RestoreTargetError)
    {
        let words = text.split(whereSeparator: \.isWhitespace).map(String.init)
        let trimmed = words.joined(separator: " ")
        let today = now.calendarParts(offset: zones.local.type(now)?.offset ?? 0)
        if let exact = RestoreTarget(text: text) ?? RestoreTarget(text: trimmed) {
            target = exact
        } else if let parsed = Self.dateTime(words, today: today) {
            if parsed.hasZone {
                target = .time(ScheduledTime(WallTime(parsed.parts), utcOffsetSeconds: parsed.parts.utcOffsetSeconds))
            } else {
                let time = try Self.onlyTime(zones.local.instants(showing: parsed.parts).map(\.time), for: text)
                (target, assumesZone) = (.time(time), true)
                notice =
                    "The target has no time zone. In this host's time zone, UTC\(time.displayText.suffix(6)), it is \(Self.describe(time))."
            }
        } else if let time = try Self.timeFromWords(words, now: now, zones) {
            (target, notice) = (.time(time), "\"\(trimmed)\" is \(Self.describe(time)).")
        } else {
            // A mistyped time or LSN is rejected instead of being searched for as a restore point.
            guard text.first?.isLetter == true, !text.contains(where: { $0 == ":" || $0 == "/" }),
                let name = RestoreTarget(text: RestoreTarget.namePrefix + text)
            else { throw .invalid(text) }
            target = name
        }
        if case .time(let time) = target, time.time > now { throw .inFuture(time) }
        guard isExclusive else { return }
        switch target {
        case .time(let time):
            target = .time(ScheduledTime(time.time - .microseconds(1), utcOffsetSeconds: time.utcOffsetSeconds))
        case .transaction(let id, _): target = .transaction(id, isIncluded: false)
        case .name, .lsn: break
        case .latest: throw .invalid(text)
        }
    }

    /// Also accepts Go's format, in which an abbreviation follows the offset, and syslog's, which has no year.
    private static func dateTime(_ words: [String], today: CalendarParts) -> ParsedDateTime? {
        func parse(_ words: [String]) -> ParsedDateTime? { ParsedDateTime(words.joined(separator: " "), today: today) }
        if let parsed = parse(words) { return parsed }
        if words.count == 4, words[2].count == 5, "+-".contains(words[2].prefix(1)), words[3].allSatisfy(\.isUppercase)
        {
            return parse(words.dropLast())
        }
        guard words.count == 3, words[0].allSatisfy(\.isLetter), words[2].contains(":"),
            let thisYear = parse(words + [String(today.year)])
        else { return nil }
        return thisYear.parts.month <= today.month ? thisYear : parse(words + [String(today.year - 1)])
    }

    private static func describe(_ time: ScheduledTime) -> String {
        "\(time.displayText) (\(time.time.iso8601(separator: " ").dropLast("+00:00".count)) UTC)"
    }

    private static func timeFromWords(_ words: [String], now: WallTime, _ zones: TimeZoneDatabase)
        throws(RestoreTargetError) -> ScheduledTime?
    {
        guard let age = age(words) else { return try timeInNamedZone(words, now: now, zones) }
        return ScheduledTime(now - age, utcOffsetSeconds: zones.local.type(now - age)?.offset ?? 0)
    }

    /// Parses a phrase such as `1 hour 10 minutes ago`.
    private static func age(_ words: [String]) -> Duration? {
        guard words.count > 1, words.last?.lowercased() == "ago" else { return nil }
        var (rest, seconds) = (words.dropLast().joined(separator: " ").lowercased()[...], 0)
        while !rest.isEmpty {
            let digits = rest.prefix { $0.isASCII && $0.isNumber }
            rest = rest.dropFirst(digits.count).drop { $0 == " " }
            let unit = String(rest.prefix(while: \.isLetter))
            let singular = unit.count > 3 && unit.last == "s" ? String(unit.dropLast()) : unit
            guard digits.count < 7, let count = Int(digits), let size = secondsByUnit[singular] else { return nil }
            (rest, seconds) = (rest.dropFirst(unit.count).drop { $0 == " " }, seconds + count * size)
        }
        return .seconds(seconds)
    }

    /// Returns nil unless the words are a time and the name or the abbreviation of a zone.
    private static func timeInNamedZone(_ words: [String], now: WallTime, _ zones: TimeZoneDatabase)
        throws(RestoreTargetError) -> ScheduledTime?
    {
        let text = words.joined(separator: " ")
        for name in words where name.first?.isLetter == true {
            let zone = name.contains("/") ? zones.named(name) : nil
            let today = now.calendarParts(offset: (zone ?? zones.local).type(now)?.offset ?? 0)
            guard let parsed = ParsedDateTime(words.filter { $0 != name }.joined(separator: " "), today: today),
                !parsed.hasZone
            else { continue }
            if let zone, zone.type(WallTime(parsed.parts)) != nil {
                return try onlyTime(zone.instants(showing: parsed.parts).map(\.time), for: text)
            }
            let times = times(showing: parsed.parts, abbreviation: name.uppercased(), zones)
            if !times.isEmpty { return try onlyTime(times, for: text) }
            if text.contains(":") { throw .unknownZone(name) }
        }
        return nil
    }

    /// This host's zone takes precedence. A zone that uses the abbreviation only in the other half of the year is also
    /// a candidate, because people write `CET` or `EST` in summer.
    private static func times(showing parts: CalendarParts, abbreviation: String, _ zones: TimeZoneDatabase)
        -> [ScheduledTime]
    {
        func matches(in zone: TimeZoneRules) -> [ScheduledTime] {
            zone.instants(showing: parts).filter { $0.abbreviation.uppercased() == abbreviation }.map(\.time)
        }
        if case let local = matches(in: zones.local), !local.isEmpty { return local }
        let all = zones.all()
        let exact = Set(all.flatMap(matches))
        let otherSeason = all.filter { zone in
            matches(in: zone).isEmpty
                && zone.type(WallTime(parts) - .seconds(182 * 86400))?.abbreviation == abbreviation
        }
        let intended = exact.isEmpty ? [] : otherSeason.flatMap { $0.instants(showing: parts).map(\.time) }
        return exact.union(intended).sorted { $0.time < $1.time }
    }

    private static func onlyTime(_ times: [ScheduledTime], for text: String) throws(RestoreTargetError) -> ScheduledTime
    {
        guard let first = times.first else { throw .nonexistentLocalTime(text) }
        guard times.count == 1 else { throw .ambiguousTime(text, times) }
        return first
    }
}

package enum RestoreTargetError: Error, Sendable, Hashable, CustomStringConvertible {
    case invalid(String)
    case inFuture(ScheduledTime)
    case unknownZone(String)
    case nonexistentLocalTime(String)
    case ambiguousTime(String, [ScheduledTime])

    package var description: String {
        switch self {
        case .invalid(let text):
            """
            invalid recovery target \(JSON.string(text).text())
            HINT: Specify a time such as "2026-12-17 03:14:00+01:00" or "10 minutes ago", an LSN such as 0/3000148, \
            a transaction as "xid:ID", a restore point as "name:NAME", or "latest".
            """
        case .inFuture(let time):
            "recovery target \(time.displayText) is in the future\nHINT: Check the date and the time zone."
        case .unknownZone(let name):
            """
            time zone \(JSON.string(name).text()) is unknown on this host, or was not in effect at that time
            HINT: Use a UTC offset, such as +01:00.
            """
        case .nonexistentLocalTime(let text):
            """
            time "\(text)" does not exist in its time zone, because the clocks were set forward
            HINT: Use a UTC offset, such as +01:00.
            """
        case .ambiguousTime(let text, let times):
            """
            time "\(text)" is ambiguous, because the clocks were set back or its zone has several meanings
            HINT: Specify \(times.map { "\"\($0.displayText)\"" }.joined(separator: " or ")).
            """
        }
    }
}
