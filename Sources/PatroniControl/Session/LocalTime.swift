// Times in the operator's time zone.

import Glibc
import PatroniPlatform
import PatroniSupport

enum LocalTime {

    /// `2026-11-21 05:00:00`, with `digits` digits of the second's fraction.
    static func stamp(_ time: WallTime, digits: Int = 0) -> String {
        let parts = time.parts(offset: LocalTimeZone.offset(at: time))
        let day = "\(parts.year.padded(4))-\(parts.month.padded(2))-\(parts.day.padded(2))"
        let clock = "\(parts.hour.padded(2)):\(parts.minute.padded(2)):\(parts.second.padded(2))"
        return digits == 0 ? "\(day) \(clock)" : "\(day) \(clock).\(parts.microsecond.padded(6).prefix(digits))"
    }

    /// `05:00:00`.
    static func clock(_ time: WallTime) -> String { String(stamp(time).suffix(8)) }

    /// `2026-11-21T06:00`, an hour from now: an example for a schedule.
    static func example(after now: WallTime) -> String {
        let later = now + .seconds(3600)
        return stamp(later).prefix(16).split(separator: " ").joined(separator: "T")
    }

    /// A schedule as the operator typed it (CTL-104). Nil means now; a time without a zone is in this machine's zone; a
    /// time without a day is today's.
    static func schedule(_ text: String?, now: WallTime) throws(ControlError) -> ScheduledTime? {
        guard let text, !text.isEmpty, text != "now" else { return nil }
        let today = now.parts(offset: LocalTimeZone.offset(at: now))
        if let found = TimeText(text, today: today) {
            if found.hasZone { return ScheduledTime(WallTime(found.parts), offset: found.parts.offset) }
            return here(found.parts).schedule
        }
        // `date` prints the zone's abbreviation, which is only valid here and for a part of the year.
        let words = text.split(separator: " ")
        for name in words where name.allSatisfy(\.isLetter) {
            let rest = words.filter { $0 != name }.joined(separator: " ")
            guard let found = TimeText(rest, today: today), !found.hasZone else { continue }
            let (schedule, zone) = here(found.parts)
            if zone == name { return schedule }
        }
        throw .failed(
            "Unable to parse scheduled timestamp (\(text)). It should be in an unambiguous format (e.g. ISO 8601)")
    }

    /// The moment when this machine's local time shows `parts`, and its zone's name then.
    private static func here(_ parts: CalendarParts) -> (schedule: ScheduledTime, zone: String) {
        var fields = tm()
        fields.tm_year = Int32(parts.year - 1900)
        fields.tm_mon = Int32(parts.month - 1)
        fields.tm_mday = Int32(parts.day)
        fields.tm_hour = Int32(parts.hour)
        fields.tm_min = Int32(parts.minute)
        fields.tm_sec = Int32(parts.second)
        fields.tm_isdst = -1
        let seconds = mktime(&fields)
        let time = WallTime(microseconds: Int64(seconds) * 1_000_000 + Int64(parts.microsecond))
        return (ScheduledTime(time, offset: fields.tm_gmtoff), fields.tm_zone.map { String(cString: $0) } ?? "")
    }
}
