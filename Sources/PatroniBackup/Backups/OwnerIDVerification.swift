// How an agent verifies and renews its cluster's ID as the owner of a stanza.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension AgentConfiguration {
    /// Returns the configuration with the ID that is valid in `cluster`. On Kubernetes, the files of a member prove nothing,
    /// because a restored namespace includes its volumes.
    func verifyingBackupOwner(in cluster: Cluster?) -> AgentConfiguration {
        guard case .kubernetes = dcs else { return self }
        var verified = self
        verified.backup.ownerID = cluster?.configuration.map(\.backupOwnerID) ?? BackupSettings.unverifiedOwnerID
        return verified
    }

    /// Prevents writes to the stanza until ``BackupService`` has verified the ID. Call it before PostgreSQL is started.
    package func discardCopiedBackupOwnership() async throws(FileError) {
        guard case .kubernetes = dcs else { return }
        try await offPool { () throws(FileError) in try OwnerCheck.removeAll(in: backup.workDirectory) }
    }
}

extension APIBackend {
    /// Stores a new ID in the dynamic configuration, unless the current one differs from `expected`.
    func replaceBackupOwnerID(_ expected: String?) async throws(BackupError) {
        let failure = "could not store \"\(BackupSettings.ownerKey)\" in the dynamic configuration"
        let stored: StoredConfiguration?
        do throws(DCSError) { stored = try await readCluster().configuration } catch {
            throw BackupError("\(failure): \(error)")
        }
        guard let stored, stored.backupOwnerID == expected else { return }
        var values = stored.values
        values[BackupSettings.ownerKey] = .string(BackupSettings.makeOwnerID(for: stored))
        if case .unknown(let error) = await writeConfiguration(values, ifVersion: stored.version) {
            throw BackupError("\(failure): \(error)")
        }
        wakeLoop()
    }
}
