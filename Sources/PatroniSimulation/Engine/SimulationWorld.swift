// The state of one simulation run: the simulated cluster and its scheduled events.

import CSimulation
import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniLoop
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// Holds the simulated cluster, its environment and the virtual clock.
///
/// This is the only class that tasks share without compiler checks. The job queue in CSimulation runs all tasks of a
/// simulation on one thread, so they never access this class concurrently.
final class SimulationWorld: @unchecked Sendable {
    let plan: SimulationPlan
    let configurationCache: SimulatedConfigurationCache
    /// When the next DCS session expires, or nil if no alarm is set.
    var nextSessionExpiry: Moment?
    private(set) var now = Moment(nanoseconds: 1_000_000_000_000)
    var events = EventQueue()
    var trace = Trace()
    var statistics = SimulationStatistics()
    var violation: InvariantViolation?
    /// Whether the cluster has been healthy long enough for the simulation run to end before its planned duration.
    var canEndEarly = false
    /// The source of random delays for the network, disks and operators.
    var random: RandomSource
    var network: ModelNetwork
    var sites: ModelSites
    var dcs: ModelDCS
    var postgresServers: ModelPostgresServers
    var members: [SimulatedMember]
    var agentProcesses: [SimulatedAgentProcess] = []
    /// The elements of ``agentProcesses`` that are an operator's commands instead of agents.
    var commandProcesses: [SimulatedAgentProcess] = []
    var dcsFaults = ModelDCSFaults()
    /// The number of faults that have started and not ended.
    var activeFaults = 0
    /// The base backup from which members can be rebuilt without a leader.
    var repositoryBackup: ModelDataDirectory?
    var remoteSite = RemoteSite()
    var invariantChecker: InvariantChecker
    /// Pending actions, such as starting a fault. Each action runs once, the next time that its trigger event occurs.
    var triggers: [(on: TriggerEvent, action: () -> Void)] = []
    let startMoment: Moment
    /// The suspended tasks of dead agents. The simulator resumes these tasks until they finish, to release their
    /// memory.
    private var deadAgentTasks: [UnsafeContinuation<Void, Never>] = []
    /// The reply handlers of pending requests between members, by request ID. The handlers are not Sendable, so tasks
    /// capture only the request ID.
    var statusReplyHandlers: [Int: (PeerResponse?) -> Void] = [:]
    var failsafeReplyHandlers: [Int: (FailsafeReply.Response) -> Void] = [:]
    var lastRequestID = 0
    /// Each upgraded cluster as it was before it accepted clients.
    var upgradeBundles: [SystemIdentifier: ModelDataDirectory] = [:]

    init(_ plan: SimulationPlan, configurationCache: SimulatedConfigurationCache) {
        self.plan = plan
        self.configurationCache = configurationCache
        startMoment = now
        var source = RandomSource(seed: plan.seed)
        source.usesTypicalValues = plan.usesTypicalDurations
        random = source.fork()
        network = ModelNetwork(members: plan.members.count)
        dcs = ModelDCS()
        sites = ModelSites(dcsServers: plan.dcsServerSites)
        let names = plan.members.indices.map(SimulatedMember.name) + (plan.hasRemoteSite ? [RemoteSite.name] : [])
        var settings = ModelSettings()
        if plan.isApplicationIdle { settings.writeRate = 0 }
        settings.reportsEndOfLocalWAL = plan.injectedBug != .votesWithReplayedLSN
        postgresServers = ModelPostgresServers(
            names.map { ($0, Endpoint(host: $0.text, port: 5432)) }, settings: settings)
        members = plan.members.indices.map { SimulatedMember($0, plan.members[$0]) }
        invariantChecker = InvariantChecker(members: plan.members.count)
    }

    // MARK: Running

