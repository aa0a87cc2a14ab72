// One run of a member's agent, from its start to its crash or exit.

import PatroniHA
import PatroniLoop
import PatroniPorts
import PatroniSupport

/// Incarnations are numbered throughout a history, and a restarted agent is a new incarnation of the same member.
///
/// An agent makes progress only through its ports and timers, and every wait is a ``Ticket``. The tickets of a frozen
/// incarnation are completed when it thaws. Those of a dead one are all abandoned at once. Its tasks then run to
/// completion without any effect and with a fast-forwarded clock, so that their memory is released.
final class Incarnation {
    let number: Int
    let member: Int
    private(set) var agent: Agent?
    var isDead = false
    var isFrozen = false
    /// The deliveries that are deferred until the incarnation thaws.
    private var held: [() -> Void] = []
    private var tickets = TicketBox()
    /// The current time as seen by a dead agent.
    var ghostNow = Moment(nanoseconds: 0)
    var ghostSteps = 0
    let exits: AsyncStream<Void>
    let exited: AsyncStream<Void>.Continuation
    /// The DCS server that this agent uses.
    var link: StoreLink
    /// The agent's watch on the DCS.
    var stream = SimulatedStream()
    /// The timings that the agent's DCS client uses.
    var timings = StoreTimings()
    /// The DCS client. It is closed when the incarnation dies, so that its tasks end.
    private var store: (any ConfigurationStore)?
    /// The lease that the agent considers valid, on its own clock.
    var lease = Lease.none
    /// Whether the agent last observed the cluster in maintenance mode.
    var isPaused = false
    /// The time of the agent's first decision, by which it had determined whether a server was running.
    var firstDecision: Moment?
    /// Whether the operator is stopping the agent.
    var isAskedToEnd = false
    /// Whether the agent has set `synchronous_standby_names` or read it from a running server. Until then, a start
    /// writes the operator's configured value.
    var knowsNames = false
    /// Whether this agent started PostgreSQL, as opposed to finding it running.
    var hasStartedServer = false
    /// The number of operator requests that this agent is executing.
    var operatorJobs = 0

    init(number: Int, member: Int) {
        self.number = number
        self.member = member
        link = StoreLink(member: member)
        (exits, exited) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(1))
    }

    func use(_ agent: Agent) { self.agent = agent }
    func use(_ store: any ConfigurationStore) { self.store = store }
    func forget() { (agent, store) = (nil, nil) }

    // MARK: Tickets

    func newNumber() -> Int { tickets.newNumber() }

    func issue(_ number: Int, _ ticket: any GivenUp) { tickets.put(ticket, number) }

    /// Removes and returns a ticket, or returns nil if it was already completed or abandoned.
    func redeem(_ number: Int) -> (any GivenUp)? { tickets.take(number) }

    /// Runs the action immediately, or when a frozen incarnation thaws.
    func deliver(_ action: @escaping () -> Void) {
        if isFrozen { held.append(action) } else { action() }
    }

    func thaw() {
        isFrozen = false
        let waiting = held
        held = []
        for action in waiting { action() }
    }

    /// Marks the incarnation as dead and abandons all of its waits.
    func die(at now: Moment) {
        isDead = true
        isFrozen = false
        held = []
        ghostNow = now
        exited.finish()
        for ticket in tickets.takeAll() { ticket.giveUp() }
        if let store { Task { @Sendable in await store.close() } }
    }
}

/// A wait that can be ended without a result.
protocol GivenUp {
    func giveUp()
}

/// The open tickets. Slots are reused, but ticket numbers always increase, so that a late result never reaches another
/// ticket.
private struct TicketBox {
    private var places: [(number: Int, ticket: (any GivenUp)?)] = []
    private var free: [Int] = []
    private var issued = 0

    private static let placeBits = 16

    private static func place(_ number: Int) -> Int { number & (1 << placeBits - 1) }

    mutating func newNumber() -> Int {
        let place = free.popLast() ?? places.count
        issued += 1
        let number = issued << Self.placeBits | place
        if place < places.count { places[place].number = number } else { places.append((number, nil)) }
        return number
    }

    mutating func put(_ ticket: any GivenUp, _ number: Int) { places[Self.place(number)].ticket = ticket }

    mutating func take(_ number: Int) -> (any GivenUp)? {
        let place = Self.place(number)
        guard places[place].number == number, let ticket = places[place].ticket.take() else { return nil }
        free.append(place)
        return ticket
    }

    /// Removes and returns all tickets in the order in which they were issued.
    mutating func takeAll() -> [any GivenUp] {
        let open = places.sorted { $0.number < $1.number }
        for place in places.indices { _ = take(places[place].number) }
        return open.compactMap(\.ticket)
    }
}

/// An alarm that fires unless it is cancelled.
struct SimulatedAlarm: GivenUp {
    let ring: @Sendable () -> Void

    func giveUp() { ring() }
}

/// One suspended wait of an agent.
struct Ticket<Value: Sendable>: GivenUp {
    let continuation: UnsafeContinuation<Value, Never>
    /// The result that a dead agent receives.
    let otherwise: Value

    func giveUp() { continuation.resume(returning: otherwise) }
}
