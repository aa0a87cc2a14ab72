// The state of backups and WAL archiving, as reported by a member's agent.

import PatroniClusterModel
import PatroniSupport

/// Only the primary's report describes backups and archiving. Other members report whether they could take over.
package struct BackupReport: Sendable, Hashable {
    package struct Backups: Sendable, Hashable {
        /// When the latest backup of the current timeline finished, or nil if there is none.
        package var latest: WallTime?
        package var isOverdue: Bool

        package init(latest: WallTime?, isOverdue: Bool) { (self.latest, self.isOverdue) = (latest, isOverdue) }
    }

    package struct Archiving: Sendable, Hashable {
        package var isFailing: Bool
        package var pendingFiles: Int64

        package init(isFailing: Bool, pendingFiles: Int64) {
            (self.isFailing, self.pendingFiles) = (isFailing, pendingFiles)
        }
    }

    /// Nil until the repository has been read.
    package var backups: Backups?
    /// The latest successful restore test, or nil if the repository does not record them.
    package var restoreTests: Backups?
    package var archiving: Archiving?
    /// The directory of the copy that `restore --copy` has created on this member.
    package var copyDirectory: String?
    package var isBackupRunning = false
    package var summary: String?
    package var problems: [ClusterProblem] = []

    package init() {}

    /// Parses the fields that describe no metric.
    package init?(json: JSON?) {
        guard let json else { return nil }
        (summary, copyDirectory, isBackupRunning) = (
            json["summary"]?.string, json["copy"]?.string, json["running"] == true
        )
        problems = ClusterProblem.list(.backup, typed: json["problem_details"], texts: json["problems"])
    }

    package mutating func addProblem(_ message: String, advice: String?) {
        problems.append(ClusterProblem(.backup, message: message, advice: advice ?? ""))
    }

    package var json: JSON {
        [
            "latest": JSON(backups?.latest?.iso8601()), "summary": JSON(summary),
            "problems": .array(problems.map { .string($0.text) }), "problem_details": .array(problems.map(\.json)),
            "running": .bool(isBackupRunning),
            "verified": JSON(restoreTests?.latest?.iso8601()), "copy": JSON(copyDirectory),
        ]
    }
}
