// A member's part of `patronictl backup setup`. It tries the proposed settings without affecting the current ones.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

/// The settings that `backup setup` proposes to the members.
package struct StanzaProposal: Sendable {
    /// The `backup` section of the dynamic configuration.
    package var section: JSONObject
    /// The ID with which the cluster claims the stanza, or nil for the one in the member's configuration.
    package var ownerID: String?
    /// Whether the stanza is claimed even if it belongs to another cluster.
    package var takesOver: Bool

    package init(_ section: JSONObject, ownerID: String? = nil, takesOver: Bool = false) {
        (self.section, self.ownerID, self.takesOver) = (section, ownerID, takesOver)
    }

    var json: JSONObject { ["backup": .object(section), "owner": JSON(ownerID), "take_over": .bool(takesOver)] }
}

/// The result of checking proposed settings on a member that can use them.
package struct MemberBackupCheck: Sendable, Hashable, Codable {
    /// Equal on two members only if they access the same stanza. Nil if the stanza does not exist.
    package var stanzaIdentity: String?
    /// Nil from an earlier release.
    package var hasBackups: Bool?
    package var isArchiveModeOn: Bool
    /// Whether the agent and PostgreSQL already use the proposed settings, apart from a pending restart.
    package var isApplied: Bool
    /// Whether the member has a passphrase. Nil with an operator's own configuration, and from an earlier release.
    package var isEncrypted: Bool?
    /// Whether the stanza has an owner. Nil from an earlier release.
    package var isManaged: Bool?
    /// The first WAL segment that neither the archive nor this primary has, if another cluster owns the stanza.
    package var missingSegment: String?
    /// Nil from an earlier release.
    package var archiving: Archiving?

    /// What decides whether WAL would still be archived under Patroni.
    package struct Archiving: Sendable, Hashable, Codable {
        /// The `archive_command` that the agent derives from the `backup` settings, or nil if that parameter is configured.
        package var derivedCommand: String?
        /// Whether the pgBackRest configuration is in place.
        package var isReady: Bool

        private enum CodingKeys: String, CodingKey { case derivedCommand = "derived_command", isReady = "ready" }
    }

    private enum CodingKeys: String, CodingKey {
        case stanzaIdentity = "stanza_identity"
        case hasBackups = "has_backups"
        case isArchiveModeOn = "archive_mode"
        case isApplied = "applied"
        case isEncrypted = "encrypted"
        case isManaged = "managed"
        case missingSegment = "missing_segment"
        case archiving
    }
}

struct StanzaSetup: Sendable {
    private let member: AgentConfiguration
    private var stanza: MemberStanza
    private let ownerID: String?
    private let takesOver: Bool

    /// See ``StanzaProposal`` for the fields of `request`.
    init(request: JSONObject, on member: AgentConfiguration) throws(BackupError) {
        (ownerID, takesOver) = (request["owner"]?.string ?? member.backup.ownerID, request["take_over"] == true)
        let settings: BackupSettings?
        do throws(ConfigurationError) {
            settings = try BackupSettings(dynamic: ["backup": request["backup"] ?? .null], cluster: member.clusterID)
        } catch { throw BackupError("\(error)") }
        guard let settings else { throw BackupError("the request specifies neither a repository nor a stanza") }
        let directory = member.backup.workDirectory.appending("check-" + String(SystemInfo.randomNumber, radix: 16))
        self.member = member
        stanza = try MemberStanza(settings, of: member, workDirectory: directory)
        stanza.pgBackRest.environment = PgBackRest.failFastEnvironment
    }

