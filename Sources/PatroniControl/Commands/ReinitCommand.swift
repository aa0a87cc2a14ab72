// The `reinit` command, which replaces a replica's data. With `--wait`, it waits for success or
// failure.

import ArgumentParser
import PatroniAssessment
import PatroniClusterModel
import PatroniDiagnostics
import PatroniPorts
import PatroniSupport

struct ReinitCommand: ChangeCommand {
    static let configuration = CommandConfiguration(
        commandName: "reinit", abstract: "Reinitialize replicas from a backup or from another member")

    @ParentCommand var patronictl: Patronictl
    @Argument(help: "Cluster name") var clusterName: String
    @OptionGroup var group: GroupOption
    @Argument(help: "Member names") var memberNames: [String] = []
    @OptionGroup var force: ForceOption
    @Flag(name: .customLong("from-leader"), help: "Take a base backup from the leader, even if backups are set up")
    var fromLeader = false
    @Flag(name: .customLong("from-repository"), help: "Restore a backup, even if it was taken from an earlier primary")
    var fromRepository = false
    @Flag(name: .customLong("wait"), help: "Follow the progress, and exit when the members have been rebuilt")
    var wait = false

    func validate() throws {
        if fromLeader, fromRepository { throw ValidationError("cannot combine --from-leader and --from-repository") }
    }

    func plan(_ session: ControlSession) async throws(ControlError) -> (any ClusterChange)? {
        let dialogue = Dialogue(session, force)
        let view = try await session.readCluster(scope: clusterName, group: group.number)
        let standbyLeader = view.settings.isStandbyCluster ? view.leaderName?.text : nil
        let isLeaderNamed = memberNames.contains { $0 == standbyLeader }
        if isLeaderNamed, Set(memberNames).count > 1 || fromLeader || fromRepository {
            throw .failed(
                """
                a standby leader must be reinitialized alone, and without --from-leader or --from-repository, because it \
                copies the source
                """)
        }
        var targets = try dialogue.members(
            of: view, named: memberNames, role: isLeaderNamed ? .leader : .replica, roleText: "replica")
        // Reinitialization deletes data, so a member must be named even with `--force` (CTL-130).
        if memberNames.isEmpty {
            let question = "Which member do you want to reinitialize [\(targets.nameList)]?"
            guard let name = try await dialogue.value(of: nil, orAsk: question) else { return nil }
            targets = targets.filter { $0.name.text == name }
            if targets.isEmpty { throw .failed("\(name) is not a member of cluster") }
        }
        if !force.isForced, let leader = view.cluster.leaderMember,
            let estimate = await session.baseBackupEstimate(from: leader)
        {
            session.terminal.printLine("Estimated base backup: \(estimate).")
        }
        try await dialogue.confirm("reinitialize", of: targets)
        return Reinitialization(
            recipients: targets, isForced: force.isForced,
            method: fromLeader ? .baseBackup : fromRepository ? .repository : .automatic, waits: wait)
    }
}

extension ControlSession {
    /// Returns the estimated size and duration of a base backup as text, or nil if the leader does not report its data
    /// size.
    fileprivate func baseBackupEstimate(from leader: Member) async -> String? {
        WriteReport(json: await fetchJSON("writes", from: leader, within: .seconds(3)))?.baseBackupSize.map(
            ReinitAdvice.sizeAndDurationText)
    }
}
