// One run of one member's agent, from its start to its crash or end.

import PatroniHA
import PatroniLoop
import PatroniPorts
import PatroniSupport

/// Lives are numbered through a history; a restarted agent is another life of the same member.
///
/// An agent progresses only through its ports and timers: every wait is a ``Ticket``. A frozen life's tickets are answered
/// when it thaws. A dead life's tickets are all given up at once, and it ends as a ghost: its actions have no effect, and its
/// clock runs ahead, so that nothing of it stays in memory.
final class Incarnation {
    let number: Int
    let member: Int
    private(set) var agent: Agent?
    var isDead = false
    var isFrozen = false
    /// Deliveries that wait for the thaw.
    private var held: [() -> Void] = []
    private var tickets = TicketBox()
    /// The time that a dead agent sees.
    var ghostNow = Moment(nanoseconds: 0)
    var ghostSteps = 0
    let exits: AsyncStream<Void>
    let exited: AsyncStream<Void>.Continuation
    /// The store's server that this agent uses.
    var link: StoreLink
    /// The agent's watch of the store.
    var stream = SimulatedStream()
    /// The timings that its store's client uses.
    var timings = StoreTimings()
    /// Closed when the life ends, so that its tasks end.
    private var store: (any ConfigurationStore)?
    /// The lease that the agent believes to hold, on its own clock.
    var lease = Lease.none
    /// Whether the agent last knew the cluster in maintenance mode.
    var isPaused = false
    /// When the agent decided for the first time, and so knew whether a server was running.
    var firstDecision: Moment?
    /// The operator is stopping the agent.
    var isAskedToEnd = false
    /// The agent has set `synchronous_standby_names`, or read a running server's. Until then a start writes the operator's
    /// own value.
    var knowsNames = false
    /// This agent has started PostgreSQL; otherwise it found it running.
    var hasStartedServer = false
    /// The number of operators' requests that this agent is carrying out.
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

    // MARK: tickets

    func newNumber() -> Int { tickets.newNumber() }

    func issue(_ number: Int, _ ticket: any GivenUp) { tickets.put(ticket, number) }

    /// Nil when the ticket has been answered or given up already.
    func redeem(_ number: Int) -> (any GivenUp)? { tickets.take(number) }

    /// Runs the action now, or at the thaw.
    func deliver(_ action: @escaping () -> Void) {
        if isFrozen { held.append(action) } else { action() }
    }

    func thaw() {
        isFrozen = false
        let waiting = held
        held = []
        for action in waiting { action() }
    }

    /// Ends every wait without an answer.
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

/// A wait that can end without an answer.
protocol GivenUp {
    func giveUp()
}

/// Open tickets. A closed ticket's place is reused, but numbers always grow, so that a late answer never reaches another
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

    /// In the order in which they were issued.
    mutating func takeAll() -> [any GivenUp] {
        let open = places.sorted { $0.number < $1.number }
        for place in places.indices { _ = take(places[place].number) }
        return open.compactMap(\.ticket)
    }
}

/// An alarm that rings unless it is cancelled.
struct SimulatedAlarm: GivenUp {
    let ring: @Sendable () -> Void

    func giveUp() { ring() }
}

/// One wait of an agent.
struct Ticket<Value: Sendable>: GivenUp {
    let continuation: UnsafeContinuation<Value, Never>
    /// The answer for a dead agent.
    let otherwise: Value

    func giveUp() { continuation.resume(returning: otherwise) }
}
