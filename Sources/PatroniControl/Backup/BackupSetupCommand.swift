// The `backup setup` command, which enables WAL archiving and scheduled backups on a running cluster.

import ArgumentParser
import PatroniBackup
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport

struct BackupSetupCommand: ControlCommand {
    static let configuration = CommandConfiguration(
        commandName: "setup", abstract: "Set up WAL archiving, scheduled backups and retention",
        discussion: """
            Checks every member, shows the plan and prompts for confirmation. If archive_mode is off, it performs a \
            rolling restart. If the command is interrupted, run it again to resume.
            """)

    /// A former primary retries its backlog every ten seconds.
    private static let backlogStallTimeout = Duration.seconds(30)

    @ParentCommand var patronictl: Patronictl
    @Argument(help: .optionalClusterName) var clusterName: String?
    @OptionGroup var group: GroupOption
    @Option(help: "Directory that all nodes share, or s3://BUCKET/PATH?region=REGION[&endpoint=HOST[:PORT]]")
    var repo: String?
    @Option(
        help: """
            pgBackRest stanza (default: the cluster name). If no repository is configured or specified, your own \
            pgBackRest configuration is used.
            """)
    var stanza: String?
    @Option(help: "Hours between backups, or 0 for no schedule (default: 24, or 0 without --repo)") var intervalHours:
        Int?
    @Option(help: "Hour of the day (UTC) at which a backup starts (default: 1)") var hour: Int?
    @Option(help: "Days between full backups (default: 7)") var fullEveryDays: Int?
    @Option(help: "Recovery window in days. Required for a stanza that already has backups (default: 14)") var keepDays:
        Int?
    @Option(help: "Days between restore tests, or 0 for none (default: 0)") var verifyEveryDays: Int?
    @Flag(help: "Use the stanza even if it belongs to another cluster, which can then no longer archive WAL")
    var takeOver = false
    @Flag(help: "Allow a new stanza on S3 without a passphrase") var unencrypted = false
    @OptionGroup var force: ForceOption

    func validate() throws {
        if repo == "" || stanza == "" { throw ValidationError("--repo and --stanza cannot be empty") }
    }

    func execute(_ session: ControlSession) async throws(ControlError) {
        let view = try await session.readClusterForBackup(clusterName, group)
        let section = section(updating: view.cluster.configuration?.values["backup"]?.object ?? [:])
        if section["repository"] == nil, section["stanza"] == nil {
            throw .invalidUsage("specify --repo, or --stanza to use your own pgBackRest configuration")
        }
        let settings = try view.backupSettings(section)
        if settings.repository == nil, keepDays != nil {
            throw .invalidUsage("--keep-days requires --repo: your own pgBackRest configuration defines the retention")
        }
        let leader = try view.leaderForBackup()
        try await Self.requireAllMembers(view, session)
        let stored = view.cluster.configuration
        let storedID = stored?.backupOwnerID.flatMap { $0 == BackupSettings.unverifiedOwnerID ? nil : $0 }
        let proposal = StanzaProposal(
            section, ownerID: storedID ?? BackupSettings.makeOwnerID(for: stored), takesOver: takeOver)
        let checks = try await Self.check(proposal, on: view, session)
        let needsRestart = checks.values.contains { !$0.isArchiveModeOn }
        if needsRestart, settings.repository == nil {
            throw .failed(
                "archive_mode is off\nHINT: Specify --repo, or enable archiving with your own pgBackRest configuration."
            )
        }
        if needsRestart, view.settings.isPaused {
            throw .failed("cannot restart the members in maintenance mode\nHINT: Run \"patronictl resume\" first.")
        }
        let isNew = checks[leader.name]?.stanzaIdentity == nil
        if !isNew { try Self.requireSameStanza(checks, in: view, settings) }
        try requireExplicitChoices(for: settings, checks[leader.name], view)
        let isTakeover = takeOver && !isNew
        let gap = try await Self.waitForBacklog(from: checks[leader.name]?.missingSegment, proposal, in: view, session)
        session.terminal.printLine(
            Self.plan(settings, view, createsStanza: isNew, takesOver: isTakeover, restarts: needsRestart))
        if isNew, checks[leader.name]?.isEncrypted == false {
            session.terminal.printLine("The stanza will not be encrypted, because backup.passphrase is not set.")
        }
        if isTakeover { session.terminal.printLine("WARNING: The stanza's previous owner can no longer archive WAL.") }
        if let gap {
            session.terminal.printLine(
                """
                WARNING: The archive will have a gap from WAL segment \(gap), and earlier backups cannot be recovered past \
                it. If the previous owner still has that WAL, let it archive the WAL first.
                """)
        }
        if !force.isForced { try await session.terminal.requireConfirmation("Proceed?", else: "Aborting backup setup") }

        let hasOwner = checks[leader.name]?.isManaged ?? (settings.repository != nil)
        if hasOwner { try await Self.storeOwnerID(of: proposal, in: view, session) }
        if isTakeover { session.terminal.printLine("Taking over the stanza, and archiving the leader's WAL.") }
        if isNew || hasOwner { try await Self.claim(proposal, settings, isNew: isNew, in: view, session) }
        try await Self.store(proposal, in: view, session)
        if needsRestart {
            let selection = RestartSelection(isPendingOnly: true, keepsLeader: true)
            try await RollingRestart(scope: view.scope, group: view.groupSelection.group, selection: selection)
                .run(session, skipsPrompt: true)
        }
        let client = try session.backupClient(of: try await session.refresh(view).leaderForBackup())
        let catalog = try await ControlError.converting { () async throws(BackupError) in
            // The previous owner's backups were taken from other servers, whose WAL cannot always be compared.
            try await client.backUp(isTakeover ? .full : .ifMissing, report: session.terminal.printLine)
            return try await client.list()
        }
        session.terminal.write("Backups are set up.\n" + BackupListCommand.ranges(catalog))
    }

