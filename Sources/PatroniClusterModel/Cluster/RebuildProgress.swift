// The progress of a replica's rebuild, as published in its member key.

import PatroniSupport

package struct RebuildProgress: Sendable, Hashable, Codable, CustomStringConvertible {
    package enum Step: String, Sendable, Hashable, Codable {
        case baseBackup = "base_backup"
        case restore
        case fetchWAL = "fetch_wal"
        case replay
    }

    package var step: Step
    /// The part of the step that is complete.
    package var percentage: Int
    /// The estimated time until the step is complete, or nil if there is no estimate yet.
    package var remainingSeconds: Int64?

    private enum CodingKeys: String, CodingKey { case step, percentage, remainingSeconds }

    package init(_ step: Step, percentage: Int = 0, remainingSeconds: Int64? = nil) {
        self.step = step
        self.percentage = min(max(percentage, 0), 100)
        self.remainingSeconds = remainingSeconds.map { min(max($0, 0), Int64(Int32.max)) }
    }

    /// Returns nil for a step that this release does not know.
    package init?(json: JSON) {
        guard let step = json["step"]?.string.flatMap(Step.init) else { return nil }
        self.init(
            step, percentage: Int(clamping: json["percent"]?.int ?? 0), remainingSeconds: json["remaining_seconds"]?.int
        )
    }

    package var json: JSON {
        var fields: JSONObject = ["step": .string(step.rawValue), "percent": .int(Int64(percentage))]
        fields["remaining_seconds"] = remainingSeconds.map(JSON.int)
        return .object(fields)
    }

    package var description: String {
        let activity =
            switch step {
            case .baseBackup: "taking a base backup"
            case .restore: "restoring a backup"
            case .fetchWAL: "fetching archived WAL"
            case .replay: "replaying the WAL since the backup"
            }
        let remaining = remainingSeconds.map { ", about \(Duration.seconds($0).roundedDescription) left" } ?? ""
        return "\(activity), \(percentage)%\(remaining)"
    }
}

extension Duration {
    /// The duration rounded to one unit, such as `40 s`, `12 min`, `3 h` or `5 days`.
    package var roundedDescription: String {
        let seconds = max(0, wholeSeconds)
        if seconds < 100 { return "\(seconds) s" }
        if seconds < 5400 { return "\((seconds + 30) / 60) min" }
        return seconds < 129_600 ? "\((seconds + 1800) / 3600) h" : "\((seconds + 43200) / 86400) days"
    }
}
