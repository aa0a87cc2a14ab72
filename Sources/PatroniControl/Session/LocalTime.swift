// Formats and parses times in the operator's time zone.

import Glibc
import PatroniPlatform
import PatroniSupport

enum LocalTime {

    /// Formats a time as `2026-11-21 05:00:00`, with `digits` fractional digits.
    static func timestamp(_ time: WallTime, digits: Int = 0) -> String {
        let parts = time.calendarParts(offset: LocalTimeZone.offset(at: time))
        let day = "\(parts.year.zeroPadded(4))-\(parts.month.zeroPadded(2))-\(parts.day.zeroPadded(2))"
        let clock = "\(parts.hour.zeroPadded(2)):\(parts.minute.zeroPadded(2)):\(parts.second.zeroPadded(2))"
        return digits == 0 ? "\(day) \(clock)" : "\(day) \(clock).\(parts.microsecond.zeroPadded(6).prefix(digits))"
    }

    /// Formats the time of day as `05:00:00`.
    static func timeOfDay(_ time: WallTime) -> String { String(timestamp(time).suffix(8)) }

    /// Returns the time one hour from now as an example for prompts, such as `2026-11-21T06:00`.
    static func exampleScheduleText(after now: WallTime) -> String {
        let later = now + .seconds(3600)
        return timestamp(later).prefix(16).split(separator: " ").joined(separator: "T")
    }

    /// Parses a schedule that the operator entered (CTL-104), and returns nil for "now". The time zone defaults to this
    /// host's, and the date defaults to today.
    static func parseSchedule(_ text: String?, now: WallTime) throws(ControlError) -> ScheduledTime? {
        guard let text, !text.isEmpty, text != "now" else { return nil }
        let today = now.calendarParts(offset: LocalTimeZone.offset(at: now))
        if let found = ParsedDateTime(text, today: today) {
            if found.hasZone {
                return ScheduledTime(WallTime(found.parts), utcOffsetSeconds: found.parts.utcOffsetSeconds)
            }
            return resolveLocal(found.parts).schedule
        }
        // Also accept a time zone abbreviation, as in the output of `date`. The abbreviation must be this host's zone
        // at the given time.
        let words = text.split(separator: " ")
        for name in words where name.allSatisfy(\.isLetter) {
            let rest = words.filter { $0 != name }.joined(separator: " ")
            guard let found = ParsedDateTime(rest, today: today), !found.hasZone else { continue }
            let (schedule, zone) = resolveLocal(found.parts)
            if zone == name { return schedule }
        }
        throw .failed(
            "Unable to parse scheduled timestamp (\(text)). It should be in an unambiguous format (e.g. ISO 8601)")
    }

    /// Interprets `parts` as local time, and returns that instant and the zone abbreviation in effect.
    private static func resolveLocal(_ parts: CalendarParts) -> (schedule: ScheduledTime, zone: String) {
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
        return (
            ScheduledTime(time, utcOffsetSeconds: fields.tm_gmtoff), fields.tm_zone.map { String(cString: $0) } ?? ""
        )
    }
}
