// Reads and updates the plan of a restore or a major upgrade, and the DCS keys that depend on it.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class ReplacementPlanClient<Plan: ReplacementPlan> {
    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let lease: LeaseStatus
    private let dcs: any DCSClient
    private let time: any TimeSource
    private let log: Logger

    init(
        config: ActiveConfiguration, cluster: ClusterCache, lease: LeaseStatus, dcs: any DCSClient,
        time: any TimeSource, log: Logger
    ) {
        (self.config, self.cluster, self.lease, self.dcs, self.time, self.log) = (
            config, cluster, lease, dcs, time, log
        )
    }

    var memberNames: [MemberName] { cluster.lastKnown?.members.map(\.name) ?? [] }

    private var me: MemberName { config.memberName }
    private var deadline: Moment { lease.dcsRequestDeadline() }

    /// Throws if the DCS has lost changes and no HA cycle has reconciled the plans yet.
    func readCluster() async throws(JobFailure) -> Cluster {
        let (known, stored) = (cluster.rollbackDetector, await Result.of(readLatest))
        switch stored {
        case .failure(let error): throw JobFailure("could not read the \(Plan.key) plan from the DCS: \(error)")
        case .success(let state) where known.hasSeenNewerState(than: state, config.settings):
            throw JobFailure("the DCS has lost recent changes")
        case .success(let state): return cluster.rollbackDetector.correctingPlans(in: state)
        }
    }

    private func readLatest() async throws(DCSError) -> Cluster { try await dcs.readLatestCluster(by: deadline) }

    /// Whether the attempt was cancelled or reset.
    func isSuperseded(_ attempt: Plan) async -> Bool {
        func isSuperseded(in state: Cluster?) -> Bool {
            guard let state else { return false }
            return Plan.stored(in: state).map { !$0.isSameAttempt(as: attempt) || !$0.isUncommitted } ?? true
        }
        // The cached state might predate the start of the attempt.
        guard isSuperseded(in: cluster.current) else { return false }
        return isSuperseded(in: try? await readCluster())
    }

    /// Whether `directory` has data that a plan has replaced. The timelines of a standby cluster are those of its
    /// source, so they are unrelated to a restore.
    func hasReplaced(_ directory: DataDirectoryState, in state: Cluster?) -> Bool {
        guard case .initialized(let control) = directory, Plan.kind == .upgrade || !config.settings.isStandbyCluster
        else { return false }
        return state.flatMap(Plan.current)?.hasReplaced(control) == true
    }

    // MARK: Writes by any member

    /// Makes one attempt to replace the stored plan.
    @discardableResult
    func write(_ plan: Plan, over stored: Plan) async -> Bool {
        let outcome = await dcs.write(plan, over: stored, by: deadline)
        cluster.recordWrite(plan, outcome)
        return outcome.isWritten
    }

    /// Returns why a replica with this data directory must not be promoted, or nil. An uncommitted plan is reset first,
    /// so that the former leader can no longer commit it.
    func promotionObstacle(for directory: DataDirectoryState, in state: Cluster?) async -> String? {
        if hasReplaced(directory, in: state) { return "a \(Plan.kind.name) has replaced this member's data" }
        guard let plan = state.flatMap(Plan.current), plan.isUncommitted, await !write(plan.reset(), over: plan)
        else { return nil }
        return "could not take over the unfinished \(Plan.kind.name): its plan has changed, or the DCS did not respond"
    }

    /// Corrects the keys that still describe the previous data. The leader's next cycles repeat a write that fails.
    func publishActivation(in state: Cluster) async {
        if let identifier = state.systemIdentifier, identifier != state.initialize.systemIdentifier {
            _ = await dcs.writeInitialize(identifier, by: deadline)
        }
        guard Plan.current(in: state)?.commonStep == .activate else { return }
        // Earlier releases restarted the timeline numbering in an upgrade, and their plans have no `oldTimeline`.
        if Plan.kind == .upgrade, state.upgrade?.oldTimeline == nil, state.history?.rows.isEmpty == false {
            _ = await dcs.writeHistory(TimelineHistory(rows: []), over: state.history, by: deadline)
        }
        if let request = state.failover, request.candidate != me,
            request.scheduledAt.map({ $0.time <= time.wallTime + config.settings.loopWait }) ?? true
        {
            log.warning("cancelling the pending \(request.operationName): no other member has the new data yet")
            _ = await dcs.writeFailover(nil, ifVersion: request.version, by: deadline)
        }
    }

    /// Whether this member is the leader in `state`, with a valid lease.
    func isLeader(in state: Cluster?) -> Bool { lease.isValid && state.map { $0.leaderName == me } ?? true }

    // MARK: Writes by the leader, which are repeated until the DCS confirms them

    private func retryAsLeader<Value>(_ attempt: (Cluster) async throws(JobFailure) -> Value?) async throws(JobFailure)
        -> Value
    {
        while true {
            let state = try? await readCluster()
            if Task.isCancelled { throw JobFailure("the \(Plan.kind.name) was interrupted") }
            guard isLeader(in: state) else { throw JobFailure("this member is no longer the leader") }
            if let state, let value = try await attempt(state) { return value }
            await time.sleep(until: time.now + .milliseconds(200))
        }
    }

    /// Replaces `current` with `next`. Throws if the stored plan has left the attempt or the step of `current`.
    func update(_ current: inout Plan, to next: Plan) async throws(JobFailure) {
        func matches(_ stored: Plan, _ plan: Plan) -> Bool {
            stored.isSameAttempt(as: plan) && stored.step == plan.step
        }
        let expected = current
        var wasSent = false
        try await retryAsLeader { state throws(JobFailure) -> Void? in
            let stored = Plan.stored(in: state)
            // The write might have succeeded even though its response was lost.
            if wasSent, let stored, matches(stored, next) { return () }
            guard let stored, matches(stored, expected) else {
                throw JobFailure("the \(Plan.key) plan in the DCS was changed by another member or an administrator")
            }
            wasSent = true
            return await write(next, over: stored) ? () : nil
        }
        if !matches(current, next) { log.warning("\(next.title): \(next.statusMessage)") }
        current = next
    }

    /// Claims the `operation` key, which an earlier release of `patronictl` does not do when it writes a plan.
    func claimOperation(for plan: Plan) async throws(JobFailure) {
        try await retryAsLeader { state throws(JobFailure) -> Void? in
            if let obstacle = state.obstacle(toRunningPlanOf: Plan.kind) { throw JobFailure(obstacle.message) }
            return await dcs.write(state.claim(for: plan).updated(), over: state.claim, by: deadline).isWritten
                ? () : nil
        }
    }

    /// Reserves a timeline ID that is at least `minimum` and higher than every ID in the DCS.
    func reserveTimeline(atLeast minimum: Timeline) async throws(JobFailure) -> Timeline {
        try await retryAsLeader { state in
            let newest = state.members.compactMap(\.timeline).reduce(state.newestTimeline, max)
            let timeline = max(minimum, newest.next)
            guard await dcs.claimTimeline(timeline, after: state.newestReservedTimeline, by: deadline).isWritten else {
                return nil
            }
            cluster.recordReservedTimeline(timeline)
            return timeline
        }
    }
}
