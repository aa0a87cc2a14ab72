// The WAL that a member needs for a site switchover without data loss.

import PatroniSupport

/// The end of the demoted source's WAL. It is in the dynamic configuration while `promote-cluster --no-data-loss` runs.
/// A record that is left behind does not affect members on later timelines.
package struct PromotionTarget: Sendable, Hashable {
    package static let key = "promotion_target"

    package let timeline: Timeline
    package let lsn: LSN

    package init(timeline: Timeline, lsn: LSN) { (self.timeline, self.lsn) = (timeline, lsn) }

    package init?(in configuration: JSONObject?) {
        guard let record = configuration?[Self.key],
            let timeline = record["timeline"]?.int.flatMap(Timeline.init(number:)),
            let lsn = record["lsn"]?.int.flatMap(LSN.init(number:))
        else { return nil }
        self.init(timeline: timeline, lsn: lsn)
    }

    package var json: JSON { ["timeline": .int(Int64(timeline.rawValue)), "lsn": .int(lsn.number)] }
}
