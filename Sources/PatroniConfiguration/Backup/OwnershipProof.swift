// Distinguishes a member of the cluster that owns a stanza from a copy that was restored from its backups.

import PatroniPlatform
import SystemPackage

/// Every backup contains `patroni.dynamic.json`, and with it the owner's ID. The proof is a file outside the data
/// directory, which a member writes when it has verified that its cluster owns the stanza.
package struct OwnershipProof: Sendable {
    private let file: FilePath
    private let text: String

    /// Returns nil if the operator maintains the pgBackRest configuration.
    package init?(of settings: BackupSettings, ownerID: String?, in workDirectory: FilePath) {
        guard let repository = settings.repository else { return nil }
        file = workDirectory.appending("verified-owner")
        text = "\(ownerID ?? "\(repository) \(settings.stanza)")\n"
    }

    /// The getter blocks.
    var exists: Bool { (try? FileReading.text(file)) == text }

    /// This call blocks.
    package func write() throws(FileError) {
        if !exists { try AtomicFile.write(file, text) }
    }
}