    /// Runs the whole simulation on the calling thread and releases all resources afterwards.
    func run() {
        csimulation_enter()
        defer { csimulation_leave() }
        schedulePlannedEvents()
        runReadyTasksAndCheckInvariants()
        let end = plan.end(from: startMoment)
        while processNextEvent(notAfter: end) {}
        if violation == nil { invariantChecker.checkFinalState(self) }
        statistics.simulatedTime = now - startMoment
        for agentProcess in agentProcesses where !agentProcess.isDead { kill(agentProcess) }
        runReadyTasks()
        for agentProcess in agentProcesses { agentProcess.releaseAgent() }
        events.removeAll()
        triggers = []
        dcsFaults.bufferedRequests = []
        statusReplyHandlers = [:]
        failsafeReplyHandlers = [:]
        statistics.traceHash = trace.hash
    }

    /// Processes the next event and all of its immediate effects. Returns false if there is no event before `end`.
    func processNextEvent(notAfter end: Moment) -> Bool {
        guard violation == nil, !canEndEarly, let next = events.nextEventTime, next <= end,
            let event = events.popFirst()
        else {
            return false
        }
        now = event.at
        statistics.events += 1
        event.action()
        runReadyTasksAndCheckInvariants()
        return true
    }

    /// Runs all tasks that are ready, then checks the invariants.
    func runReadyTasksAndCheckInvariants() {
        runReadyTasks()
        if violation == nil { invariantChecker.checkAfterStep(self) }
    }

    private func runReadyTasks() {
        statistics.executorJobs += csimulation_run()
        while !deadAgentTasks.isEmpty {
            let waiting = deadAgentTasks
            deadAgentTasks = []
            for ghost in waiting { ghost.resume() }
            statistics.executorJobs += csimulation_run()
        }
    }

    func schedule(after delay: Duration, _ action: @escaping () -> Void) { events.add(at: now + delay, action) }
    func schedule(at moment: Moment, _ action: @escaping () -> Void) { events.add(at: max(now, moment), action) }

    func recordViolation(_ invariant: Invariant, _ explanation: String) {
        guard violation == nil else { return }
        violation = InvariantViolation(
            seed: plan.seed, at: now - startMoment, invariant: invariant, explanation: explanation)
        trace.log(now, .simulator, "VIOLATION of invariant \(invariant.rawValue): \(explanation)")
    }

    /// Schedules the triggers that are waiting for this event.
    func fireTriggers(_ what: TriggerEvent) {
        guard !triggers.isEmpty else { return }
        let due = triggers.filter { $0.on == what }
        guard !due.isEmpty else { return }
        triggers.removeAll { $0.on == what }
        // Schedule the triggered actions as separate events. They do not interrupt the agent, but they run before the
        // agent's next event.
        for trigger in due { schedule(after: .zero, trigger.action) }
    }

    // MARK: Suspending agents

    /// Suspends the agent until a result arrives. `begin` receives the wait ID to pass to
    /// ``resumeTask(in:waitID:returning:)``.
    func wait<Value: Sendable>(_ agentProcess: SimulatedAgentProcess, otherwise: Value, begin: (Int) -> Void) async
        -> Value
    {
        if agentProcess.isDead {
            await yieldInDeadAgent(agentProcess)
            return otherwise
        }
        let number = agentProcess.allocateWaitID()
        return await withUnsafeContinuation { continuation in
            agentProcess.registerWait(
                waitID: number, PendingWait(continuation: continuation, resultIfAbandoned: otherwise))
            begin(number)
        }
    }

    /// Like `wait`, but returns immediately if the task is cancelled.
    func waitUnlessCancelled<Value: Sendable>(
        _ agentProcess: SimulatedAgentProcess, otherwise: Value, begin: (Int) -> Void
    ) async
        -> Value
    {
        if agentProcess.isDead || Task.isCancelled {
            await yieldInDeadAgent(agentProcess)
            return otherwise
        }
        let (number, place) = (agentProcess.allocateWaitID(), agentProcess.number)
        return await withTaskCancellationHandler {
            await withUnsafeContinuation { continuation in
                agentProcess.registerWait(
                    waitID: number, PendingWait(continuation: continuation, resultIfAbandoned: otherwise))
                begin(number)
            }
        } onCancel: {
            agentProcesses[place].takeWait(waitID: number)?.abandon()
        }
    }

