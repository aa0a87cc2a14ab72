// The `history` key, which records where each timeline ended and which member was promoted next.

import PatroniSupport

/// Rows of the history key, oldest first (DCS-040).
package struct TimelineHistory: Sendable, Hashable, Codable {
    package struct Row: Sendable, Hashable, Codable {
        /// The timeline that ended.
        package var timeline: Timeline
        /// The LSN at which the timeline ended.
        package var switchpoint: LSN
        package var reason: String
        /// The time of the promotion in ISO format, exactly as stored.
        package var time: String?
        package var newLeader: MemberName?

        private enum CodingKeys: String, CodingKey { case timeline, switchpoint, reason, time, newLeader }

        package init(
            timeline: Timeline, switchpoint: LSN, reason: String, time: String? = nil, newLeader: MemberName? = nil
        ) {
            self.timeline = timeline
            self.switchpoint = switchpoint
            self.reason = reason
            self.time = time
            self.newLeader = newLeader
        }
    }

    package var rows: [Row]

    private enum CodingKeys: String, CodingKey { case rows }

    package init(rows: [Row]) { self.rows = rows }

    /// The timeline the cluster is on now (DCS-041).
    package var current: Timeline { rows.last.map(\.timeline.next) ?? Timeline(1) }

    /// Each row that records a promotion, with the timeline that the promotion began. That is not always the next ID.
    package var promotions: [(row: Row, timeline: Timeline)] {
        let recorded = rows.indices.filter { index in
            // A placeholder for skipped IDs repeats the LSN and the time of the row before it.
            index == 0 || rows[index].switchpoint != rows[index - 1].switchpoint
                || rows[index].time != rows[index - 1].time
        }.map { rows[$0] }
        return zip(recorded, recorded.dropFirst().map(\.timeline) + [current]).map { ($0, $1) }
    }

    /// The history as a recovery follows it. If a recovery stops before it reaches its target timeline, PostgreSQL still
    /// lists that timeline as the parent. The later row then takes precedence over the rows with a higher switchpoint.
    package var withoutUnreachedTimelines: TimelineHistory {
        var reached: [Row] = []
        for var row in rows {
            while let last = reached.last, last.switchpoint > row.switchpoint {
                row.timeline = reached.removeLast().timeline
            }
            reached.append(row)
        }
        return TimelineHistory(rows: reached)
    }

    /// The contents of a PostgreSQL history file with these rows.
    package var historyFileText: String { rows.map { "\($0.timeline)\t\($0.switchpoint)\t\($0.reason)\n" }.joined() }

    /// Adds a placeholder row if timeline IDs were skipped. Readers of the `history` key compute the current timeline
    /// as the last row's timeline plus one, so a gap would give the wrong result.
    package mutating func addPlaceholderForSkippedTimelines(before timeline: Timeline) {
        guard let last = rows.last, last.timeline.next < timeline else { return }
        let before = Timeline(timeline.rawValue - 1)
        let reason = "timeline IDs up to \(before) were skipped"
        rows.append(
            Row(
                timeline: before, switchpoint: last.switchpoint, reason: reason, time: last.time,
                newLeader: last.newLeader))
    }

    /// Keeps only the newest `count` rows. Zero keeps all rows.
    package mutating func keepNewest(_ count: Int) { if count > 0 { rows = rows.suffix(count) } }

    package var json: JSON {
        .array(
            rows.map { row in
                var out: [JSON] = [
                    .int(Int64(row.timeline.rawValue)), .int(row.switchpoint.number), .string(row.reason),
                ]
                if let time = row.time {
                    out.append(.string(time))
                    if let leader = row.newLeader { out.append(.string(leader.text)) }
                }
                return .array(out)
            })
    }

    /// Returns nil if the text is not a JSON array. Malformed rows are skipped. Older rows have three or four columns
    /// (HA-418).
    package init?(stored text: String) {
        guard let parsed = try? JSON.parse(text), let array = parsed.array else { return nil }
        rows = array.compactMap { entry in
            guard let columns = entry.array, columns.count >= 3,
                let timeline = columns[0].int.flatMap(Timeline.init(number:)),
                let switchpoint = columns[1].int.flatMap(LSN.init(number:)), let reason = columns[2].string
            else { return nil }
            return Row(
                timeline: timeline, switchpoint: switchpoint, reason: reason,
                time: columns.count > 3 ? columns[3].string : nil,
                newLeader: columns.count > 4 ? columns[4].string.map { MemberName($0) } : nil)
        }
    }

    /// Parses a PostgreSQL `<timeline>.history` file, whose columns are timeline, switchpoint and reason.
    package init(historyFile text: String) {
        rows = text.splitAtLineFeeds().compactMap { line in
            let columns = line.split(separator: "\t", maxSplits: 2)
            guard columns.count >= 2, let timeline = UInt32(columns[0]), let switchpoint = LSN(columns[1]) else {
                return nil
            }
            return Row(
                timeline: Timeline(timeline), switchpoint: switchpoint,
                reason: columns.count > 2 ? String(columns[2]) : "")
        }
    }
}
