// The `failover` and `switchover` commands, which move leadership to another member (CTL-046 to CTL-061).

import ArgumentParser
import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

struct FailoverCommand: ChangeCommand {
    static let configuration = CommandConfiguration(commandName: "failover", abstract: "Fail over to a replica")

    @ParentCommand var patronictl: Patronictl
    @Argument(help: .optionalClusterName) var clusterName: String?
    @OptionGroup var group: GroupOption
    @Option(name: .customLong("candidate"), help: "Member to promote")
    var candidate: String?
    @Option(name: .customLong("site"), help: "Offer only the members of this site as candidates")
    var site: String?
    @OptionGroup var force: ForceOption

    func plan(_ session: ControlSession) async throws(ControlError) -> (any ClusterChange)? {
        let dialogue = Dialogue(session, force)
        var handover = try await Handover(of: clusterName, group: group, candidate: candidate, site: site, dialogue)
        let (view, sync) = (handover.view, handover.view.cluster.sync)
        guard let member = try await handover.chooseCandidate(dialogue) else {
            throw .failed("Failover could be performed only to a specific candidate")
        }
        for warning in FailoverRisks(promoting: member, in: view.cluster).warnings {
            session.terminal.printError(warning)
        }
        if view.settings.isSynchronous, !sync.isEmpty, !sync.contains(member.name) {
            try await dialogue.confirm(
                "Are you sure you want to failover to the asynchronous node \(member.name)?", else: "Aborting failover")
        }
        try await handover.confirm(dialogue)
        return handover
    }
}

struct SwitchoverCommand: ChangeCommand {
    static let configuration = CommandConfiguration(commandName: "switchover", abstract: "Switch over to a replica")

    @ParentCommand var patronictl: Patronictl
    @Argument(help: .optionalClusterName) var clusterName: String?
    @OptionGroup var group: GroupOption
    @Option(name: [.customLong("leader"), .customLong("primary")], help: "Name of the current leader")
    var leader: String?
    @Option(name: .customLong("candidate"), help: "Member to promote")
    var candidate: String?
    @Option(name: .customLong("site"), help: "Promote the best candidate in this site")
    var site: String?
    @Option(
        name: .customLong("scheduled"),
        help: "Schedule the switchover for this time, in an unambiguous format such as ISO 8601")
    var scheduled: String?
    @OptionGroup var force: ForceOption

    func plan(_ session: ControlSession) async throws(ControlError) -> (any ClusterChange)? {
        let dialogue = Dialogue(session, force)
        var handover = try await Handover(of: clusterName, group: group, candidate: candidate, site: site, dialogue)
        let view = handover.view
        handover.leader = try await verifiedLeader(of: view, dialogue)
        let member = try await handover.chooseCandidate(dialogue)
        // A leader that does not support sites would switch over to any site (NEXT-045).
        if member == nil, site != nil, view.cluster.leaderMember?.site == nil {
            throw .failed(
                """
                cannot switch over by site: the leader has no site, so it might not support sites
                HINT: Use --candidate instead.
                """)
        }
        for finding in await session.switchoverWarnings(for: handover.order, in: view.cluster, view.settings) {
            session.terminal.printError("WARNING: \(finding.multilineText)")
        }
        handover.schedule = try await dialogue.schedule(from: scheduled) {
            "When should the switchover take place (e.g. \($0) ) "
        }
        if handover.schedule != nil, view.settings.isPaused {
            throw .failed("Can't schedule switchover in the paused state")
        }
        try await handover.confirm(dialogue)
        return handover
    }

    /// Returns the holder of the leader lock, and throws if the operator expects another leader.
    private func verifiedLeader(of view: ClusterView, _ dialogue: Dialogue) async throws(ControlError) -> MemberName {
        guard let holder = view.leaderName else { throw .failed("This cluster has no leader") }
        let question = view.settings.isStandbyCluster ? "Standby Leader" : "Primary"
        if let expected = try await dialogue.value(of: leader, orAsk: question, default: holder.text),
            expected != holder.text
        {
            throw .failed("Member \(expected) is not the leader of cluster \(view.scope)")
        }
        return holder
    }
}

extension ControlSession {
    func handoverWarnings(for request: FailoverRequest, in cluster: Cluster, _ settings: ClusterSettings) async
        -> [Finding]
    {
        await HandoverCheck(request, in: cluster, settings) {
            await self.fetchJSON(HandoverCheck.endpoint, from: $0, within: .seconds(2))
        }
        .warnings
    }

    /// Adds to the warnings of the handover those about PgBouncer, which keeps routing its clients to the former primary if its
    /// controller has failed. Each member is queried once.
    fileprivate func switchoverWarnings(for request: FailoverRequest, in cluster: Cluster, _ settings: ClusterSettings)
        async -> [Finding]
    {
        let pages = await cluster.members.filter { $0.upgradeProtocolVersion != nil }
            .queryAll { await self.fetchJSON(HandoverCheck.endpoint, from: $0, within: .seconds(2)) }
            .compactMapValues(\.self)
        let poolerProblems = cluster.members.flatMap { MemberHealth(page: pages[$0.name])?.problems ?? [] }
            .filter { $0.code == .pooler }
        return await HandoverCheck(request, in: cluster, settings) { pages[$0.name] }.warnings
            + poolerProblems.map { Finding(.notice, $0.message, hint: $0.advice) }
    }
}
