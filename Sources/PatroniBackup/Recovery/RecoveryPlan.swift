// The plan and the result of a recovery.

import PatroniClusterModel
import PatroniSupport

/// The backup, timeline and stop point that reach a target. It remains valid until the backup expires.
package struct RecoveryPlan: Sendable, Hashable, Codable {
    package var target: RestoreTarget
    package var backupLabel: String
    package var backupTime: WallTime
    /// The size of the restored backup.
    package var size: ByteCount
    /// The timeline that the recovery follows.
    package var timeline: Timeline
    /// Whether the backup was taken on that timeline.
    var staysOnBackupTimeline: Bool
    /// An LSN, or a time in a plan that an earlier release has saved. A stop point is always set, so that PostgreSQL
    /// fails instead of ending the recovery early if it cannot read the WAL.
    var stopPoint: RestoreTarget
    var includesStopPoint: Bool
    /// The location of each tablespace on the server that was backed up, keyed by OID.
    var tablespaces: [String: String] = [:]
    /// Facts that the operator should know before the recovery starts.
    package var notices: [String] = []
    /// When the transaction at the stop point ended. PostgreSQL logs only the time of the one before it.
    var lastTransaction: WallTime?
    /// See ``PgBackRest/repositoryKey``.
    var repositoryKey: Int?
    /// Plans that reach the same stop point from other backups, in order of preference.
    package var fallbacks: [RecoveryPlan]?
    /// The databases that are allowed to be invalid in the result, or nil if any are.
    var acceptedInvalidDatabases: [String]?

    private enum CodingKeys: String, CodingKey {
        case target, size, timeline, tablespaces, notices, fallbacks
        case lastTransaction = "last_transaction"
        case repositoryKey = "repository"
        case acceptedInvalidDatabases = "accepted_invalid_databases"
        case backupLabel = "backup"
        case backupTime = "backup_time"
        case staysOnBackupTimeline = "stays_on_backup_timeline"
        case stopPoint = "stop_point"
        case includesStopPoint = "includes_stop_point"
    }

    package var summary: [String] {
        [
            "restore backup \(backupLabel)\(repositoryKey.map { " from repo\($0)" } ?? "") (\(size.humanReadable), finished at \(backupTime.iso8601(separator: " ")))",
            "replay the WAL of timeline \(timeline) to \(target)",
        ] + notices
    }

    /// The PostgreSQL parameters that stop the recovery.
    var targetSettings: [String: String] {
        let name = if case .time = stopPoint { "recovery_target_time" } else { "recovery_target_lsn" }
        let value = if case .time(let time) = stopPoint { time.time.iso8601(separator: " ") } else { stopPoint.text }
        return [
            name: value, "recovery_target_inclusive": includesStopPoint ? "on" : "off",
            // A number requires the timeline's history file, which is missing if archiving was enabled later.
            "recovery_target_timeline": staysOnBackupTimeline ? "current" : timeline.description,
            "recovery_target_action": "promote",
        ]
    }
}

package struct RecoveryResult: Sendable, Hashable {
    static let invalidDatabasesQuery =
        "SELECT datname::text FROM pg_catalog.pg_database WHERE datconnlimit = -2 ORDER BY 1"

    package var backupLabel: String
    /// The new timeline of the recovered data directory.
    package var timeline: Timeline
    /// The LSN at which the new timeline begins.
    package var forkLSN: LSN
    /// The end of the last replayed transaction, or nil if no transaction has ended since the backup began.
    package var lastTransaction: WallTime?
    /// The databases that accept connections.
    package var databases: [String]
    /// The databases that DROP DATABASE had begun to remove at the stop point.
    package var invalidDatabases: [String]
    /// The values of ``RecoveryServer/recordedParameters`` on the source at the stop point.
    package var sourceParameters: [String: String]

    /// The `max_connections` with which a server without workers and WAL senders has as large a lock table as the source.
    var equivalentConnectionLimit: Int {
        ["max_connections", "max_worker_processes", "max_wal_senders"].compactMap {
            sourceParameters[$0].flatMap { Int($0) }
        }
        .reduce(0, +)
    }

    package var summary: String {
        let last = lastTransaction.map { "The last transaction ended at \($0.iso8601(separator: " "))." }
        return "Recovered to LSN \(forkLSN). \(last ?? "No transaction was replayed.")"
            + invalidDatabases.map { " WARNING: \(Self.invalidMessage(database: $0))." }.joined()
    }

    static func invalidMessage(database name: String) -> String {
        "database \(JSON.string(name).text()) is unusable, because DROP DATABASE had begun at the target"
    }
}
