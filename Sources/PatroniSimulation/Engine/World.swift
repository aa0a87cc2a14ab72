// The state of one simulation run (a history): the simulated cluster and its scheduled events.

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
final class World: @unchecked Sendable {
    let plan: HistoryPlan
    let configurations: SimulatedConfigurationCache
    /// When the next DCS session expires, or nil if no alarm is set.
    var nextSessionExpiry: Moment?
    private(set) var now = Moment(nanoseconds: 1_000_000_000_000)
    var events = EventQueue()
    var trace = Trace()
    var statistics = Statistics()
    var violation: Violation?
    /// Whether the simulation run can end early because the rest of it would show nothing new.
    var isOver = false
    /// The source of random delays for the network, disks and operators.
    var random: RandomSource
    var network: ModelNetwork
    var dcs: ModelDCS
    var fleet: ModelFleet
    var members: [SimulatedMember]
    var incarnations: [Incarnation] = []
    var dcsFaults = ModelDCSFaults()
    /// The number of faults that have started and not ended.
    var activeFaults = 0
    var site = RemoteSite()
    var checks: InvariantChecker
    /// Pending actions, such as starting a fault. Each action runs once, the next time that its trigger event occurs.
    var triggers: [(on: TriggerEvent, action: () -> Void)] = []
    let startMoment: Moment
    /// The suspended tasks of dead agents that are running to completion.
    private var deadAgentTasks: [UnsafeContinuation<Void, Never>] = []
    /// The reply handlers of pending requests between members, by request ID. The handlers are not Sendable, so tasks
    /// capture only the request ID.
    var statusReplyHandlers: [Int: (PeerResponse?) -> Void] = [:]
    var failsafeReplyHandlers: [Int: (FailsafeReply.Response) -> Void] = [:]
    var lastRequestID = 0

    init(_ plan: HistoryPlan, configurations: SimulatedConfigurationCache) {
        self.plan = plan
        self.configurations = configurations
        startMoment = now
        var source = RandomSource(seed: plan.seed)
        source.usesTypicalValues = plan.usesTypicalValues
        random = source.fork()
        network = ModelNetwork(members: plan.members.count)
        dcs = ModelDCS()
        let names = plan.members.indices.map(SimulatedMember.name) + (plan.hasRemote ? [RemoteSite.name] : [])
        var settings = ModelSettings()
        if plan.isIdle { settings.writeRate = 0 }
        settings.scansLocalWAL = plan.injectedBug != .votesWithReplayedLSN
        fleet = ModelFleet(names.map { ($0, Endpoint(host: $0.text, port: 5432)) }, settings: settings)
        members = plan.members.indices.map { SimulatedMember($0, plan.members[$0]) }
        checks = InvariantChecker(members: plan.members.count)
    }

    // MARK: Running

    /// Runs the whole simulation on the calling thread and releases all resources afterwards.
    func run() {
        csimulation_enter()
        defer { csimulation_leave() }
        prepare()
        settle()
        let end = plan.end(from: startMoment)
        while takeStep(by: end) {}
        if violation == nil { checks.checkFinalState(self) }
        statistics.simulatedTime = now - startMoment
        for incarnation in incarnations where !incarnation.isDead { kill(incarnation) }
        drain()
        for incarnation in incarnations { incarnation.releaseAgent() }
        events.removeAll()
        triggers = []
        dcsFaults.bufferedRequests = []
        statusReplyHandlers = [:]
        failsafeReplyHandlers = [:]
        statistics.traceHash = trace.hash
    }

    /// Processes the next event and all of its immediate effects. Returns false if there is no event before `end`.
    func takeStep(by end: Moment) -> Bool {
        guard violation == nil, !isOver, let next = events.nextEventTime, next <= end, let event = events.popFirst()
        else {
            return false
        }
        now = event.at
        statistics.events += 1
        event.action()
        settle()
        return true
    }

    /// Runs all tasks that are ready, then checks the invariants.
    func settle() {
        drain()
        if violation == nil { checks.checkAfterStep(self) }
    }

    private func drain() {
        statistics.executorJobs += csimulation_run()
        while !deadAgentTasks.isEmpty {
            let waiting = deadAgentTasks
            deadAgentTasks = []
            for ghost in waiting { ghost.resume() }
            statistics.executorJobs += csimulation_run()
        }
    }

    func after(_ delay: Duration, _ action: @escaping () -> Void) { events.add(at: now + delay, action) }
    func at(_ moment: Moment, _ action: @escaping () -> Void) { events.add(at: max(now, moment), action) }

