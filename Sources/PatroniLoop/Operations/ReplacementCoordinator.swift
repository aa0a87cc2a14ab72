// Executes the steps of the `DataReplacement` state machine.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization

final class ReplacementCoordinator<Plan: ReplacementPlan> {
    private final class Progress: Sendable { let text = Mutex<String?>(nil) }

    private let config: ActiveConfiguration
    private let postgres: PostgresStateCache
    private let jobs: JobStatus
    private let requests: RequestQueue
    private let plans: ReplacementPlanClient<Plan>
    private let checks: ReplacementChecks
    private let activator: DataActivator<Plan>
    private let links: ReplicaLinkCoordinator
    private let lifecycle: PostgresLifecycle
    private let checkpointer: Checkpointer
    private let replacer: any DataReplacing<Plan>
    private let postmaster: any PostmasterControl
    private let time: any TimeSource

    init(
        config: ActiveConfiguration, postgres: PostgresStateCache, jobs: JobStatus, requests: RequestQueue,
        plans: ReplacementPlanClient<Plan>, checks: ReplacementChecks, activator: DataActivator<Plan>,
        links: ReplicaLinkCoordinator, lifecycle: PostgresLifecycle, checkpointer: Checkpointer,
        replacer: any DataReplacing<Plan>,
        postmaster: any PostmasterControl, time: any TimeSource
    ) {
        (self.config, self.postgres, self.jobs, self.requests) = (config, postgres, jobs, requests)
        (self.plans, self.checks, self.activator, self.lifecycle) = (plans, checks, activator, lifecycle)
        (self.checkpointer, self.replacer, self.postmaster, self.time) = (checkpointer, replacer, postmaster, time)
        self.links = links
    }

    /// Runs the steps of a job on the stored plan. It does nothing if the rules have decided on an outdated plan.
    func run(_ replacement: DataReplacement, isolation: isolated any Actor = #isolation) async throws(JobFailure) {
        guard let plan = Plan.stored(in: try await plans.readCluster()) else { return }
        if replacement == .switching, !plan.isUncommitted || !plan.blocksWrites || plan.leader != config.memberName {
            return
        }
        try await run(replacement, on: plan)
    }

    func run(_ replacement: DataReplacement, on plan: Plan, isolation: isolated any Actor = #isolation)
        async throws(JobFailure)
    {
        var (replacement, stored, next) = (replacement, plan, plan)
        let isBackgroundWork = jobs.isIdle
        while true {
            if case .finished(let failure) = replacement.step {
                if let failure { throw JobFailure(failure) }
                return
            }
            do throws(JobFailure) {
                try await execute(replacement.step, &stored, &next)
                replacement.record(.succeeded)
            } catch {
                let isStopping = requests.isClosed || isBackgroundWork && (!jobs.isIdle || !postgres.status.isPrimary)
                replacement.record(isStopping ? .interrupted(error.explanation) : .failed(error.explanation))
            }
        }
    }

    /// `stored` is the plan in the DCS. `next` also has the results that have not been written yet.
    private func execute(
        _ step: DataReplacement.Step, _ stored: inout Plan, _ next: inout Plan,
        isolation: isolated any Actor = #isolation
    ) async throws(JobFailure) {
        switch step {
        case .claimOperation: try await plans.claimOperation(for: stored)
        case .beginAttempt: try await plans.update(&stored, to: stored.startingAttempt(by: config.memberName))
        case .stage: next = try await stage(&stored)
        case .checkpoint: await checkpointer.checkpointBeforeStop { jobs.isIdle }
        case .announce(let step): try await plans.update(&stored, to: next.advanced(to: step))
        case .verifyStagedData:
            guard stored.canSwitch(to: await replacer.stagingState()) else { throw JobFailure("no data is staged") }
        case .prepareStop: try await replacer.prepareStop()
        case .stopPrimary where Plan.kind == .upgrade:
            try await postmaster.stopForUpgrade(keepingWALSendersOf: plans.memberNames)
        case .stopPrimary: try await postmaster.stop(.fast, by: nil)
        case .convert:
            next = try await perform(for: &stored) { [replacer, plan = stored] _ throws(JobFailure) in
                try await replacer.convert(plan)
            }
            if let upgrade = next as? MajorUpgrade { next = await links.choosingReserve(for: upgrade) as? Plan ?? next }
        case .commit: try await plans.update(&stored, to: next)
        case .activate:
            try await postmaster.stop(.immediate, by: time.now + config.settings.retryTimeout)
            try await activator.activate()
        case .startPrimary:
            try JobToken.current.requireLeadership(at: time.now)
            try await lifecycle.start(.primary)
        case .complete: try await plans.update(&stored, to: await replacer.complete(stored).advanced(to: .done))
        case .reset: try await plans.update(&stored, to: stored.reset())
        case .recordFailure(let reason):
            try await plans.update(&stored, to: stored.advanced(to: .failed, problem: reason))
        case .recordProblem(let reason):
            guard stored.commonStep == .activate, stored.leader == config.memberName, stored.problem != reason else {
                return
            }
            await plans.write(stored.advanced(to: .activate, problem: reason), over: stored)
        case .finished: break
        }
    }

    /// Returns the plan with the description of the staged data.
    private func stage(_ stored: inout Plan) async throws(JobFailure) -> Plan {
        if let obstacle = await checks.localObstacle(to: Plan.kind) { throw JobFailure(obstacle.text) }
        let reserved = try await plans.reserveTimeline(atLeast: postgres.status.running?.timeline?.next ?? Timeline(2))
        let staged = try await perform(for: &stored) {
            [replacer, plan = stored, backup = config.local.backup] progress throws(JobFailure) in
            try await replacer.stage(plan, timeline: reserved, backup, progress: progress)
        }
        // The reserved ID was skipped if the archive already had it.
        if staged.timeline > reserved { _ = try await plans.reserveTimeline(atLeast: staged.timeline) }
        var plan = stored
        plan.recordStaging(on: staged.timeline, progress: staged.summary)
        return plan
    }

    /// Runs a long step and publishes its progress. The step is cancelled as soon as its attempt cannot continue, so
    /// that an abort does not wait for a tool.
    private func perform<Value: Sendable>(
        for stored: inout Plan,
        _ work: @escaping @Sendable (_ progress: @escaping @Sendable (String) -> Void) async throws(JobFailure) -> Value
    ) async throws(JobFailure) -> Value {
        let (progress, outcome) = (Progress(), PendingValue<Result<Value, JobFailure>>())
        let task = Task {
            let report: @Sendable (String) -> Void = { text in progress.text.withLock { $0 = text } }
            outcome.resolve(await Result.of { () async throws(JobFailure) in try await work(report) })
        }
        var nextReport = time.now + .seconds(1)
        while true {
            if let result = await outcome.value(by: time.now + .milliseconds(200), time: time) {
                return try result.get()
            }
            let isPaused = config.settings.isPaused && stored.commonStep == .prepare
            if await plans.isSuperseded(stored) || isPaused || requests.isClosed || Task.isCancelled {
                task.cancel()
                await task.value
                throw JobFailure(
                    isPaused ? "maintenance mode was enabled before the switch" : "the \(Plan.kind.name) was cancelled")
            }
            if time.now >= nextReport, let text = progress.text.withLock({ $0.take() }) {
                var next = stored
                next.recordStaging(on: nil, progress: text)
                try? await plans.update(&stored, to: next)
                nextReport = time.now + .seconds(5)
            }
        }
    }
}