    /// Throws unless this member can use the settings.
    func check(isPrimary: Bool) async throws(BackupError) -> MemberBackupCheck {
        if let repository = stanza.settings.repository {
            try await requireNoOtherArchiving()
            try await offPool { () throws(BackupError) in
                try PgBackRestConfiguration.requireGeneratedOrMissing(member.backup.configurationFile)
            }
            try await repository.requireUsable(dataDirectory: member.postgres.dataDirectory)
        }
        var missingSegment: WALSegmentName?
        var hasBackups = false
        let identity = try await withConfigurationFile { () async throws(BackupError) -> String? in
            let info = try await stanza.pgBackRest.info()
            guard let database = info.currentDatabase else { return nil }
            hasBackups = !info.backups.isEmpty
            if isPrimary { missingSegment = try await requireOwnStanza(database) }
            return "\(database.systemIdentifier) \(try await stanza.pgBackRest.archiveInfoModificationTime())"
        }
        let command = try await member.postgres.query("SHOW archive_command").first?[0]
        let isOn = command != "(disabled)"
        let usesCommand =
            !isOn || (member.backup.archiveCommand.map(member.backup.addingOwnerCheck) ?? command) == command
        let live = try MemberStanza(stanza.settings, of: member)
        return MemberBackupCheck(
            stanzaIdentity: identity, hasBackups: hasBackups, isArchiveModeOn: isOn,
            isApplied: member.backup.shared == stanza.settings && usesCommand
                && (!stanza.isManaged || member.backup.ownerID == ownerID),
            isEncrypted: stanza.configuration.map { _ in member.backup.credentials.passphrase != nil },
            isManaged: stanza.isManaged, missingSegment: missingSegment?.description,
            archiving: .init(
                derivedCommand: member.backup.isArchiveCommandConfigured ? nil : member.backup.archiveCommand,
                isReady: await offPool { live.hasFiles }))
    }

    /// Creates the stanza unless it exists, and claims it. This member must be the primary.
    func createStanza() async throws(BackupError) {
        try await withConfigurationFile { () async throws(BackupError) in
            if let database = try await stanza.pgBackRest.info().currentDatabase {
                try await requireOwnStanza(database)
                // The archive of an upgraded database does not exist until the leader has upgraded the stanza.
                if try await stanza.needsUpgrade(database, for: try await PrimaryState(of: member.postgres)) {
                    try await stanza.runConnected("stanza-upgrade")
                }
            } else {
                try await stanza.runConnected("stanza-create")
            }
            try await StanzaOwnership(stanza: stanza, id: ownerID).claim()
            guard takesOver else { return }
            // The restart that enables archiving removes old WAL. The backup service continues an incomplete repair.
            _ = await withDeadline(SystemClock().now + .seconds(240)) { try? await archiveLocalWAL() }
        }
    }

    private func archiveLocalWAL() async throws(BackupError) {
        let info = try await stanza.pgBackRest.info()
        let (database, primary) = (try stanza.currentDatabase(in: info), try await PrimaryState(of: member.postgres))
        let latest = info.backups(of: database).last { primary.lineage.contains($0.stopSegment) }
        let repair = ArchiveRepair(of: stanza, on: primary, using: stanza.pgBackRest)
        _ = try await repair.run(in: database, from: latest?.startSegment)
    }

    private func withConfigurationFile<Value: Sendable>(
        _ body: () async throws(BackupError) -> Value
    ) async throws(BackupError) -> Value {
        let result = await Result.of { () async throws(BackupError) in
            try await stanza.writeConfigurationFile()
            return try await body()
        }
        await offPool { try? FileTree.remove(stanza.workDirectory) }
        return try result.get()
    }

