// The change that `demote-cluster` and `promote-cluster` plan: setting or removing `standby_cluster` (CTL-075).

import PatroniClusterModel
import PatroniDiagnostics
import PatroniHTTP
import PatroniPlatform
import PatroniSupport

struct ClusterRoleChange: ClusterChange {
    let view: ClusterView
    /// The new `standby_cluster` section of the dynamic configuration, which is null for a promotion.
    let section: JSON
    private let requiresNoLoss: Bool
    /// The end of the source's WAL, if the leader was verified to have all of it.
    private var target: PromotionTarget?

    private var isDemotion: Bool { !section.isNull }
    private var leaderRole: MemberRole { isDemotion ? .standbyLeader : .primary }
    private var verb: String { isDemotion ? "demote" : "promote" }
    var recipients: [Member] { view.cluster.leaderMember.map { [$0] } ?? [] }

    init(of clusterName: String?, section: JSON, requiresNoLoss: Bool = false, _ dialogue: Dialogue)
        async throws(ControlError)
    {
        self.requiresNoLoss = requiresNoLoss
        let session = dialogue.session
        view = try await session.readCluster(scope: session.resolveScope(clusterName), group: nil)
        self.section = section
        let noun = isDemotion ? "demotion" : "promotion"
        if view.leaderName == nil { throw .failed("Cluster has no leader, \(noun) is not possible") }
        if view.cluster.leaderMember?.role == leaderRole { throw .failed("Cluster is already in the required state") }
        // The change would take effect only at "resume", without a check of the source.
        if view.settings.isPaused {
            throw .failed(
                "Cluster is in maintenance mode, \(noun) is not possible. HINT: Run \"patronictl resume\" first.")
        }
        session.terminal.printLine("Current cluster topology")
        session.showMembers(view)
        if !isDemotion { try await checkSource(session) }
        if requiresNoLoss || dialogue.isForced { return }
        let question = "Are you sure you want to \(verb) \(view.scope) cluster?"
        try await dialogue.confirm(question, else: "Aborted cluster \(noun)")
        guard target != nil else { return }
        // The source can have been promoted again while the prompt was open.
        try await checkSource(session)
        if target == nil { try await dialogue.confirm(question, else: "Aborted cluster \(noun)") }
    }

    private mutating func checkSource(_ session: ControlSession) async throws(ControlError) {
        let check = await SourceCheck.afterCatchingUp(in: view, session)
        if let lsn = check.target?.lsn, lsn != target?.lsn {
            session.terminal.printLine("The source is demoted, and all of its WAL has arrived (up to \(lsn)).")
            if !check.hostErrors.isEmpty {
                session.terminal.printError("WARNING: Some of the source's hosts were not checked:\(check.hostErrors)")
            }
        }
        target = check.target
        if check.wouldShareSubscriptions {
            throw .failed(
                """
                The cluster was not promoted, because its subscriptions would take changes from the source, which is accepting \
                writes. HINT: Demote the source. For a drill, run "patronictl edit-config -p \
                max_logical_replication_workers=0", and restart the members.
                """)
        }
        guard let risk = check.risk else { return }
        if requiresNoLoss { throw .failed("The cluster was not promoted. \(risk)") }
        session.terminal.printError("WARNING: \(risk)")
    }

    /// The leader can change between the check and the promotion.
    private func reportLoss(in promoted: Cluster, _ session: ControlSession) throws(ControlError) {
        guard let target else { return }
        if promoted.leaderName == view.leaderName { return session.terminal.printLine("No commit was lost.") }
        let text = """
            The leader changed during the promotion. Commits were lost if "patronictl history" shows a promotion \
            before LSN \(target.lsn.number).
            """
        if requiresNoLoss { throw .failed(text) }
        session.terminal.printError("WARNING: \(text)")
    }

    func firstStep(for member: Member, _ session: ControlSession) -> ChangeStep {
        var body: JSONObject = ["standby_cluster": section]
        if view.cluster.configuration?.values[PromotionTarget.key] != nil { body[PromotionTarget.key] = JSON.null }
        if requiresNoLoss, let target { body[PromotionTarget.key] = target.json }
        return .send(MemberRequest(method: .patch, endpoint: "config", body: body))
    }

    func step(after reply: Reply, _ session: ControlSession) async throws(ControlError) -> ChangeStep {
        guard reply.status == 200 else { throw error(because: "/config PATCH \(reply.details)") }
        let last = try await waitForCompletion(session)
        if requiresNoLoss, let leader = last.cluster.leaderMember {
            _ = try? await session.send(.patch, "config", to: leader, body: [PromotionTarget.key: .null])
        }
        session.printTimestamped("cluster is successfully \(verb)d", digits: 0)
        session.showMembers(last)
        try reportLoss(in: last.cluster, session)
        return .finish
    }

    /// Writes are unavailable between the two commands of a site switchover, so the result is polled frequently.
    private func waitForCompletion(_ session: ControlSession) async throws(ControlError) -> ClusterView {
        var nextMessageAt = session.time.now
        return try await session.poll(view, every: .milliseconds(200)) { current throws(ControlError) in
            guard let progress = progress(of: current.cluster) else { return true }
            if session.time.now >= nextMessageAt {
                session.printTimestamped(progress, digits: 0)
                nextMessageAt = session.time.now + .seconds(1)
                try await failIfBlocked(in: current, session)
            }
            return false
        }
    }

    private func failIfBlocked(in current: ClusterView, _ session: ControlSession) async throws(ControlError) {
        if requiresNoLoss, current.leaderName == nil {
            throw .failed(
                """
                The leader failed during the promotion. A member that lacks WAL of the source does not take over, \
                unless it runs Patroni or an older release. HINT: Run "patronictl why".
                """)
        }
        guard isDemotion, let former = current.cluster.member(view.leaderName), former.state == .stopped,
            let problem = ReportedMemberProblem(
                page: await session.fetchJSON("why", from: former, within: .seconds(1))),
            problem.needsReinit
        else { return }
        throw .failed("The cluster is demoted, but member \"\(former.name)\" cannot replicate: \(problem.text)")
    }

    func handle(_ failure: HTTPFailure, from member: Member, _ session: ControlSession) throws(ControlError) {
        throw error(because: "\(failure)")
    }

    func conclude(_ session: ControlSession) throws(ControlError) {
        throw error(because: "the leader's REST API address is not in the DCS")
    }

    private func error(because reason: String) -> ControlError {
        .failed("Failed to \(verb) \(view.scope) cluster: \(reason)")
    }

    /// Describes the state of an incomplete change, and returns nil for a complete one. A demotion stops the former
    /// leader's PostgreSQL, so it is complete only when that member is running again.
    private func progress(of cluster: Cluster) -> String? {
        let (leader, former) = (cluster.leaderMember, cluster.member(view.leaderName))
        if leader?.role == leaderRole, leader?.state == .running, !isDemotion || former?.state == .running {
            return nil
        }
        var fields = [
            "cluster is unlocked: \(cluster.isLeaderLockFree ? "True" : "False")",
            "leader role: \(leader?.role?.rawValue ?? "None")", "leader state: \(leader?.state?.rawValue ?? "None")",
        ]
        if isDemotion, let leader, leader.name != view.leaderName, let state = former?.state {
            fields.append("previous leader state: '\(state.rawValue)'")
        }
        return fields.joined(separator: ", ")
    }
}
