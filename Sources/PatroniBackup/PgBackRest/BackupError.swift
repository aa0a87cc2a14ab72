// The error type of backup and restore operations.

package struct BackupError: Error, Sendable, Hashable, CustomStringConvertible {
    package var message: String
    package var hint: String?
    /// pgBackRest's exit status, if pgBackRest reported the error.
    package var exitStatus: Int32?
    /// Whether a backup's files could be read, but are not valid.
    var isDamagedBackup = false

    package init(_ message: String, hint: String? = nil, exitStatus: Int32? = nil) {
        (self.message, self.hint, self.exitStatus) = (message, hint, exitStatus)
    }

    /// Returns the error with the name of the repository, if there are several.
    func attributed(to source: PgBackRest) -> BackupError {
        source.repositoryKey.map { BackupError("repo\($0): \(message)", hint: hint) } ?? self
    }

    package var description: String { message + (hint.map { "\nHINT: \($0)" } ?? "") }
}
