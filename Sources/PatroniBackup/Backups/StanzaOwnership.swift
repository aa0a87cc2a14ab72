// Ensures that only one cluster archives into a stanza.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// A copy of a cluster has the same system identifier, so pgBackRest accepts its WAL and its backups. The stanza
/// therefore records an ID that is also in its owner's dynamic configuration, and ``OwnerCheck`` compares the two before
/// each write. A stanza that the agents do not manage has no owner.
struct StanzaOwnership: Sendable {
    let stanza: MemberStanza
    /// This cluster's ID, or nil if it has none.
    let id: String?
    /// The last ID with which this agent process has owned the stanza. A copy of the cluster has no such process.
    var previousID: String?

    /// The contents of the file with which earlier releases stopped pgBackRest.
    private static let stopFileText = "Patroni has not confirmed that this cluster owns the stanza.\n"

    private var validID: String? { id == BackupSettings.unverifiedOwnerID ? nil : id }

    func recordedOwner(of database: StanzaInfo.Database) async throws(BackupError) -> (id: String, cluster: String)? {
        try await stanza.pgBackRest.read(.owner, in: database).map {
            ($0["id"]?.string ?? "", $0["cluster"]?.string ?? "")
        }
    }

    func claim() async throws(BackupError) {
        guard let id, stanza.isManaged else { return }
        if id == BackupSettings.unverifiedOwnerID {
            throw BackupError("cannot claim the stanza without an ID for this cluster", hint: "Upgrade patronictl.")
        }
        let cluster = "\(stanza.scope) on \(SystemInfo.hostName)"
        try await stanza.pgBackRest.write(
            ["id": .string(id), "cluster": .string(cluster)], to: .owner, workDirectory: stanza.workDirectory)
    }

    /// Throws unless this cluster owns the stanza or is allowed to claim it. Returns whether it must be claimed.
    @discardableResult
    func verify(_ database: StanzaInfo.Database) async throws(BackupError) -> Bool {
        guard stanza.isManaged else { return false }
        let owner = try await recordedOwner(of: database)
        if id == BackupSettings.unverifiedOwnerID || owner != nil && owner?.id != id && owner?.id != previousID {
            throw .stanzaHasOtherOwner(stanza.settings.stanza, owner: owner?.cluster)
        }
        // A full volume must not prevent archiving. The next verification repeats the write.
        await offPool { try? OwnershipProof(of: stanza.settings, ownerID: id, in: stanza.workDirectory)?.write() }
        return owner?.id != id
    }

    /// Returns whether the cluster lacks a suitable ID, and is allowed to claim the stanza with a new one.
    func needsNewID(isCopyable: Bool) async throws(BackupError) -> Bool {
        guard stanza.isManaged, validID == nil || isCopyable else { return false }
        let database = try stanza.currentDatabase(in: try await stanza.pgBackRest.info())
        if let owner = try await recordedOwner(of: database) { return owner.id == previousID }
        if id != BackupSettings.unverifiedOwnerID { return true }
        return try await stanza.pgBackRest.archivedWAL(of: database).segments.isEmpty
    }

    /// Writes the pgBackRest configuration, and an ``OwnerCheck`` that refuses every write if there is none yet.
    func writeFiles() async throws(BackupError) {
        try await stanza.writeConfigurationFile()
        try await changeOwnerCheck { [validID] check throws(FileError) in
            if validID == nil || !FileReading.exists(check.file) { try check.refuseAll() }
            return false
        }
    }

    /// Gives this cluster's ID to the ``OwnerCheck``, and returns whether that is a change.
    func updateOwnerCheck(for database: StanzaInfo.Database) async throws(BackupError) -> Bool {
        guard let validID else { return false }
        let stopFile = stanza.workDirectory.appending("lock/\(stanza.settings.stanza).stop")
        return try await changeOwnerCheck { check throws(FileError) in
            if (try? FileReading.text(stopFile)) == Self.stopFileText { try DurableFile.remove(stopFile) }
            return try check.expect(validID, in: database)
        }
    }

    @discardableResult
    private func changeOwnerCheck(_ change: @escaping @Sendable (OwnerCheck) throws(FileError) -> Bool)
        async throws(BackupError) -> Bool
    {
        guard let check = stanza.ownerCheck else { return false }
        do throws(FileError) { return try await offPool { () throws(FileError) in try change(check) } } catch {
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
