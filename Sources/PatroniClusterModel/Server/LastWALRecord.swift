// The last complete record in a server's WAL.

import PatroniSupport

/// A replica's received LSN can lie inside a record, and its reported timeline is the one that it is replaying. This value
/// describes the WAL that a promotion would keep.
package struct LastWALRecord: Sendable, Hashable, Codable {
    package var timeline: Timeline
    package var end: LSN

    private enum CodingKeys: String, CodingKey { case timeline, end }

    package init(timeline: Timeline, end: LSN) {
        self.timeline = timeline
        self.end = end
    }

    package init?(json: JSON?) {
        guard let timeline = json?["timeline"]?.int.flatMap(Timeline.init(number:)),
            let end = json?["end"]?.int.flatMap(LSN.init(number:))
        else { return nil }
        self.init(timeline: timeline, end: end)
    }

    package var json: JSON { ["timeline": .int(Int64(timeline.rawValue)), "end": .int(end.number)] }
}
