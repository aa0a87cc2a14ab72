// The change that `pause` and `resume` plan: turning maintenance mode on or off.

import PatroniClusterModel
import PatroniHTTP
import PatroniPlatform
import PatroniSupport

/// Any member can change the mode, so the first one that responds decides the result.
struct MaintenanceModeChange: ClusterChange {
    let view: ClusterView
    let pauses: Bool
    let waits: Bool
    var isForced = false
    var hasCheckedSplitBrainRisk = false
    /// Until this time, the request is repeated if it conflicts with another client's configuration change.
    var retryDeadline = Moment(nanoseconds: 0)

    var recipients: [Member] { view.membersWithAPILeaderFirst }
    private var command: String { pauses ? "pause" : "resume" }

    mutating func firstStep(for member: Member, _ session: ControlSession) async throws(ControlError) -> ChangeStep {
        // A leader that handles the request can reach the DCS, so there is a risk only if another member is needed.
        if !pauses, member.name != view.leaderName, !hasCheckedSplitBrainRisk {
            hasCheckedSplitBrainRisk = true
            try await confirmSplitBrainRisk(session)
        }
        retryDeadline = session.deadline(.seconds(10))
        return .send(MemberRequest(method: .patch, endpoint: "config", body: ["pause": pauses ? .bool(true) : .null]))
    }

    func step(after reply: Reply, _ session: ControlSession) async throws(ControlError) -> ChangeStep {
        switch reply.status {
        case 200:
            let lagging = waits ? try await waitForMembers(session) : []
            let seconds = view.settings.loopWait.wholeSeconds
            session.terminal.printLine(
                lagging.isEmpty
                    ? "Success: cluster management is \(pauses ? "paused" : "resumed")"
                    : "\(lagging.nameList) members didn't recognized pause state after \(seconds) seconds")
            return .finish
        case 409 where session.time.now < retryDeadline:
            await session.time.sleep(until: session.deadline(.milliseconds(300)))
            return .send(reply.request)
        default:
            session.terminal.printLine("Failed: \(command) cluster management \(reply.details)")
            throw .failed("could not \(command) the cluster")
        }
    }

    func handle(_ failure: HTTPFailure, from member: Member, _ session: ControlSession) {
        session.warnAboutUnreachable(member, failure)
    }

    func conclude(_ session: ControlSession) throws(ControlError) {
        throw .failed("Can not find accessible cluster member")
    }

    /// Returns the members that have not applied the mode within one HA loop cycle. A member that has stopped updating
    /// its key is not returned (CTL-133).
    private func waitForMembers(_ session: ControlSession) async throws(ControlError) -> [Member] {
        func lagging(in cluster: Cluster) -> [Member] {
            cluster.members.filter { $0.isPaused != pauses && view.cluster.member($0.name)?.apiURL != nil }
        }
        session.terminal.printLine("'\(command)' request sent, waiting until it is recognized by all nodes")
        let deadline = session.deadline(view.settings.loopWait + .seconds(1))
        let last = try await session.poll(view) { lagging(in: $0.cluster).isEmpty || session.time.now >= deadline }
        return lagging(in: last.cluster).filter { !view.cluster.members.contains($0) }
    }

    /// Warns about a risk of split-brain and prompts for confirmation. Without a terminal, it requires `--force`.
    private func confirmSplitBrainRisk(_ session: ControlSession) async throws(ControlError) {
        guard let (problem, isElectionPostponed) = await FormerPrimaryCheck.splitBrainRisk(in: view, session) else {
            return
        }
        session.terminal.printError(
            """
            WARNING: resuming might cause split-brain: \(problem).
            A primary that cannot reach the DCS stays in maintenance mode and continues to accept writes after \
            another member is promoted. So does a primary whose agent is not running.
            HINT: Make sure that PostgreSQL is stopped on the former primary, or that its agent is running and can \
            reach the DCS.
            """)
        if isForced { return }
        guard session.terminal.isInteractive else {
            if isElectionPostponed { return }
            throw .failed("the cluster was not resumed\nHINT: If the former primary is stopped, add --force.")
        }
        try await session.terminal.requireConfirmation(
            "Are you sure you want to resume cluster \(view.scope)?", else: "Aborting resume")
    }
}
