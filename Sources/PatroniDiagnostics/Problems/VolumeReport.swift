// The state of one volume, and the warning about it.

import PatroniClusterModel
import PatroniSupport

package struct VolumeReport: Sendable, Hashable {
    /// A directory of PostgreSQL on the volume.
    package var path: String
    package var usage: VolumeUsage
    /// Nil if the usage is not growing.
    package var timeUntilFull: Duration?
    /// Nil if no consumer explains the growth.
    package var cause: SpaceConsumer?

    /// From this percentage, a volume that grows or holds much retained WAL is reported.
    package static let warningPercentage = 75
    /// From this percentage, every volume is reported.
    package static let unconditionalPercentage = 90

    private static let generalAdvice = "Find out with \"du\" what uses the space, or enlarge the volume."

    package var json: JSON {
        [
            "path": .string(path), "size": .int(usage.size), "available": .int(usage.available),
            "seconds_until_full": timeUntilFull.map { .int($0.wholeSeconds) } ?? .null,
        ]
    }

    package func problem(on member: MemberName) -> ClusterProblem? {
        let isAtRisk = timeUntilFull != nil || cause != nil
        guard usage.percentage >= (isAtRisk ? Self.warningPercentage : Self.unconditionalPercentage) else { return nil }
        let remaining = timeUntilFull.flatMap { $0 < .seconds(1) ? nil : $0.roundedDescription }
        let estimate = remaining.map { ", and will be full in about \($0)" } ?? ""
        let state = "\(usage.percentage)% full (\(ByteCount(usage.available).humanReadable) free)"
        let (evidence, advice) = explanation
        return ClusterProblem(
            .diskFilling, on: member, about: cause?.name,
            message: "The volume that contains \"\(path)\" on \(member) is \(state)\(estimate).\(evidence)",
            advice: advice)
    }

    private var explanation: (evidence: String, advice: String) {
        switch cause {
        case .slot(let name):
            let limit = max((usage.size / 4) >> 20, 1)
            return (
                " Replication slot \"\(name)\" is retaining WAL.",
                "Start its consumer, or drop the slot. To limit what slots retain, set max_slot_wal_keep_size to at most \(limit)MB."
            )
        case .archive: return (" WAL is waiting to be archived.", "Fix WAL archiving. Do not delete files in pg_wal.")
        case .tables: return (" Tables and indexes are growing.", "Enlarge the volume, or delete data.")
        case .temporaryFiles:
            return (" Queries are writing temporary files.", "Cancel those queries, and set temp_file_limit.")
        case nil: return ("", "\(Self.generalAdvice) Do not delete files in pg_wal.")
        }
    }
}

extension SpaceConsumer {
    fileprivate var name: String {
        switch self {
        case .slot(let name): "slot \(name)"
        case .archive: "archive"
        case .tables: "tables"
        case .temporaryFiles: "temporary files"
        }
    }
}
