// The state of one history: the simulated cluster and its scheduled events.

import CSimulation
import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniLoop
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// Holds the cluster, its environment and the virtual clock.
///
/// This is the only class that tasks share without compiler checks. All tasks of a history run on one thread, which the
/// queue in CSimulation ensures, so they never access it concurrently.
final class World: @unchecked Sendable {
    let plan: HistoryPlan
    let blueprints: Blueprints
    /// When the next DCS session expires, or nil if no alarm is set.
    var nextExpiry: Moment?
    private(set) var now = Moment(nanoseconds: 1_000_000_000_000)
    var events = EventQueue()
    var trace = Trace()
    var statistics = Statistics()
    var violation: Violation?
    /// Whether the history can end early because the rest of it would show nothing new.
    var isOver = false
    /// The source of random delays for the network, disks and operators.
    var chance: RandomSource
    var network: ModelNetwork
    var store: ModelStore
    var fleet: ModelFleet
    var members: [SimulatedMember]
    var lives: [Incarnation] = []
    var storeTrouble = StoreTrouble()
    /// The number of faults that have started and not ended.
    var activeFaults = 0
    var site = RemoteSite()
    var checks: Checks
    /// Actions that run once, at the next occurrence of their event.
    var ambushes: [(on: Happening, action: () -> Void)] = []
    let begin: Moment
    /// The suspended tasks of dead agents that are running to completion.
    private var ghosts: [UnsafeContinuation<Void, Never>] = []
    /// The reply handlers of pending requests between members, by request ID. They are not Sendable, so tasks capture
    /// only the ID.
    var questions: [Int: (PeerAnswer?) -> Void] = [:]
    var promises: [Int: (FailsafeReply.Answer) -> Void] = [:]
    var lastQuestion = 0

    init(_ plan: HistoryPlan, blueprints: Blueprints) {
        self.plan = plan
        self.blueprints = blueprints
        begin = now
        var source = RandomSource(seed: plan.seed)
        source.isSteady = plan.isSteady
        chance = source.fork()
        network = ModelNetwork(members: plan.members.count)
        store = ModelStore()
        let names = plan.members.indices.map(SimulatedMember.name) + (plan.hasRemote ? [RemoteSite.name] : [])
        var settings = ModelSettings()
        if plan.isIdle { settings.writeRate = 0 }
        settings.scansLocalWAL = plan.spoil != .votesWithReplayedLSN
        fleet = ModelFleet(names.map { ($0, Endpoint(host: $0.text, port: 5432)) }, settings: settings)
        members = plan.members.indices.map { SimulatedMember($0, plan.members[$0]) }
        checks = Checks(members: plan.members.count)
    }

    // MARK: Running

    /// Runs the history on the calling thread and releases all resources afterwards.
    func run() {
        csimulation_enter()
        defer { csimulation_leave() }
        prepare()
        settle()
        let end = plan.end(from: begin)
        while takeStep(by: end) {}
        if violation == nil { checks.atTheEnd(self) }
        statistics.simulated = now - begin
        for life in lives where !life.isDead { kill(life) }
        drain()
        for life in lives { life.forget() }
        events.removeAll()
        ambushes = []
        storeTrouble.held = []
        questions = [:]
        promises = [:]
        statistics.hash = trace.hash
    }

