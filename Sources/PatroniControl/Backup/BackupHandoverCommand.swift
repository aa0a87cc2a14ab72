// The `backup handover` command, which keeps WAL archiving running after a rollback to Patroni.

import ArgumentParser
import PatroniBackup
import PatroniClusterModel
import PatroniConfiguration
import PatroniSupport

struct BackupHandoverCommand: ControlCommand {
    static let configuration = CommandConfiguration(
        commandName: "handover", abstract: "Keep WAL archiving running after a rollback to Patroni",
        discussion: """
            Patroni ignores the backup settings. This command stores the archiving parameters that result from them in \
            postgresql.parameters. Their values do not change, so no restart is required.
            """)

    @ParentCommand var patronictl: Patronictl
    @Argument(help: .optionalClusterName) var clusterName: String?
    @OptionGroup var group: GroupOption
    @OptionGroup var force: ForceOption

    func execute(_ session: ControlSession) async throws(ControlError) {
        let view = try await session.readClusterForBackup(clusterName, group)
        let dynamic = view.cluster.configuration?.values ?? [:]
        guard try view.backupSettings().repository != nil else {
            return session.terminal.printLine("Not changed: your own archive_command also applies under Patroni.")
        }
        guard let command = try await Self.commonArchiveCommand(in: view, dynamic, session) else {
            return session.terminal.printLine("Not changed: archiving has been handed over on every member.")
        }
        var postgres = dynamic["postgresql"]?.object ?? [:]
        let current = postgres["parameters"]?.object ?? [:]
        var parameters = current
        MemberBackupSettings.addArchiveParameters(for: command, to: &parameters)
        let added = parameters.pairs.filter { current[$0.key] == nil }
        if added.isEmpty {
            return session.terminal.printLine("Not changed: the dynamic configuration has the parameters.")
        }
        session.terminal.printLine(
            "Parameters to add to the dynamic configuration:"
                + added.map { "\n  \($0.key): \($0.value.pythonText)" }.joined())
        if !force.isForced { try await session.terminal.requireConfirmation("Proceed?", else: "Aborting handover") }
        postgres["parameters"] = .object(parameters)
        try await BackupSetupCommand.write(.object(postgres), at: "postgresql", in: view, session)
        session.terminal.printLine(
            """
            Success: WAL archiving will continue under Patroni. Keep the pgBackRest configuration file on every node.
            Patroni takes no backups and deletes no old WAL, so schedule backups as shown in migration.md.
            """)
    }

    /// Returns nil if every member has a configured `archive_command`.
    private static func commonArchiveCommand(in view: ClusterView, _ dynamic: JSONObject, _ session: ControlSession)
        async throws(ControlError) -> String?
    {
        guard view.cluster.leaderMember != nil else { throw .failed("cluster \"\(view.scope)\" has no leader") }
        try await BackupSetupCommand.requireAllMembers(view, session)
        let proposal = StanzaProposal(
            dynamic["backup"]?.object ?? [:],
            ownerID: view.cluster.configuration?.backupOwnerID ?? BackupSettings.unverifiedOwnerID, takesOver: false)
        var commands: [(member: MemberName, text: String)] = []
        for (name, check) in try await BackupSetupCommand.checkOnce(proposal, on: view, session).sorted(by: {
            $0.key < $1.key
        }) {
            guard check.isApplied, check.isArchiveModeOn else {
                throw .failed(
                    "\(name) has not applied the backup settings\nHINT: Run \"patronictl backup setup\" first.")
            }
            guard let archiving = check.archiving else {
                throw .failed("the agent on \(name) does not support this command\nHINT: Upgrade that agent.")
            }
            guard archiving.isReady else {
                throw .failed(
                    "\(name) could not archive WAL as the primary\nHINT: Run \"patronictl why\", and try again.")
            }
            if let command = archiving.derivedCommand { commands.append((name, command)) }
        }
        guard commands.allSatisfy({ $0.text == commands.first?.text }) else {
            let lines = commands.map {
                "  \($0.member): {archive_mode: \"on\", archive_timeout: 60s, archive_command: \(JSON.string($0.text).text())}"
            }
            throw .failed(
                """
                cannot store one archive_command for all members, because their paths differ
                HINT: Add these values to postgresql.parameters in each member's local configuration file, reload the members, and run this command again:
                \(lines.joined(separator: "\n"))
                """)
        }
        return commands.first?.text
    }
}
