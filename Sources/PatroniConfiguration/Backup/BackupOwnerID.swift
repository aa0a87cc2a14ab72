// The ID with which a cluster claims its stanza.

import PatroniClusterModel
import PatroniPlatform
import PatroniSupport

extension BackupSettings {
    /// The key of the dynamic configuration that identifies the cluster as the owner of its stanza. It is outside the
    /// `backup` section, so that it remains when backups are turned off.
    package static let ownerKey = "backup_owner"
    /// Replaces an ID that might have been copied from another cluster. It owns no stanza.
    package static let unverifiedOwnerID = "unverified-copy"

    /// Returns a new ID. On Kubernetes, it is valid only in the object that holds `configuration`.
    package static func makeOwnerID(for configuration: StoredConfiguration? = nil) -> String {
        "cluster-" + String(SystemInfo.randomNumber, radix: 16) + (configuration?.objectID.map { "@" + $0 } ?? "")
    }
}

extension StoredConfiguration {
    private var storedOwnerID: String? { values[BackupSettings.ownerKey]?.string }

    /// The cluster's ID, or ``BackupSettings/unverifiedOwnerID`` if the ID was created in another Kubernetes object.
    package var backupOwnerID: String? {
        guard let id = storedOwnerID, let objectID, id.contains("@") else { return storedOwnerID }
        return id.hasSuffix("@" + objectID) ? id : BackupSettings.unverifiedOwnerID
    }

    /// Whether a restored copy of the Kubernetes object would have a valid ID too, because an earlier release created it.
    package var isBackupOwnerIDCopyable: Bool { objectID != nil && storedOwnerID?.contains("@") == false }
}