    /// Schedules a timer that calls `ring` at `moment`. Returns a wait ID for cancelling the timer.
    func setAlarm(_ agentProcess: SimulatedAgentProcess, at moment: Moment, _ ring: @escaping @Sendable () -> Void)
        -> Int
    {
        let number = agentProcess.allocateWaitID()
        agentProcess.registerWait(waitID: number, SimulatedAlarm(onFire: ring))
        schedule(at: moment) { self.fireAlarm(of: agentProcess, waitID: number) }
        return number
    }

    private func fireAlarm(of agentProcess: SimulatedAgentProcess, waitID number: Int) {
        if agentProcess.isFrozen {
            return agentProcess.runOrDeferWhileFrozen { self.fireAlarm(of: agentProcess, waitID: number) }
        }
        agentProcess.takeWait(waitID: number)?.abandon()
    }

    /// Resumes the agent's task that is waiting on this wait ID, passing it `value`. Does nothing if the wait has
    /// already ended.
    func resumeTask<Value: Sendable>(in agentProcess: SimulatedAgentProcess, waitID number: Int, returning value: Value)
    {
        if agentProcess.isFrozen {
            return agentProcess.runOrDeferWhileFrozen {
                self.resumeTask(in: agentProcess, waitID: number, returning: value)
            }
        }
        guard let waitID = agentProcess.takeWait(waitID: number) as? PendingWait<Value> else { return }
        waitID.continuation.resume(returning: value)
    }

    /// Yields once in a task of a dead agent, so that the task can run to completion and release its memory.
    func yieldInDeadAgent(_ agentProcess: SimulatedAgentProcess) async {
        agentProcess.taskYieldsAfterDeath += 1
        if agentProcess.taskYieldsAfterDeath > 20_000 {
            // After this many yields the task will never finish, because it depends on a live agent. Leave it suspended
            // permanently.
            await withUnsafeContinuation { (_: UnsafeContinuation<Void, Never>) in }
        }
        // Yield through a continuation. `Task.yield()` would move the task to another thread, because it bypasses the
        // simulator's executor hook.
        await withUnsafeContinuation { deadAgentTasks.append($0) }
    }

    /// Suspends the agent until the global time `moment`, or until its task is cancelled.
    func sleep(_ agentProcess: SimulatedAgentProcess, until moment: Moment) async {
        await waitUnlessCancelled(agentProcess, otherwise: ()) { number in
            schedule(at: moment) { self.resumeTask(in: agentProcess, waitID: number, returning: ()) }
        }
    }

    /// Suspends the agent for `delay` while the rest of the simulation continues.
    func suspend(_ agentProcess: SimulatedAgentProcess, _ delay: Duration) async {
        await wait(agentProcess, otherwise: ()) { number in
            schedule(after: delay) { self.resumeTask(in: agentProcess, waitID: number, returning: ()) }
        }
    }
}

/// An event that can trigger a fault.
enum TriggerEvent: Hashable {
    case leaderLockRenewed(Int)
    case leaderLockAcquired(Int)
    case promotionSignalled(Int)
    case promoted(Int)
    case leaderLockReleased(Int)
    case stopRequested(Int)
    case syncKeyWritten(Int)
    /// A write that adds a name to `/sync` has reached the DCS.
    case syncStandbyAdded(Int)
    case standbyNamesSet(Int)
    /// Commits wait for fewer or different synchronous standbys than before.
    case synchronousStandbyDropped(Int)
    case serverStarted(Int)
    /// The cluster operations of this run have reached their nth step.
    case operationStep(Int)
}
