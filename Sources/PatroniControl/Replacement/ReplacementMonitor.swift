// Starts and cancels a restore or a major upgrade, and reports its progress.

import PatroniClusterModel
import PatroniDCSCore
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// The texts with which a command reports the end of a plan.
protocol MonitoredPlan: ReplacementPlan {
    var successMessage: String { get }
    /// Why a committed plan cannot be cancelled.
    var abortRefusal: Finding { get }
    /// What an unsuccessful plan leaves, as in "the cluster keeps its data".
    static var unchangedState: String { get }
}

struct ReplacementMonitor<Plan: MonitoredPlan> {
    let operations: OperationDCS
    private let dcs: any DCSClient
    private let session: ControlSession

    /// How long the command waits while the plan makes no progress.
    private static var stallTimeout: Duration { .seconds(90) }

    init(_ view: ClusterView, _ session: ControlSession) throws(ControlError) {
        dcs = try session.dcsClient(scope: view.scope, group: view.groupSelection.group)
        (operations, self.session) = (OperationDCS(dcs, time: session.time), session)
    }

    /// `checked` is the stored plan at the time of the precheck.
    func start(_ plan: Plan, after checked: Plan?) async throws(ControlError) {
        let claim = try await session.claim(Plan.kind, in: operations)
        do { try await operations.submit(plan, after: checked, under: claim) } catch {
            let hint = error.hint ?? "Run \"patronictl \(Plan.key) --continue\" to see the current state."
            throw .failed("could not start the \(Plan.key): \(error.message)\nHINT: \(hint)")
        }
        try await printProgressUntilFinished(plan)
    }

    func cancel() async throws(ControlError) {
        do { try await operations.cancelPlan { (plan: Plan) in plan.abortRefusal } } catch {
            throw .failed(error.multilineText)
        }
        session.terminal.printLine(
            "The \(Plan.key) was cancelled, and \(Plan.unchangedState). If the primary was stopped, it will restart.")
    }

    /// Prints each step until the plan ends or stalls. Interrupting the command does not affect the plan.
    func printProgressUntilFinished(_ first: Plan) async throws(ControlError) {
        if first.isInProgress {
            session.terminal.printLine(
                """
                The \(Plan.key) continues if you interrupt this command. Use --continue to resume monitoring, or \
                --abort to cancel it.
                """)
        }
        var (downtime, failures) = (WriteDowntimeTracker(first), ReplicaFailures())
        var (printed, stall, lastProgress) = ("", "", session.time.now)
        while session.time.now - lastProgress < Self.stallTimeout {
            stall = "the DCS is unreachable"
            if let cluster = try? await dcs.readLatestCluster(by: session.deadline()) {
                guard var plan = Plan.stored(in: cluster), plan.isSameRequest(as: first) else {
                    throw .failed(
                        "the \(Plan.key) plan was replaced by a later one, or removed from the DCS\nHINT: Run \"patronictl why\"."
                    )
                }
                plan = await completeIfRebuilt(plan, in: cluster)
                if plan.statusMessage != printed, plan.leader != nil || !plan.isInProgress {
                    printed = plan.statusMessage
                    session.terminal.printLine("\(LocalTime.timeOfDay(session.now))  \(printed)")
                }
                downtime.observe(plan, at: session.time.now)
                if downtime.isOngoing, !plan.blocksWrites, await session.acceptsWrites(cluster),
                    let text = downtime.finishAndDescribe(at: session.time.now)
                {
                    session.terminal.printLine(text)
                }
                if !plan.isInProgress, !downtime.isOngoing { return try await finish(plan) }
                try await checkReplicas(of: cluster, after: plan, &failures)
                if let reason = Self.stallReason(plan, in: cluster) {
                    stall = reason
                } else {
                    lastProgress = session.time.now
                }
            }
            await session.time.sleep(until: session.deadline(.milliseconds(250)))
        }
        throw .failed(
            """
            the \(Plan.key) is stalled: \(stall)
            HINT: Run "patronictl why". The \(Plan.key) resumes automatically once the problem is fixed. Run \
            "patronictl \(Plan.key) --continue" to monitor it.
            """)
    }