    /// Processes the next event and all of its immediate effects. Returns false if there is no event before `end`.
    func takeStep(by end: Moment) -> Bool {
        guard violation == nil, !isOver, let next = events.next, next <= end, let event = events.take() else {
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
        if violation == nil { checks.afterEvery(self) }
    }

    private func drain() {
        statistics.jobs += csimulation_run()
        while !ghosts.isEmpty {
            let waiting = ghosts
            ghosts = []
            for ghost in waiting { ghost.resume() }
            statistics.jobs += csimulation_run()
        }
    }

    func after(_ delay: Duration, _ action: @escaping () -> Void) { events.add(at: now + delay, action) }
    func at(_ moment: Moment, _ action: @escaping () -> Void) { events.add(at: max(now, moment), action) }

    func violate(_ invariant: Invariant, _ explanation: String) {
        guard violation == nil else { return }
        violation = Violation(seed: plan.seed, at: now - begin, invariant: invariant, explanation: explanation)
        trace.say(now, .world, "VIOLATION of invariant \(invariant.rawValue): \(explanation)")
    }

    /// Schedules the triggers that are waiting for this event.
    func happened(_ what: Happening) {
        guard !ambushes.isEmpty else { return }
        let due = ambushes.filter { $0.on == what }
        guard !due.isEmpty else { return }
        ambushes.removeAll { $0.on == what }
        // A trigger does not interrupt the agent's current step, but it runs before the next one.
        for ambush in due { after(.zero, ambush.action) }
    }

    // MARK: Suspending agents

    /// Suspends the agent until a result arrives. `begin` receives the ticket number to pass to ``complete(_:_:_:)``.
    func wait<Value: Sendable>(_ life: Incarnation, otherwise: Value, begin: (Int) -> Void) async -> Value {
        if life.isDead {
            await runOut(life)
            return otherwise
        }
        let number = life.newNumber()
        return await withUnsafeContinuation { continuation in
            life.issue(number, Ticket(continuation: continuation, otherwise: otherwise))
            begin(number)
        }
    }

    /// Like `wait`, but returns immediately if the task is cancelled.
    func waitUnlessCancelled<Value: Sendable>(_ life: Incarnation, otherwise: Value, begin: (Int) -> Void) async
        -> Value
    {
        if life.isDead || Task.isCancelled {
            await runOut(life)
            return otherwise
        }
        let (number, place) = (life.newNumber(), life.number)
        return await withTaskCancellationHandler {
            await withUnsafeContinuation { continuation in
                life.issue(number, Ticket(continuation: continuation, otherwise: otherwise))
                begin(number)
            }
        } onCancel: {
            lives[place].redeem(number)?.giveUp()
        }
    }

    /// Calls `ring` at `moment` unless the returned ticket is redeemed first.
    func setAlarm(_ life: Incarnation, at moment: Moment, _ ring: @escaping @Sendable () -> Void) -> Int {
        let number = life.newNumber()
        life.issue(number, SimulatedAlarm(ring: ring))
        at(moment) { self.ring(life, number) }
        return number
    }

    private func ring(_ life: Incarnation, _ number: Int) {
        if life.isFrozen { return life.deliver { self.ring(life, number) } }
        life.redeem(number)?.giveUp()
    }

    /// Completes a wait with `value`, unless it has already ended.
    func answer<Value: Sendable>(_ life: Incarnation, _ number: Int, _ value: Value) {
        if life.isFrozen { return life.deliver { self.answer(life, number, value) } }
        guard let ticket = life.redeem(number) as? Ticket<Value> else { return }
        ticket.continuation.resume(returning: value)
    }

    /// Lets a dead agent take one step toward its termination.
    func runOut(_ life: Incarnation) async {
        life.ghostSteps += 1
        if life.ghostSteps > 20_000 {
            // The agent is waiting for an event that only a live agent would cause, so leave it suspended.
            await withUnsafeContinuation { (_: UnsafeContinuation<Void, Never>) in }
        }
        // Task.yield() would move to another thread, because it bypasses the executor hook.
        await withUnsafeContinuation { ghosts.append($0) }
    }

    /// Suspends the agent until the global time `moment`, or until its task is cancelled.
    func sleep(_ life: Incarnation, until moment: Moment) async {
        await waitUnlessCancelled(life, otherwise: ()) { number in
            at(moment) { self.answer(life, number, ()) }
        }
    }

    /// Suspends the agent for `delay` while the rest of the simulation continues.
    func pass(_ life: Incarnation, _ delay: Duration) async {
        await wait(life, otherwise: ()) { number in
            after(delay) { self.answer(life, number, ()) }
        }
    }
}

/// An event that can trigger a fault.
enum Happening: Hashable {
    case renewed(Int)
    case acquired(Int)
    case promotionTold(Int)
    case promoted(Int)
    case released(Int)
    case stopOrdered(Int)
    case syncWritten(Int)
    /// A write that adds a name to `/sync` has reached the DCS.
    case syncGrown(Int)
    case namesSet(Int)
    /// Commits wait for fewer or different synchronous standbys than before.
    case namesLoosened(Int)
    case started(Int)
}
