// The time of a scheduled operation, in the time zone in which it was entered.

/// An instant together with its original UTC offset, so that operators recognize the time that they entered (DCS-036,
/// API-100).
package struct ScheduledTime: Sendable, Hashable {
    package var time: WallTime
    /// Seconds east of UTC.
    package var utcOffsetSeconds: Int

    package init(_ time: WallTime, utcOffsetSeconds: Int = 0) {
        self.time = time
        self.utcOffsetSeconds = utcOffsetSeconds
    }

    /// Returns nil if the text is not a date or has no time zone.
    package init?(_ text: String) {
        guard let found = ParsedDateTime(text), found.hasZone else { return nil }
        self.init(WallTime(found.parts), utcOffsetSeconds: found.parts.utcOffsetSeconds)
    }

    /// The time in ISO 8601 format, such as `2026-11-21T10:00:00+01:00`.
    package var iso8601Text: String { time.iso8601(offset: utcOffsetSeconds) }
    /// The ISO format with a space as separator, as shown in restart prompts.
    package var displayText: String { time.iso8601(offset: utcOffsetSeconds, separator: " ") }
}

/// Flight records store the value as a single string, like a ``WallTime``.
extension ScheduledTime: Codable {
    package init(from decoder: any Decoder) throws {
        let container = try decoder.singleValueContainer()
        guard let time = ScheduledTime(try container.decode(String.self)) else {
            throw DecodingError.dataCorruptedError(
                in: container, debugDescription: "expected a timestamp with a time zone")
        }
        self = time
    }

    package func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode(iso8601Text)
    }
}
