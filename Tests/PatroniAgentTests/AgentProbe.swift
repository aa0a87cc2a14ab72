// Inspects and drives the components of an agent from a test.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import TestSupport
import Testing

@testable import PatroniLoop

struct AgentProbe: Sendable {
    private let agent: Agent

    init(_ agent: Agent) { self.agent = agent }

    var lease: LeaderLease { get async { await agent.withComponents { $1.state.lease.current } } }
    var settings: ClusterSettings { get async { await agent.withComponents { $1.state.config.settings } } }
    var serverStatus: ServerStatus { get async { await agent.withComponents { $1.state.postgres.status } } }
    var job: RunningJob? { get async { await agent.withComponents { $1.state.jobs.current } } }
    var uncollectedOutcome: JobOutcome? {
        get async { await agent.withComponents { $1.services.jobRunner.uncollectedResult?.outcome } }
    }
    var scheduledRestart: ScheduledRestart? {
        get async { await agent.withComponents { $1.state.requests.scheduledRestart } }
    }
    var wakeUpCause: WakeUpSignal.Cause? {
        get async { await agent.withComponents { $1.state.rateLimiter.wakeUpCause } }
    }
    var lastReason: Reason? { get async { await agent.withComponents { $1.cycle.cycleReporter.lastReason } } }

    func runCycle() async -> HACycle.Result { await agent.withComponents { await $1.cycle.haCycle.run(isolation: $0) } }

    func perform(_ action: Action, because reason: Reason) async -> CycleStepResult {
        await agent.withComponents { await $1.cycle.actionExecutor.perform(action, because: reason, isolation: $0) }
    }

    @discardableResult
    func start(_ job: Job) async -> PendingValue<JobOutcome>? {
        await agent.withComponents { $1.operations.jobDispatcher.start(job, isolation: $0) }
    }

    func cancelJob() async { _ = await agent.withComponents { await $1.services.jobRunner.cancel(isolation: $0) } }

    @discardableResult
    func releaseLock() async -> WriteOutcome {
        await agent.withComponents { await $1.leadership.leaseKeeper.release(lastLSN: nil, isolation: $0) }
    }

    func handleScheduledRestart() async -> Duration? {
        await agent.withComponents { $1.control.requestExecutor.handleScheduledRestart(isolation: $0) }
    }

    func prepareForPrimaryStart() async {
        await agent.withComponents { await $1.leadership.syncReplication.prepareForPrimaryStart(isolation: $0) }
    }

    /// Changes the dynamic configuration in this agent only, without a write to the DCS.
    func configure(_ changes: JSONObject) async {
        let isAdopted = await agent.withComponents { _, loop in
            var values = loop.state.config.layered.dynamic
            _ = values.apply(patch: changes)
            return loop.state.config.adopt(StoredConfiguration(values: values, version: KeyVersion(0)))
        }
        #expect(isAdopted)
    }
}
