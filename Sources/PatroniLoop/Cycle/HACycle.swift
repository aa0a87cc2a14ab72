// One HA cycle: observe, decide and act until nothing is left to do, then publish the result.

import Logging
import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class HACycle {
    enum Result: Sendable {
        /// The cycle ended normally. `rerunAfter` is the delay until the next cycle, or nil to wait for `loop_wait`.
        case completed(rerunAfter: Duration?)
        /// The agent must exit, because continuing could cause damage.
        case halt(Reason, ShutdownSequence.Purpose)
    }

    private let config: ActiveConfiguration
    private let postgres: PostgresStateCache
    private let ruleState: RuleStateHolder
    private let jobs: JobStatus
    private let jobRunner: JobRunner
    private let fencing: FencingController
    private let suspension: SuspensionController
    private let cycleObserver: CycleObserver
    private let facts: FactFetcher
    private let actions: ActionExecutor
    private let cycleReporter: CycleReporter
    private let cycleFinisher: CycleFinisher
    private let upgrades: ReplacementSupervisor<MajorUpgrade>
    private let rules: [RuleTable]
    private let observer: (any AgentObserver)?
    private let time: any TimeSource
    private let log: Logger

    init(
        config: ActiveConfiguration, postgres: PostgresStateCache, ruleState: RuleStateHolder, jobs: JobStatus,
        jobRunner: JobRunner, fencing: FencingController, suspension: SuspensionController,
        cycleObserver: CycleObserver, facts: FactFetcher, actions: ActionExecutor, cycleReporter: CycleReporter,
        cycleFinisher: CycleFinisher, upgrades: ReplacementSupervisor<MajorUpgrade>, rules: [RuleTable],
        observer: (any AgentObserver)?, time: any TimeSource, log: Logger
    ) {
        self.config = config
        self.postgres = postgres
        self.ruleState = ruleState
        self.jobs = jobs
        self.jobRunner = jobRunner
        self.fencing = fencing
        self.suspension = suspension
        self.cycleObserver = cycleObserver
        self.facts = facts
        self.actions = actions
        self.cycleReporter = cycleReporter
        self.cycleFinisher = cycleFinisher
        self.upgrades = upgrades
        self.rules = rules
        self.observer = observer
        self.time = time
        self.log = log
    }

    private var me: MemberName { config.memberName }
    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    /// A job that has not touched the server is cancelled, because only the rules for an idle agent resume a primary.
    private func suspendIfFenced(isolation: isolated any Actor = #isolation) async -> Bool {
        if !jobs.isIdle, jobs.leavesServerRunning, ruleState.role == .primary, fencing.hasDeadlinePassed {
            await jobRunner.cancel()
        }
        return await suspension.suspendIfFenced()
    }

    func run(isolation: isolated any Actor = #isolation) async -> Result {
        jobRunner.collectFinishedJob()
        fencing.reportFencing()
        _ = await suspendIfFenced()
        var observation = await cycleObserver.observe()
        if await upgrades.resolveConvertedData() { return .completed(rerunAfter: .zero) }
        let wasSuspended = suspension.wasSuspended(since: min(postgres.observedAt, postgres.unresponsiveSince ?? now))
        ruleState.adjustHangTimer(cycleStart: observation.now, wasSuspended: wasSuspended, ttl: settings.ttl)
        if wasSuspended {
            postgres.recordSuspension()
            observation.serverUnresponsiveSince = nil
        }
        var cycle = DecisionCycle(observation, ruleState.current)
        var record = CycleRecord(observation: observation, ruleState: ruleState.current, steps: [])
        while true {
            if await suspendIfFenced() { return .completed(rerunAfter: .zero) }
            let verdict = cycle.nextVerdict(using: rules)
            observer?.didDecide(verdict, in: cycle)
            let start = now
            let stepResult: CycleStepResult
            switch verdict.decision {
            case .fetch(let request): stepResult = await facts.fetch(request)
            case .act(.startJob(let job), _)
            where !jobs.isIdle && jobs.current?.job != job && cycle.observation.job == nil:
                // This case should be unreachable, because jobs start only here and between cycles. End the cycle as a
                // precaution, so that the rules do not assume that the job has started.
                log.error("could not start task \"\(job.name)\": another task is running")
                ruleState.saveRuleState(from: cycle)
                return .completed(rerunAfter: .zero)
            case .act(let action, let reason): stepResult = await actions.perform(action, because: reason)
            case .endCycle(let reason, let rulesDelay):
                ruleState.saveRuleState(from: cycle)
                cycleReporter.logResult(reason)
                record.steps.append(CycleRecord.Step(verdict: verdict, began: start))
                cycleReporter.record(record, of: cycle, endedWith: reason)
                let maintenanceDelay = await cycleFinisher.finish(cycle)
                return .completed(rerunAfter: [rulesDelay, maintenanceDelay].compactMap(\.self).min())
            case .exitAgent(let reason), .exitLeavingPostgresUntouched(let reason):
                ruleState.saveRuleState(from: cycle)
                log.critical("\(reason.logLine(for: me))")
                record.steps.append(CycleRecord.Step(verdict: verdict, began: start))
                cycleReporter.record(record, of: cycle, endedWith: reason)
                return .halt(
                    reason,
                    verdict.decision == .exitLeavingPostgresUntouched(reason)
                        ? .neverJoinedCluster : .agentExitOrSwitchover)
            }
            let end = now
            record.steps.append(CycleRecord.Step(verdict: verdict, result: stepResult, began: start, took: end - start))
            cycle.record(stepResult, at: end)
            ruleState.saveRuleState(from: cycle)
        }
    }
}