    /// Throws if a default would expose new backups, or delete backups that were taken under another retention.
    private func requireExplicitChoices(
        for settings: BackupSettings, _ check: MemberBackupCheck?, _ view: ClusterView
    ) throws(ControlError) {
        guard let repository = settings.repository, let check else { return }
        if check.stanzaIdentity == nil,
            let problem = repository.encryptionProblem(
                hasPassphrase: check.isEncrypted == true, allowsUnencrypted: unencrypted)
        {
            throw .failed(problem)
        }
        let old = try? view.backupSettings()
        guard check.stanzaIdentity != nil, check.hasBackups != false, keepDays == nil,
            old?.repository != repository || old?.stanza != settings.stanza
        else { return }
        throw .failed(
            """
            stanza "\(settings.stanza)" already has backups, and the next backup would delete those that no recovery \
            within the last \(settings.keepDays) days needs
            HINT: Specify the recovery window with --keep-days. Nothing was changed.
            """)
    }

    /// Returns the `backup` section with the given options. The other settings keep their values.
    func section(updating current: JSONObject) -> JSONObject {
        var section = current
        if let repo { section["repository"] = .string(repo) }
        if let stanza { section["stanza"] = .string(stanza) }
        // An existing pgBackRest configuration usually comes with its own schedule.
        if current.isEmpty, repo == nil, stanza != nil { section["interval_hours"] = 0 }
        let numbers = [
            ("interval_hours", intervalHours), ("hour", hour), ("full_every_days", fullEveryDays),
            ("keep_days", keepDays), ("verify_every_days", verifyEveryDays),
        ]
        for case (let name, let number?) in numbers { section[name] = .int(Int64(number)) }
        return section
    }

    /// A member that is down cannot be checked, but might become the primary later.
    static func requireAllMembers(_ view: ClusterView, _ session: ControlSession) async throws(ControlError) {
        guard let absent = await session.fetchAbsentMemberSlots(of: view.cluster).first else { return }
        throw .failed(
            """
            could not check the member with replication slot "\(absent)": it is missing from the DCS
            HINT: Start the member. If it will not return, add it to removed_members with "patronictl edit-config".
            """)
    }

    /// A backup that ends during the checks changes the stanza's identity, so a difference must be seen twice.
    private static func check(
        _ proposal: StanzaProposal, on view: ClusterView, _ session: ControlSession
    ) async throws(ControlError) -> [MemberName: MemberBackupCheck] {
        let checks = try await checkOnce(proposal, on: view, session)
        if Set(checks.values.map(\.stanzaIdentity)).count == 1 { return checks }
        return try await checkOnce(proposal, on: view, session)
    }

    static func checkOnce(
        _ proposal: StanzaProposal, on view: ClusterView, _ session: ControlSession
    ) async throws(ControlError) -> [MemberName: MemberBackupCheck] {
        let results = await view.cluster.members.queryAll { member in
            await Result.of { () async throws(ControlError) in
                let client = try session.backupClient(of: member)
                return try await ControlError.converting { () async throws(BackupError) in
                    try await client.check(proposal)
                }
            }
        }
        var checks: [MemberName: MemberBackupCheck] = [:]
        for (name, result) in results.sorted(by: { $0.key < $1.key }) { checks[name] = try result.get() }
        return checks
    }

    /// Waits for as long as the previous owner is archiving WAL that the leader lacks. Returns the segment that stays missing.
    private static func waitForBacklog(
        from first: String?, _ proposal: StanzaProposal, in view: ClusterView, _ session: ControlSession
    ) async throws(ControlError) -> String? {
        guard let first else { return nil }
        session.terminal.printLine("Waiting for the previous owner to archive WAL segment \(first).")
        let client = try session.backupClient(of: try view.leaderForBackup())
        var (missing, deadline) = (first, session.deadline(backlogStallTimeout))
        while session.time.now < deadline {
            await session.time.sleep(until: session.deadline(.seconds(3)))
            let check = try await ControlError.converting { () async throws(BackupError) in
                try await client.check(proposal)
            }
            guard let next = check.missingSegment else { return nil }
            if next != missing { (missing, deadline) = (next, session.deadline(backlogStallTimeout)) }
        }
        return missing
    }

