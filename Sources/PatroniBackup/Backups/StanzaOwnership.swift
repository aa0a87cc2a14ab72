// Ensures that only one cluster archives into a stanza.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// A copy of a cluster has the same system identifier, so pgBackRest accepts its WAL and its backups. The stanza
/// therefore records an ID that is also in its owner's dynamic configuration. A stanza that an earlier release has
/// set up has no owner. An operator's own pgBackRest configuration is not checked.
struct StanzaOwnership: Sendable {
    let stanza: MemberStanza
    /// This cluster's ID, or nil if it has none.
    let id: String?

    /// Distinguishes the agent's stop file from the empty one that `pgbackrest stop` creates.
    private static let stopFileText = "Patroni has not confirmed that this cluster owns the stanza.\n"

    /// While this file exists, pgBackRest refuses to archive and to take backups, but still restores.
    private var stopFile: FilePath { stanza.workDirectory.appending("lock/\(stanza.settings.stanza).stop") }

    /// Whether `archive_command` can run without the agent. The getter blocks.
    var allowsArchiving: Bool { stanza.configuration?.isWritten != false && !FileReading.exists(stopFile) }

    func recordedOwner(of database: StanzaInfo.Database) async throws(BackupError) -> (id: String, cluster: String)? {
        try await stanza.pgBackRest.read(.owner, in: database).map {
            ($0["id"]?.string ?? "", $0["cluster"]?.string ?? "")
        }
    }

    func claim() async throws(BackupError) {
        guard let id, stanza.configuration != nil else { return }
        if id == BackupSettings.unverifiedOwnerID {
            throw BackupError("cannot claim the stanza without an ID for this cluster", hint: "Upgrade patronictl.")
        }
        let cluster = "\(stanza.scope) on \(SystemInfo.hostName)"
        try await stanza.pgBackRest.write(
            ["id": .string(id), "cluster": .string(cluster)], to: .owner, workDirectory: stanza.workDirectory)
    }

    /// Allows archiving if the stanza is this cluster's or has no owner, and returns whether it has one. Otherwise
    /// suspends archiving and throws.
    @discardableResult
    func verify(_ database: StanzaInfo.Database) async throws(BackupError) -> Bool {
        if stanza.configuration == nil { return true }
        let owner = try await recordedOwner(of: database)
        if id == BackupSettings.unverifiedOwnerID || owner != nil && owner?.id != id {
            try await suspendArchiving()
            throw .stanzaHasOtherOwner(stanza.settings.stanza, owner: owner?.cluster)
        }
        try await changeStopFile { [stopFile] () throws(FileError) in
            if (try? FileReading.text(stopFile)) == Self.stopFileText { try DurableFile.remove(stopFile) }
        }
        // A full volume must not prevent archiving. The next verification repeats the write.
        await offPool { try? OwnershipProof(of: stanza.settings, ownerID: id, in: stanza.workDirectory)?.write() }
        return owner != nil
    }

    /// Writes the pgBackRest configuration. If it has changed, archiving is suspended until ``verify(_:)`` succeeds.
    func writeConfigurationFile() async throws(BackupError) {
        guard let configuration = stanza.configuration, await !offPool({ configuration.isWritten }) else { return }
        try await suspendArchiving()
        try await stanza.writeConfigurationFile()
    }

    /// Lasts until ``verify(_:)`` succeeds.
    func suspendArchiving() async throws(BackupError) {
        try await changeStopFile { [stopFile] () throws(FileError) in
            if FileReading.exists(stopFile) { return }
            try FileTree.create(stopFile.parent)
            try AtomicFile.write(stopFile, Self.stopFileText)
        }
    }

    private func changeStopFile(_ change: @escaping @Sendable () throws(FileError) -> Void) async throws(BackupError) {
        do throws(FileError) { try await offPool(change) } catch {
            throw BackupError("\(error)", hint: "Set backup.work_dir to a directory that PostgreSQL's user can write.")
        }
    }
}

extension BackupError {
    /// `owner` describes the cluster that has claimed the stanza, if that is known.
    static func stanzaHasOtherOwner(_ stanza: String, owner: String?) -> BackupError {
        BackupError(
            "stanza \"\(stanza)\" "
                + (owner.map { "belongs to another cluster (\($0))" } ?? "might belong to another cluster"),
            hint: """
                Run "patronictl backup setup" with another repository path or stanza name. If no other cluster archives \
                into this stanza any more, run it with --take-over.
                """)
    }
}
