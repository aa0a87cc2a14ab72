// When something is to happen, as the person who planned it wrote it.

/// A point in time with the zone in which it was given: people know their appointments only so (DCS-036, API-100).
package struct ScheduledTime: Sendable, Hashable {
    package var time: WallTime
    /// Seconds east of UTC.
    package var offset: Int

    package init(_ time: WallTime, offset: Int = 0) {
        self.time = time
        self.offset = offset
    }

    /// Nil when the text is no date, or has no zone, without which the moment is unknown.
    package init?(_ text: String) {
        guard let found = TimeText(text), found.hasZone else { return nil }
        self.init(WallTime(found.parts), offset: found.parts.offset)
    }

    /// `2026-11-21T10:00:00+01:00`.
    package var iso: String { time.iso8601(offset: offset) }
    /// The same with a blank, as it is shown in questions about restarts.
    package var shown: String { time.iso8601(offset: offset, separator: " ") }
}

/// In records it is one text, as a ``WallTime`` is.
extension ScheduledTime: Codable {
    package init(from decoder: any Decoder) throws {
        let container = try decoder.singleValueContainer()
        guard let time = ScheduledTime(try container.decode(String.self)) else {
            throw DecodingError.dataCorruptedError(in: container, debugDescription: "expected a date with its zone")
        }
        self = time
    }

    package func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode(iso)
    }
}