    private static func requireSameStanza(
        _ checks: [MemberName: MemberBackupCheck], in view: ClusterView, _ settings: BackupSettings
    ) throws(ControlError) {
        let leader = try view.leaderForBackup().name
        let others = view.cluster.members.map(\.name).filter {
            checks[$0]?.stanzaIdentity != checks[leader]?.stanzaIdentity
        }.map(\.text)
        if others.isEmpty { return }
        throw .failed(
            """
            the repository is not shared: \(others.joinedAsList("and")) cannot access the stanza "\(settings.stanza)" \
            of \(leader)
            HINT: Mount the same volume on every node, or use S3. The backup settings were not changed.
            """)
    }

    private static func plan(
        _ settings: BackupSettings, _ view: ClusterView, createsStanza: Bool, takesOver: Bool, restarts: Bool
    )
        -> String
    {
        let place = settings.repository.map { "\($0)" } ?? "your own pgBackRest configuration"
        var steps = ["\(createsStanza ? "create" : "use the existing") stanza \"\(settings.stanza)\" in \(place)"]
        if let old = try? view.backupSettings(), old.repository != settings.repository || old.stanza != settings.stanza
        {
            steps.append("stop using the previous repository or stanza, whose backups are kept but no longer listed")
        }
        if restarts {
            steps.append("enable WAL archiving with a rolling RESTART, which also applies other pending settings")
        }
        steps.append(takesOver ? "take a full backup now" : "take a backup now, unless there is a usable one")
        if settings.intervalHours > 0 {
            steps.append(
                """
                take a backup every \(settings.intervalHours) h from \(settings.hour.zeroPadded(2)):00 UTC, and a full \
                backup every \(settings.fullEveryDays) days
                """)
        }
        if settings.verifyEveryDays > 0 {
            steps.append(
                "test a restore every " + (settings.verifyEveryDays == 1 ? "day" : "\(settings.verifyEveryDays) days"))
        }
        if settings.repository != nil {
            steps.append("delete backups and WAL that no recovery within the last \(settings.keepDays) days needs")
        }
        return "Backup plan for cluster \"\(view.scope)\":" + steps.map { "\n  - \($0)" }.joined()
    }

    /// The ID is stored first, so that an interrupted command is repeated with the same ID.
    private static func storeOwnerID(of proposal: StanzaProposal, in view: ClusterView, _ session: ControlSession)
        async throws(ControlError)
    {
        try await write(JSON(proposal.ownerID), at: BackupSettings.ownerKey, in: view, session)
    }

    private static func claim(
        _ proposal: StanzaProposal, _ settings: BackupSettings, isNew: Bool, in view: ClusterView,
        _ session: ControlSession
    ) async throws(ControlError) {
        let client = try session.backupClient(of: try view.leaderForBackup())
        try await ControlError.converting { () async throws(BackupError) in try await client.createStanza(proposal) }
        guard isNew else { return }
        try requireSameStanza(try await check(proposal, on: view, session), in: view, settings)
        session.terminal.printLine("Created stanza \"\(settings.stanza)\". All members can access it.")
    }

    /// Sets one key of the dynamic configuration, unless it has changed since `view` was read.
    static func write(_ value: JSON, at key: String, in view: ClusterView, _ session: ControlSession)
        async throws(ControlError)
    {
        let current = try await session.refresh(view).cluster.configuration
        guard var values = current?.values, values[key] == view.cluster.configuration?.values[key] else {
            throw .failed("the backup settings were changed concurrently\nHINT: Run the command again.")
        }
        if values[key] == value { return }
        values[key] = value
        let dcs = try session.dcsClient(scope: view.scope, group: view.groupSelection.group)
        try session.requireSuccessfulDCSWrite(
            await dcs.writeConfiguration(values, ifVersion: current?.version, by: session.deadline()))
    }

    /// Writes the section to the DCS, and waits until the leader has applied it.
    private static func store(_ proposal: StanzaProposal, in view: ClusterView, _ session: ControlSession)
        async throws(ControlError)
    {
        try await write(.object(proposal.section), at: "backup", in: view, session)
        let leader = try await session.refresh(view).leaderForBackup()
        let client = try session.backupClient(of: leader)
        let deadline = session.deadline(view.settings.ttl + view.settings.loopWait)
        while (try? await client.check(proposal))?.isApplied != true {
            guard session.time.now < deadline else {
                throw .failed("\(leader.name) has not applied the backup settings\nHINT: Check the log of its agent.")
            }
            await session.time.sleep(until: session.deadline(.milliseconds(500)))
        }
    }
}
