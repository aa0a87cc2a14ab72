// The backup operations that the REST API offers. None of them involves the HA loop.

import PatroniDiagnostics
import PatroniSupport

/// The operations below `/backup/`, named by their path.
package enum BackupOperation: String, Sendable {
    /// Returns the running or the most recent backup job.
    case job
    /// Returns the backups and the recoverable time ranges.
    case list
    /// Starts a backup, unless one is running, and returns the job.
    case start
    /// Checks whether this member can use the given settings.
    case check
    /// Creates the stanza of the given settings, unless it exists, and claims it.
    case createStanza = "stanza"

    package var method: String { self == .job || self == .list ? "GET" : "POST" }
}

package protocol BackupControl: Sendable {
    /// Returns the latest observations without I/O, or nil if backups are not set up.
    func report() async -> BackupReport?
    func perform(_ operation: BackupOperation, body: JSONObject) async throws(JobFailure) -> JSON
}
