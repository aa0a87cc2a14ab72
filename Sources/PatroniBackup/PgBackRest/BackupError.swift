// The error type of backup and restore operations.

package struct BackupError: Error, Sendable, Hashable, CustomStringConvertible {
    package var message: String
    package var hint: String?
    /// pgBackRest's exit status, if pgBackRest reported the error.
    package var exitStatus: Int32?
    /// Whether a backup's files could be read, but are not valid.
    var isDamagedBackup = false
    /// The label of the backup whose files or WAL did not result in a usable database.
    var failedBackup: String?

    package init(_ message: String, hint: String? = nil, exitStatus: Int32? = nil) {
        (self.message, self.hint, self.exitStatus) = (message, hint, exitStatus)
    }

    func attributed(toBackup label: String?) -> BackupError {
        var error = self
        error.failedBackup = label
        return error
    }

    /// Returns the error with the name of the repository, if there are several.
    func attributed(to source: PgBackRest) -> BackupError {
        source.repositoryKey.map { BackupError("repo\($0): \(message)", hint: hint).attributed(toBackup: failedBackup) }
            ?? self
    }

    package var description: String { message + (hint.map { "\nHINT: \($0)" } ?? "") }
}
