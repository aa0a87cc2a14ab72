// A model of all PostgreSQL servers of a simulated cluster and of the connections between them. It is a pure value
// without a clock, tasks or randomness.

import PatroniClusterModel
import PatroniSupport

/// Every change takes the current time as an argument. Between two changes all LSNs advance at constant rates, so the
/// state is computed only at events such as a retry, a timeout or the end of a start.
package struct ModelFleet: Sendable {
    /// One direction of the network link between two servers.
    struct Link: Sendable {
        var isOpen = true
        var latency: Int64 = 1_000_000
    }

    package internal(set) var servers: [ModelServer]
    package let settings: ModelSettings
    var links: [Link]
    package internal(set) var now: Int64 = 0
    /// For each writer, the LSN up to which its commits are acknowledged.
    var ledger: [Ledger] = []
    /// Whether newly acknowledged commits are guaranteed to survive, as in synchronous mode.
    package var isPromising = false
    package internal(set) var promotions: [ModelPromotion] = []
    /// The cases in which a replica requested WAL that only appears to continue its own. Real PostgreSQL would have
    /// mixed the two.
    package internal(set) var mixings: [ModelMixing] = []
    var connections = 0
    var databases = 0
    /// The server indexes, ordered so that each upstream precedes its replicas.
    var order: [Int]
    let retry: Int64
    let silence: Int64

    struct Ledger: Sendable {
        var acknowledged = LSN.zero
        var promised = LSN.zero
        /// Whether an operator has promoted another server that did not have all of these commits.
        var isGivenUp = false
    }

    package init(_ members: [(name: MemberName, endpoint: Endpoint)], settings: ModelSettings = ModelSettings()) {
        servers = members.map { ModelServer(name: $0.name, endpoint: $0.endpoint) }
        links = Array(repeating: Link(), count: members.count * members.count)
        order = Array(members.indices)
        self.settings = settings
        retry = settings.retryInterval.inNanoseconds
        silence = settings.silenceLimit.inNanoseconds
    }

    package subscript(_ id: ServerID) -> ModelServer { servers[id.index] }

    package func server(named name: MemberName) -> ServerID? {
        servers.firstIndex { $0.name == name }.map { ServerID($0) }
    }

    func link(_ from: Int, _ to: Int) -> Link { links[from * servers.count + to] }

    func areLinked(_ one: Int, _ other: Int) -> Bool { link(one, other).isOpen && link(other, one).isOpen }

    // MARK: Network

    /// Sets one direction of the connection between two servers.
    package mutating func setLink(
        from: ServerID, to: ServerID, isOpen: Bool, latency: Duration, at moment: Moment
    ) {
        advance(to: moment)
        links[from.index * servers.count + to.index] = Link(isOpen: isOpen, latency: latency.inNanoseconds)
        tidyConnections()
    }

    // MARK: Time

    /// Advances all servers to `moment`.
    package mutating func advance(to moment: Moment) {
        let target = moment.nanoseconds
        guard target > now else { return }
        var event = nextTurn()
        while let (at, index, turn) = event, at <= target {
            flow(to: at)
            carryOut(turn, index)
            event = nextTurn()
        }
        flow(to: target)
    }

    /// The events that occur without a request from the agent.
    enum Turn {
        case ready
        case promoted
        case checkpointed
        case gone
        case rule
        case flag
        case connect
        /// The WAL receiver fetches only the history files, because the WAL is not available.
        case learn(Timeline)
        case receiverGivesUp
        case senderGivesUp(Int)
        case look
    }

    /// Returns the next internal event, assuming that no request arrives first.
    private func nextTurn() -> (at: Int64, index: Int, turn: Turn)? {
        var best: (at: Int64, index: Int, turn: Turn)?
        func consider(_ at: Int64, _ index: Int, _ turn: Turn) {
            let at = max(at, now)
            if let found = best, found.at <= at { return }
            best = (at, index, turn)
        }
        for index in servers.indices where !servers[index].isFrozen {
            if let (at, turn) = phaseTurn(index) { consider(at, index, turn) }
            if let coming = servers[index].coming { consider(coming.at, index, .rule) }
            if let at = servers[index].checkpointerReads { consider(at, index, .flag) }
            if servers[index].phase.hasReceiver { receiverTurn(index).map { consider($0.at, index, $0.turn) } }
            for sender in servers[index].senders where !answers(sender, of: index) {
                consider(sender.lastReply + silence, index, .senderGivesUp(sender.number))
            }
        }
        return best
    }

    private func phaseTurn(_ index: Int) -> (at: Int64, turn: Turn)? {
        guard !servers[index].isDiskStalled else { return nil }
        switch servers[index].phase {
        case .starting(_, let until): return (until, .ready)
        case .promoting(let until): return (until, .promoted)
        case .stopping(_, let until): return (until, .checkpointed)
        case .waitingForSenders:
            if isReceivedByAll(index) { return (now, .gone) }
            let end = servers[index].end
            let late = servers[index].senders.filter { $0.flushed < end && isFlowing($0, from: index) }
            guard let slowest = late.map({ roundTrip(index, $0.standby) }).max() else { return nil }
            return (now + max(slowest, 1_000_000), .look)
        case .stopped, .recovering, .standby, .primary: return nil
        }
    }

    private func receiverTurn(_ index: Int) -> (at: Int64, turn: Turn)? {
        switch servers[index].receiver.state {
        case .connected(_, let heard): return hears(index) ? nil : (heard + silence, .receiverGivesUp)
        case .idle(let first):
            let turn: Turn
            if canConnect(index) {
                turn = .connect
            } else if let timeline = newTimeline(for: index) {
                turn = .learn(timeline)
            } else {
                return nil
            }
            if first >= now { return (first, turn) }
            let tries = (now - first + retry - 1) / retry
            return (first + tries * retry, turn)
        }
    }

    private mutating func carryOut(_ turn: Turn, _ index: Int) {
        switch turn {
        case .ready: becomeReady(index)
        case .promoted: becomePrimary(index)
        case .checkpointed: afterCheckpoint(index)
        case .gone: end(index)
        case .rule:
            if let coming = servers[index].coming { servers[index].rule = coming.rule }
            servers[index].coming = nil
        case .flag: readFlag(index)
        case .connect: connect(index)
        case .learn(let timeline): servers[index].files?.knownTimeline = timeline
        case .receiverGivesUp:
            servers[index].receiver.state = .idle(firstTry: now)
            tidyConnections()
        case .senderGivesUp(let number):
            dropSender(number, of: index)
            tidyConnections()
        case .look: break
        }
    }

    /// Returns when this server's state might next change without a request, or nil if no transition is in progress.
    package func nextChange(of id: ServerID) -> Moment? {
        if servers[id.index].isFrozen { return nil }
        if servers[id.index].phase == .recovering { return Moment(nanoseconds: now + 100_000_000) }
        return phaseTurn(id.index).map { Moment(nanoseconds: max($0.at, now)) }
    }

    /// Recomputes the order in which WAL flows.
    mutating func topologyChanged() {
        var left = Array(servers.indices)
        var sorted: [Int] = []
        while !left.isEmpty {
            let free = left.filter { index in
                guard servers[index].phase.hasReceiver, let upstream = servers[index].upstream else { return true }
                return !left.contains(upstream.index)
            }
            // Replicas that form a cycle receive nothing from each other, so their order does not matter.
            let next = free.isEmpty ? left : free
            sorted += next
            left.removeAll { next.contains($0) }
        }
        order = sorted
    }
}

/// A completed promotion.
package struct ModelPromotion: Sendable, Hashable {
    package var server: ServerID
    package var at: Moment
    package var timeline: Timeline
    package var position: LSN
    package var writer: ModelWriter
    /// The latest promotion in the cluster, if the promoted server's WAL does not contain it.
    package var missed: ModelWriter?
    /// The guaranteed commits that the new primary does not have.
    package var lost: [LostCommits]
}

/// Acknowledged commits that a server's WAL does not contain.
package struct LostCommits: Sendable, Hashable {
    package var writer: ModelWriter
    package var from: LSN
    package var to: LSN
}

package struct ModelMixing: Sendable, Hashable {
    package var standby: ServerID
    package var upstream: ServerID
}
