// Handles the routes below `/backup`, and renders the backup metrics.

import PatroniDiagnostics
import PatroniHTTP
import PatroniPorts
import PatroniSupport

extension APIHandler {
    func backupOperation(_ request: ServerRequest) async throws(APIError) -> ServerResponse {
        let name = request.path.split(separator: "/").dropFirst().joined(separator: "/")
        guard let backups, let operation = BackupOperation(rawValue: name), operation.method == request.method else {
            throw .errorPage(404)
        }
        guard let body = request.body.isEmpty ? [:] : try? JSON.parse(request.body).object else {
            throw .errorPage(400)
        }
        do throws(JobFailure) {
            return .json(200, ["result": try await backups.perform(operation, body: body)])
        } catch { return .json(409, ["error": .string("\(error)")]) }
    }
}

extension Metrics {
    /// Returns no metrics if backups are not set up.
    static func text(_ report: BackupReport?, of snapshot: StatusSnapshot) -> String {
        guard let report else { return "" }
        var page = Page(snapshot)
        page.gauge(
            "patroni_backup_problems", "Number of backup and archiving problems that this node reports.",
            Int64(report.problems.count))
        if let backups = report.backups {
            page.gauge(
                "patroni_backup_last_timestamp_seconds", "Epoch timestamp of the latest backup, 0 if there is none.",
                backups.latest?.secondsSince1970 ?? 0)
            page.gauge(
                "patroni_backup_overdue", "Value is 1 if the latest backup is too old or unusable, 0 otherwise.",
                backups.isOverdue)
        }
        if let tests = report.restoreTests {
            page.gauge(
                "patroni_restore_test_last_timestamp_seconds",
                "Epoch timestamp of the latest successful restore test, 0 if there is none.",
                tests.latest?.secondsSince1970 ?? 0)
            page.gauge(
                "patroni_restore_test_overdue",
                "Value is 1 if a scheduled restore test has not succeeded in time, 0 otherwise.",
                tests.isOverdue)
        }
        if let archiving = report.archiving {
            page.gauge(
                "patroni_archive_failing", "Value is 1 if WAL archiving is failing or disabled, 0 otherwise.",
                archiving.isFailing)
            page.gauge(
                "patroni_archive_pending_files", "Number of WAL files that are waiting to be archived.",
                archiving.pendingFiles)
        }
        return page.text
    }
}
