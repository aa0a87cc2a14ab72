// One run of a member's agent, from its start to its crash or exit.

import PatroniClusterModel
import PatroniHA
import PatroniLoop
import PatroniPorts
import PatroniSupport

/// One simulated agent process. A restarted agent is a new process of the same member,
/// and processes are numbered throughout a simulation run.
///
/// An agent makes progress only through simulated I/O and timers, and each of its pending waits is represented by a
/// ``PendingWait``. The waits of a frozen process are completed when it thaws. When a process dies, all of its
/// waits are abandoned at once. Its tasks then run to completion without any effect and with a fast-forwarded clock, so
/// that their memory is released.
final class SimulatedAgentProcess {
    let number: Int
    let memberIndex: Int
    private(set) var agent: Agent?
    var isDead = false
    var isFrozen = false
    /// The results and messages that arrived while the agent was frozen. They are delivered when it thaws.
    private var deferredDeliveries: [() -> Void] = []
    private var pendingWaits = PendingWaitTable()
    /// The current time as seen by this agent's remaining tasks after the agent has died. It is fast-forwarded so that
    /// those tasks finish.
    var timeAfterDeath = Moment(nanoseconds: 0)
    var taskYieldsAfterDeath = 0
    let postmasterExits: AsyncStream<Void>
    let postmasterExitContinuation: AsyncStream<Void>.Continuation
    /// The DCS server that this agent uses.
    var dcsLink: DCSServerSelection
    /// The agent's watch on the DCS.
    var watchStream = SimulatedWatchStream()
    /// The timings that the agent's DCS client uses.
    var dcsTimings = DCSTimings()
    /// The DCS client. It is closed when the process dies, so that its tasks end.
    private var dcs: (any DCSClient)?
    /// The leader lease as the agent sees it, measured on the member's local clock.
    var lease = Lease.none
    /// Whether the agent last observed the cluster in maintenance mode.
    var isInMaintenanceMode = false
    /// When the agent made its first decision. By then it has checked whether PostgreSQL is running.
    var firstDecisionTime: Moment?
    /// The DCS state of the agent's last decision.
    var lastObservedCluster: Cluster?
    /// The claim that only this process sees, with a deliberate bug.
    var privateClaim: ClusterOperation?
    /// Whether the operator is stopping the agent.
    var isShutdownRequested = false
    /// The owner of `synchronous_standby_names`, as in the real configuration writer.
    var synchronousSettings = SynchronousStandbySettings()
    /// The cluster settings that the agent has last applied to PostgreSQL.
    var clusterSettings = ClusterSettings()
    /// Whether this agent started PostgreSQL, as opposed to finding it running.
    var hasStartedServer = false
    /// When the agent first saw that this run of PostgreSQL had replayed its local WAL without finding a snapshot.
    var firstSnapshotWait: (startCount: Int, seenAt: Moment)?
    /// The number of operator requests that this agent is executing.
    var operatorJobCount = 0

    init(number: Int, memberIndex: Int) {
        self.number = number
        self.memberIndex = memberIndex
        dcsLink = DCSServerSelection(member: memberIndex)
        (postmasterExits, postmasterExitContinuation) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(1))
    }

    func use(_ agent: Agent) { self.agent = agent }
    func use(_ dcs: any DCSClient) { self.dcs = dcs }
    func releaseAgent() { (agent, dcs) = (nil, nil) }

    // MARK: Pending waits

    func allocateWaitID() -> Int { pendingWaits.allocateWaitID() }

    func registerWait(waitID number: Int, _ waitID: any AbandonableWait) { pendingWaits.put(waitID, number) }

    /// Removes and returns the pending wait that has this wait ID. Returns nil if that wait has already ended.
    func takeWait(waitID number: Int) -> (any AbandonableWait)? { pendingWaits.take(number) }

    /// Runs the action immediately. If the agent is frozen, defers the action until the agent resumes.
    func runOrDeferWhileFrozen(_ action: @escaping () -> Void) {
        if isFrozen { deferredDeliveries.append(action) } else { action() }
    }

    func thaw() {
        isFrozen = false
        let waiting = deferredDeliveries
        deferredDeliveries = []
        for action in waiting { action() }
    }

    /// See ``LeaseGuard/setKillDelay(_:)``.
    var fencerKillDelay = Duration.zero

    /// Marks this agent process as dead and ends all of its pending waits without a result.
    func die(at now: Moment) {
        isDead = true
        isFrozen = false
        deferredDeliveries = []
        timeAfterDeath = now
        postmasterExitContinuation.finish()
        for waitID in pendingWaits.takeAll() { waitID.abandon() }
        if let dcs { Task { @Sendable in await dcs.close() } }
    }
}

/// A pending wait of a simulated agent that can be ended early, for example when the agent dies.
protocol AbandonableWait {
    func abandon()
}

/// An agent's pending waits, indexed by wait ID. Slots are reused, but wait IDs always increase, so that a
/// late result never completes a different wait.
private struct PendingWaitTable {
    private var slots: [(number: Int, ticket: (any AbandonableWait)?)] = []
    private var freeSlots: [Int] = []
    private var issuedWaitIDCount = 0

    private static let slotBits = 16

    private static func slotIndex(_ number: Int) -> Int { number & (1 << slotBits - 1) }

    mutating func allocateWaitID() -> Int {
        let place = freeSlots.popLast() ?? slots.count
        issuedWaitIDCount += 1
        let number = issuedWaitIDCount << Self.slotBits | place
        if place < slots.count { slots[place].number = number } else { slots.append((number, nil)) }
        return number
    }

    mutating func put(_ waitID: any AbandonableWait, _ number: Int) { slots[Self.slotIndex(number)].ticket = waitID }

    mutating func take(_ number: Int) -> (any AbandonableWait)? {
        let place = Self.slotIndex(number)
        guard slots[place].number == number, let waitID = slots[place].ticket.take() else { return nil }
        freeSlots.append(place)
        return waitID
    }

    /// Removes and returns all pending waits in the order in which they were issued.
    mutating func takeAll() -> [any AbandonableWait] {
        let open = slots.sorted { $0.number < $1.number }
        for place in slots.indices { _ = take(slots[place].number) }
        return open.compactMap(\.ticket)
    }
}

/// An alarm that fires unless it is cancelled.
struct SimulatedAlarm: AbandonableWait {
    let onFire: @Sendable () -> Void

    func abandon() { onFire() }
}

/// A suspended task of an agent that is waiting for the result of simulated I/O or a timer.
struct PendingWait<Value: Sendable>: AbandonableWait {
    let continuation: UnsafeContinuation<Value, Never>
    /// The value that the waiting task receives if the agent dies or the task is cancelled.
    let resultIfAbandoned: Value

    func abandon() { continuation.resume(returning: resultIfAbandoned) }
}