    func recordViolation(_ invariant: Invariant, _ explanation: String) {
        guard violation == nil else { return }
        violation = Violation(seed: plan.seed, at: now - startMoment, invariant: invariant, explanation: explanation)
        trace.log(now, .world, "VIOLATION of invariant \(invariant.rawValue): \(explanation)")
    }

    /// Schedules the triggers that are waiting for this event.
    func fireTriggers(_ what: TriggerEvent) {
        guard !triggers.isEmpty else { return }
        let due = triggers.filter { $0.on == what }
        guard !due.isEmpty else { return }
        triggers.removeAll { $0.on == what }
        // Schedule the triggered actions as separate events. They do not interrupt the agent, but they run before the
        // agent's next event.
        for trigger in due { after(.zero, trigger.action) }
    }

    // MARK: Suspending agents

    /// Suspends the agent until a result arrives. `begin` receives the ticket number to pass to ``complete(_:_:_:)``.
    func wait<Value: Sendable>(_ incarnation: Incarnation, otherwise: Value, begin: (Int) -> Void) async -> Value {
        if incarnation.isDead {
            await stepDeadAgent(incarnation)
            return otherwise
        }
        let number = incarnation.allocateTicketNumber()
        return await withUnsafeContinuation { continuation in
            incarnation.issue(number, Ticket(continuation: continuation, fallback: otherwise))
            begin(number)
        }
    }

    /// Like `wait`, but returns immediately if the task is cancelled.
    func waitUnlessCancelled<Value: Sendable>(_ incarnation: Incarnation, otherwise: Value, begin: (Int) -> Void) async
        -> Value
    {
        if incarnation.isDead || Task.isCancelled {
            await stepDeadAgent(incarnation)
            return otherwise
        }
        let (number, place) = (incarnation.allocateTicketNumber(), incarnation.number)
        return await withTaskCancellationHandler {
            await withUnsafeContinuation { continuation in
                incarnation.issue(number, Ticket(continuation: continuation, fallback: otherwise))
                begin(number)
            }
        } onCancel: {
            incarnations[place].redeem(number)?.abandon()
        }
    }

    /// Calls `ring` at `moment`. Returns a ticket number, which the caller can redeem to cancel the alarm.
    func setAlarm(_ incarnation: Incarnation, at moment: Moment, _ ring: @escaping @Sendable () -> Void) -> Int {
        let number = incarnation.allocateTicketNumber()
        incarnation.issue(number, SimulatedAlarm(ring: ring))
        at(moment) { self.ring(incarnation, number) }
        return number
    }

    private func ring(_ incarnation: Incarnation, _ number: Int) {
        if incarnation.isFrozen { return incarnation.deliver { self.ring(incarnation, number) } }
        incarnation.redeem(number)?.abandon()
    }

    /// Completes a wait with `value`, unless it has already ended.
    func complete<Value: Sendable>(_ incarnation: Incarnation, _ number: Int, _ value: Value) {
        if incarnation.isFrozen { return incarnation.deliver { self.complete(incarnation, number, value) } }
        guard let ticket = incarnation.redeem(number) as? Ticket<Value> else { return }
        ticket.continuation.resume(returning: value)
    }

    /// Yields once in a task of a dead agent, so that the task can run to completion and release its memory.
    func stepDeadAgent(_ incarnation: Incarnation) async {
        incarnation.stepsAfterDeath += 1
        if incarnation.stepsAfterDeath > 20_000 {
            // The agent is waiting for an event that only a live agent would cause, so leave it suspended.
            await withUnsafeContinuation { (_: UnsafeContinuation<Void, Never>) in }
        }
        // Yield through a continuation. `Task.yield()` would move the task to another thread, because it bypasses the
        // simulator's executor hook.
        await withUnsafeContinuation { deadAgentTasks.append($0) }
    }

    /// Suspends the agent until the global time `moment`, or until its task is cancelled.
    func sleep(_ incarnation: Incarnation, until moment: Moment) async {
        await waitUnlessCancelled(incarnation, otherwise: ()) { number in
            at(moment) { self.complete(incarnation, number, ()) }
        }
    }

    /// Suspends the agent for `delay` while the rest of the simulation continues.
    func suspend(_ incarnation: Incarnation, _ delay: Duration) async {
        await wait(incarnation, otherwise: ()) { number in
            after(delay) { self.complete(incarnation, number, ()) }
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
    case syncWritten(Int)
    /// A write that adds a name to `/sync` has reached the DCS.
    case syncStandbyAdded(Int)
    case standbyNamesSet(Int)
    /// Commits wait for fewer or different synchronous standbys than before.
    case standbyNamesLoosened(Int)
    case serverStarted(Int)
}