    /// Ends a restore without waiting for the leader's next cycle, so that the operator's next command can start.
    private func completeIfRebuilt(_ plan: Plan, in cluster: Cluster) async -> Plan {
        guard Plan.kind == .restore, plan.commonStep == .rebuild, !plan.awaitsReplicas(in: cluster) else { return plan }
        let done = plan.advanced(to: .done)
        return await dcs.write(done, over: plan, by: session.deadline()).isWritten ? done : plan
    }

    /// Prints the errors of the replicas that the plan is waiting for. Throws if all of them keep failing.
    private func checkReplicas(of cluster: Cluster, after plan: Plan, _ failures: inout ReplicaFailures)
        async throws(ControlError)
    {
        guard plan.commonStep == .rebuild, plan.awaitsReplicas(in: cluster),
            failures.beginPollIfDue(at: session.time.now),
            let start = cluster.restore?.switches.last?.time
        else { return }
        let waiting = cluster.membersAwaitingRestoredData
        for member in waiting {
            let why = await session.fetchJSON("why", from: member, within: .seconds(3))
            if let line = failures.observe(why, of: member.name, since: start) { session.terminal.printLine(line) }
        }
        guard waiting.allSatisfy({ failures.keepsFailing($0.name) }) else { return }
        try reportResult(plan)
        throw .failed(
            """
            the primary has been restored, but \(waiting.map(\.name.text).joinedAsList("and")) could not be reinitialized
            HINT: Fix the problem shown above. The agent retries automatically.
            """)
    }

    /// Returns what the plan is waiting for, or nil if a member is working on it.
    static func stallReason(_ plan: Plan, in cluster: Cluster) -> String? {
        let isCloning = cluster.members.contains { $0.state == .creatingReplica || $0.state == .starting }
        switch plan.commonStep {
        case .prepare, .stop, .convert:
            if cluster.leaderMember?.isPaused == true { return "the cluster is in maintenance mode" }
            return cluster.leaderName == nil || plan.leader == nil ? "no leader is working on it" : nil
        case .activate: return plan.problem ?? (cluster.leaderName == plan.leader ? nil : plan.missingLeaderMessage)
        case .rebuild where plan.awaitsReplicas(in: cluster):
            let names = cluster.membersAwaitingRestoredData.map(\.name.text).joinedAsList("and")
            return isCloning ? nil : "the primary has been restored, but not \(names)"
        case .rebuild: return cluster.leaderName == nil ? "the cluster has no leader" : nil
        // In strict synchronous mode, commits wait for the first replica.
        case .done, .failed, .cancelled: return isCloning ? nil : "the cluster is not accepting writes"
        }
    }

    private func finish(_ plan: Plan) async throws(ControlError) {
        if let upgrade = plan as? MajorUpgrade, upgrade.isCommitted {
            await session.printLinkOutcomes(of: upgrade) { try? await dcs.readLatestCluster(by: session.deadline()) }
        }
        try reportResult(plan)
    }

    private func reportResult(_ plan: Plan) throws(ControlError) {
        guard plan.isCommitted else { throw .failed("the \(Plan.key) did not complete, and \(Plan.unchangedState)") }
        session.terminal.printLine(plan.successMessage)
    }
}

extension ControlSession {
    func claim(_ kind: ClusterOperation.Kind, in dcs: OperationDCS) async throws(ControlError) -> OperationClaim {
        do {
            return try await OperationClaim.acquire(ClusterOperation(kind, command: "patronictl"), in: dcs) {
                terminal.printLine($0)
            }
        } catch { throw .failed("could not start the \(kind.name): \(error.multilineText)") }
    }
}
