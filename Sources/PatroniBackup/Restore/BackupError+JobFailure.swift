// Reports the errors of backup operations as the failures of an agent's job.

import PatroniClusterModel
import PatroniPorts
import PatroniPostgres

/// Converts a `BackupError` to a `JobFailure`, whose text is a single line.
@PostgresActor
func runBackupOperation<Value>(_ body: () async throws(BackupError) -> Value) async throws(JobFailure) -> Value {
    do throws(BackupError) { return try await body() } catch { throw JobFailure(error.finding.text) }
}

extension BackupError {
    var finding: Finding { Finding(.blocking, message, hint: hint) }
}
