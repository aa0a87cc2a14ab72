// What an agent has observed about backups and archiving, and the report that follows from it.

import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniSupport
import SystemPackage

struct BackupObservations: Sendable {
    /// Why the repository could not be used at the last attempt.
    var repositoryError: BackupError?
    var copyDirectory: FilePath?
    /// The following values are set only on the primary.
    var primary: PrimaryState?
    var schedule: BackupSchedule?
    var restoreTest: RestoreTestRecord?
    /// Why the archive could not be checked for gaps, or repaired, at the last attempt.
    var repairError: BackupError?
    /// Why the last backup failed, if no backup has succeeded since.
    var backupFailure: (error: BackupError, at: WallTime)?

    func report(of member: MemberName, job: BackupJob?, at now: WallTime) -> BackupReport {
        var report = BackupReport()
        report.archiving = primary?.archiving
        report.copyDirectory = copyDirectory?.string
        report.isBackupRunning = job?.state == .running
        if let obstacle = primary?.archivingObstacle {
            report.addProblem("WAL is not being archived on \(member)", obstacle)
        } else if let primary, primary.isArchiverStuck {
            report.addProblem(
                "WAL archiving is failing on \(member) (files waiting: \(primary.pendingFileCount)), so pg_wal is growing.",
                advice: "Check the repository and the PostgreSQL log.")
        }
        if let repositoryError {
            report.addProblem("\(member) cannot use the backup repository", repositoryError)
        }
        if let repairError {
            report.addProblem("\(member) could not check or repair the WAL archive", repairError)
        }
        guard let schedule else { return report }
        let latest = schedule.usable.last
        report.backups = BackupReport.Backups(latest: latest?.stopTime, isOverdue: schedule.isOverdue(at: now))
        if let backupFailure, schedule.usable.allSatisfy({ $0.stopTime < backupFailure.at }) {
            report.addProblem("The last backup failed", backupFailure.error)
        }
        if let latest, latest.hasPageErrors {
            report.addProblem(
                "Backup \(latest.label) contains pages with invalid checksums.",
                advice: "Run \"pgbackrest info --set=\(latest.label)\" to list the corrupt files.")
        }
        if let latest, restoreTest?.hasFailed(latest) == true {
            report.addProblem(
                "Backup \(latest.label) has failed a restore test.",
                advice: "Run \"patronictl backup\", and then \"patronictl restore --verify\".")
        }
        addRestoreTest(every: schedule.settings.verifyEveryDays, to: &report, at: now)
        let age = latest.map { (now - $0.stopTime).roundedDescription }
        report.summary = age.map { "The latest backup is \($0) old." }
        if let job, job.state == .running {
            report.summary =
                "A backup is running (\(job.percentage)%). " + (report.summary ?? "It is the first backup.")
            // The running backup is the remedy for a missing one.
            if schedule.isUnprotected { return report }
        }
        if schedule.isOverdue(at: now) {
            let problem =
                schedule.hasGap
                ? "WAL is missing from the archive, so the latest commits cannot be recovered."
                : age.map { "The latest backup is overdue: it is \($0) old." } ?? "The current timeline has no backup."
            report.addProblem(problem, advice: "Run \"patronictl backup\".")
            if job?.state != .running { report.summary = nil }
        }
        return report
    }

    private func addRestoreTest(every days: Int, to report: inout BackupReport, at now: WallTime) {
        guard let restoreTest else { return }
        let isOverdue = restoreTest.isOverdue(every: days, at: now)
        report.restoreTests = BackupReport.Backups(latest: restoreTest.succeededAt, isOverdue: isOverdue)
        if let error = restoreTest.error {
            report.addProblem(
                "The last restore test failed \(error.withFullStop)",
                advice: "Correct the cause, and run \"patronictl restore --verify\".")
        } else if isOverdue, let last = restoreTest.succeededAt {
            report.addProblem(
                "The last successful restore test is \((now - last).roundedDescription) old.",
                advice: "Run \"patronictl restore --verify\".")
        }
    }
}

extension BackupReport {
    fileprivate mutating func addProblem(_ summary: String, _ error: BackupError) {
        addProblem("\(summary): \(error.message.dropLast { $0 == "." || $0 == ":" }).", advice: error.hint)
    }
}