    /// Even after a takeover, this cluster's WAL must not collide with the WAL in the archive. Returns
    /// ``MemberBackupCheck/missingSegment``.
    @discardableResult
    private func requireOwnStanza(_ database: StanzaInfo.Database) async throws(BackupError) -> WALSegmentName? {
        let primary = try await PrimaryState(of: member.postgres)
        let isUpgraded = try await stanza.needsUpgrade(database, for: primary)
        let (current, proposed) = (member.backup.shared, stanza.settings)
        guard stanza.isManaged else { return nil }
        let owner = try await StanzaOwnership(stanza: stanza, id: ownerID).recordedOwner(of: database)
        let isInUse =
            current?.repository == proposed.repository && current?.stanza == proposed.stanza
            && member.backup.ownerID != BackupSettings.unverifiedOwnerID
        if isInUse, owner == nil || owner?.id == ownerID { return nil }
        // The operator's own configuration has been archiving into this stanza.
        if current == nil, proposed.repository == nil, owner == nil { return nil }
        let archive = try await stanza.pgBackRest.archivedWAL(of: database)
        if !takesOver, owner.map({ $0.id != ownerID }) ?? !archive.segments.isEmpty {
            throw .stanzaHasOtherOwner(proposed.stanza, owner: owner?.cluster)
        }
        let continuity = ArchiveContinuity(
            stanza: stanza, database: database, archive: archive, primary: try await PrimaryState(of: member.postgres))
        if isUpgraded { return nil }
        guard let file = try await continuity.conflictingFile() else {
            return await offPool { continuity.segmentOfFormerPrimary() }
        }
        throw BackupError(
            "stanza \"\(proposed.stanza)\" holds WAL of another copy of this database (file \(file))",
            hint: "Use another repository path or stanza name.")
    }

    /// Throws if the operator has configured archiving, or has disabled it in a place that overrides the agent's setting.
    private func requireNoOtherArchiving() async throws(BackupError) {
        let files = try await member.postgres.query(
            """
            SELECT name, setting, sourcefile FROM pg_file_settings
            WHERE name IN ('archive_command', 'archive_library') AND setting <> ''
               OR name LIKE 'archive\\_%' AND sourcefile LIKE '%/postgresql.auto.conf'
            """)
        let configured = member.postgres.parameters.pairs.map {
            (name: $0.key.lowercased(), value: $0.value.pythonText, place: "postgresql.parameters")
        }
        let inFiles = files.map {
            (name: $0["name"] ?? "", value: $0["setting"] ?? "", place: "\"\($0["sourcefile"] ?? "")\"")
        }
        let addCheck = member.backup.addingOwnerCheck
        for (name, value, place) in configured + inFiles {
            let isConflict =
                switch name {
                case "archive_command": addCheck(value) != member.backup.archiveCommand.map(addCheck)
                case "archive_library": true
                case "archive_mode": Tags.parseBoolean(.string(value)) == false
                default: false
                }
            guard isConflict else { continue }
            throw BackupError(
                "\(name) is already set in \(place)",
                hint: """
                    Remove that setting. To keep your own pgBackRest configuration, specify --stanza without --repo. \
                    If "backup.repository" is set, remove it first with "patronictl edit-config".
                    """
            )
        }
    }
}

extension BackupRepository {
    /// Throws if the repository is a directory that cannot be written or created, or that is inside the data directory.
    /// `launcher` switches to PostgreSQL's user.
    package func requireUsable(dataDirectory: FilePath, launcher: [String] = []) async throws(BackupError) {
        guard case .directory(let path) = self else { return }
        let deadline = SystemClock().now + .seconds(30)
        let found = await offPool(by: deadline) { () -> (existing: FilePath, isInside: Bool) in
            var existing = path
            while !FileReading.exists(existing), existing != "/" { existing = existing.parent }
            let (real, data) = (
                FileReading.resolvingLinksInExistingPart(of: path),
                FileReading.resolvingLinksInExistingPart(of: dataDirectory)
            )
            return (existing, real.starts(with: data))
        }
        guard let found else { throw BackupError("could not access \"\(path)\": the file system is not responding") }
        if found.isInside { throw BackupError("the repository \"\(path)\" cannot be inside the data directory") }
        let test = ProgramRun(launcher + ["test", "-d", found.existing.string, "-a", "-w", found.existing.string])
        if (try? await test.result(by: deadline))?.isSuccess == true { return }
        let reason =
            found.existing == path ? "it is not a writable directory" : "it does not exist and cannot be created"
        throw BackupError(
            "could not use the repository \"\(path)\": \(reason)",
            hint: "Mount the shared volume on every node, and make the repository writable by PostgreSQL's user.")
    }
}
