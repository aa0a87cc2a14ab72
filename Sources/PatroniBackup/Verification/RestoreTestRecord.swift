// The outcome of the latest restore tests, and when the next one is due.

import PatroniClusterModel
import PatroniConfiguration
import PatroniSupport

/// It is stored in the repository, so that the schedule and the metric continue on any member.
struct RestoreTestRecord: Sendable, Hashable, Codable {
    var succeededAt: WallTime?
    /// When a test of the whole archive last failed, if no test has succeeded since.
    var failedAt: WallTime?
    var error: String?
    /// The labels of the backups whose latest test has failed.
    var failedBackups: Set<String>?

    private enum CodingKeys: String, CodingKey {
        case succeededAt = "succeeded_at", failedAt = "failed_at", error, failedBackups = "failed_backups"
    }

    static let retryInterval = Duration.seconds(6 * 3600)

    /// Whether the backup, or one whose files it uses, has failed its latest test.
    func hasFailed(_ backup: StanzaInfo.Backup) -> Bool {
        failedBackups?.isDisjoint(with: backup.requiredLabels) == false
    }

    func isDue(every days: Int, at now: WallTime) -> Bool {
        if let failedAt { return now - failedAt >= Self.retryInterval }
        return isOlder(thanDays: days, at: now)
    }

    /// The additional day covers the duration of the test.
    func isOverdue(every days: Int, at now: WallTime) -> Bool { days > 0 && isOlder(thanDays: days + 1, at: now) }

    private func isOlder(thanDays days: Int, at now: WallTime) -> Bool {
        succeededAt.map { now - $0 >= .seconds(days * 86400) } ?? true
    }
}

extension MemberStanza {
    /// An operator's own repository is written only if the operator has scheduled restore tests.
    private var recordsRestoreTests: Bool { isManaged || settings.verifyEveryDays > 0 }

    func restoreTestRecord(in database: StanzaInfo.Database) async throws(BackupError) -> RestoreTestRecord? {
        guard recordsRestoreTests else { return nil }
        let note = try await pgBackRest.read(.restoreTest, in: database)
        return (try? note?.decoded(RestoreTestRecord.self)) ?? .init()
    }

    /// Also removes the labels of expired backups. An unreadable record is replaced.
    func updateRestoreTestRecord(_ change: @Sendable (inout RestoreTestRecord) -> Void) async throws(BackupError) {
        guard recordsRestoreTests else { return }
        let info = try await pgBackRest.info()
        var stored: RestoreTestRecord?
        do throws(BackupError) { stored = try await restoreTestRecord(in: try currentDatabase(in: info)) } catch {
            if error.exitStatus != nil { throw error }
        }
        var record = stored ?? RestoreTestRecord()
        change(&record)
        record.failedBackups?.formIntersection(info.backups.map(\.label))
        guard record != stored, let json = try? JSON(encoding: record) else { return }
        try await writer.write(json, to: .restoreTest, workDirectory: workDirectory)
    }
}

extension Cluster {
    /// The members in the order in which they are suitable for a verification. Load on the leader or on a synchronous
    /// standby would slow down commits.
    package var membersForVerification: [Member] {
        func rank(_ member: Member) -> Int {
            if !member.isRunning { return 3 }
            return member.name == leaderMember?.name ? 2 : sync.contains(member.name) ? 1 : 0
        }
        return members.sorted { (rank($0), $0.name) < (rank($1), $1.name) }
    }
}
