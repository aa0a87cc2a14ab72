// The change that `failover` and `switchover` plan: a request to move the leader lock to another member.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniSupport

struct Handover: ClusterChange {
    /// The cluster, or one group of a Citus cluster.
    let view: ClusterView
    /// The leader that steps down in a switchover. It is nil in a failover.
    var leader: MemberName?
    var schedule: ScheduledTime?
    private let site: Site?
    private var candidate: Member?
    /// The candidate as the operator entered it. The REST API receives an empty name as such, and not as null.
    private var candidateText: String?

    var order: FailoverRequest {
        FailoverRequest(leader: leader, candidate: candidate?.name, scheduledAt: schedule, site: site)
    }
    var recipients: [Member] { view.cluster.member(view.leaderName ?? candidate?.name).map { [$0] } ?? [] }
    private var operation: String { order.isSwitchover ? "switchover" : "failover" }

    /// Reads and shows the cluster, and checks the options against it.
    init(of clusterName: String?, group: GroupOption, candidate: String?, site: String?, _ dialogue: Dialogue)
        async throws(ControlError)
    {
        let session = dialogue.session
        let scope = try session.resolveScope(clusterName)
        if candidate != nil, site != nil { throw .failed("--candidate and --site are mutually exclusive options") }
        var view = try await session.readCluster(scope: scope, group: group.number)
        session.showMembers(view, heading: "Current cluster topology\n")
        while case .allGroups = view.groupSelection {
            if dialogue.isForced { throw .failed(GroupOption.missingGroupMessage) }
            let answer = try await session.terminal.prompt("Citus group")
            if let number = Int(answer) {
                view = try await session.readCluster(scope: scope, group: number)
            } else {
                session.terminal.printLine("Error: '\(answer)' is not a valid integer.")
            }
        }
        if let site, !view.cluster.sites.contains(where: { $0.text == site }) {
            throw .failed("Site \(site) does not exist in cluster \(scope)")
        }
        self.view = view
        self.site = Site(named: site)
        candidateText = candidate
    }

    /// Prompts for a candidate unless there is one, and returns that member, or nil if the operator names none.
    mutating func chooseCandidate(_ dialogue: Dialogue) async throws(ControlError) -> Member? {
        let eligible = view.members(.replica).filter { $0.isEligibleForPromotion && (site == nil || $0.site == site) }
        if eligible.isEmpty { throw .failed("No candidates found to \(operation) to") }
        let names = JSON.array(eligible.map(\.name).sorted().map { .string($0.text) })
        candidateText = try await dialogue.value(of: candidateText, orAsk: "Candidate \(names.pythonText)")
        guard let name = candidateText, !name.isEmpty else { return nil }
        candidate = eligible.first { $0.name.text == name }
        if let candidate { return candidate }
        if name == view.leaderName?.text {
            throw .failed("Member \(name) is already the leader of cluster \(view.scope)")
        }
        let place = (site.map { "site \($0) of " } ?? "") + "cluster \(view.scope)"
        throw .failed("Member \(name) does not exist in \(place) or is tagged as nofailover")
    }

    func confirm(_ dialogue: Dialogue) async throws(ControlError) {
        let demotion = view.leaderName.map { ", demoting current leader \($0)" } ?? ""
        let action =
            schedule.map { "schedule \(operation) of cluster \(view.scope) at \($0.iso8601Text)" }
            ?? "\(operation) cluster \(view.scope)"
        try await dialogue.confirm(
            "Are you sure you want to \(action)\(demotion)?",
            else: schedule == nil ? "Aborting \(operation)" : "Aborting scheduled \(operation)")
    }

    func firstStep(for member: Member, _ session: ControlSession) -> ChangeStep {
        var body: JSONObject = ["candidate": JSON(candidateText)]
        body["leader"] = leader.map { .string($0.text) }
        body["scheduled_at"] = schedule.map { .string($0.iso8601Text) }
        body["site"] = order.site.map { .string($0.text) }
        return .send(MemberRequest(method: .post, endpoint: operation, body: body, timeout: .seconds(600)))
    }

    func step(after reply: Reply, _ session: ControlSession) async throws(ControlError) -> ChangeStep {
        if reply.request.endpoint == "switchover", reply.status == 501,
            reply.text.contains("Server does not support this operation")
        {
            var request = reply.request
            request.endpoint = "failover"
            return .send(request)
        }
        if let message = await successMessage(for: reply, session) {
            let current = try await session.refresh(view)
            session.printTimestamped(message)
            session.showMembers(current)
        } else {
            let title = order.isSwitchover ? "Switchover" : "Failover"
            session.terminal.printLine("\(title) failed, details: \(reply.status), \(reply.text)")
            // The hint has its own line, because scripts parse the failure line.
            if let hint = hint(forRefusal: reply.text) { session.terminal.printLine(hint) }
        }
        return .finish
    }

    func handle(_ failure: HTTPFailure, from member: Member, _ session: ControlSession) {
        session.logger.error("\(failure)")
    }

    func conclude(_ session: ControlSession) async throws(ControlError) {
        // A switchover depends on the unreachable leader, so it would prolong the outage that the failover ends.
        if order.isSwitchover, let pending = try await session.refresh(view).cluster.failover, !pending.isSwitchover,
            let candidate = pending.candidate
        {
            throw .failed("the leader is unreachable, and a failover to \"\(candidate)\" is pending")
        }
        try await session.writeFailoverKey(
            order, ifVersion: nil, in: view, notice: "Could not \(operation) using Patroni api, falling back to DCS")
        session.showMembers(view)
    }

    /// Returns nil if the handover failed. A failure without a reason is verified in the DCS: Patroni reads ZooKeeper
    /// one key at a time, and reports a failure if the candidate takes the lock and removes the request during a read.
    private func successMessage(for reply: Reply, _ session: ControlSession) async -> String? {
        if reply.status == 200 || reply.status == 202 { return reply.text }
        guard reply.status == 503, reply.text.lowercased() == "\(operation) failed",
            let holder = try? await session.refresh(view).leaderName,
            holder != view.leaderName, order.candidate == nil || order.candidate == holder
        else { return nil }
        return "Successfully \(order.isSwitchover ? "switched" : "failed") over to \"\(holder)\""
    }

    private func hint(forRefusal text: String) -> String? {
        let standbys = view.cluster.sync.standbys.sorted().map(\.text)
        let requiresStandby =
            text == "candidate name does not match with sync_standby" || site != nil && text.hasSuffix("sync_standby")
        guard requiresStandby, !standbys.isEmpty else { return nil }
        return "HINT: The candidate must be a synchronous standby: \(standbys.joined(separator: ", "))"
    }
}
