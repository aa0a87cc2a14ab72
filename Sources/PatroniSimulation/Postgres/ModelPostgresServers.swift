// A model of all PostgreSQL servers of a simulated cluster and of the connections between them. It is a pure value
// without a clock, tasks or randomness.

import PatroniClusterModel
import PatroniSupport

/// All simulated PostgreSQL servers of a cluster.
///
/// Every mutating method takes the current time as an argument. Between two changes all LSNs advance at constant rates,
/// so the state is computed only at events such as a retry, a timeout or the end of a server start.
package struct ModelPostgresServers: Sendable {
    /// One direction of the network link between two servers.
    struct Link: Sendable {
        var isOpen = true
        var latencyNanoseconds: Int64 = 1_000_000
    }

    package internal(set) var servers: [ModelServer]
    package let settings: ModelSettings
    var links: [Link]
    package internal(set) var now: Int64 = 0
    /// The LSN up to which each primary's commits are acknowledged, indexed by the number of its promotion ID.
    var commitProgressByPromotion: [CommitProgress] = []
    /// Whether commits acknowledged from now on must survive a failover, as in synchronous mode.
    package var guaranteesDurability = false
    /// The site of each server while every acknowledged commit must be in two sites, and otherwise empty.
    var sitesUnderGuarantee: [Site?] = []
    /// The first server that acknowledged a commit which the loss of its site would lose.
    var serverWithSingleSiteCommit: ServerID?
    package internal(set) var promotions: [ModelPromotion] = []
    /// The violations in which a replica would have appended diverged WAL to its own, because the timeline IDs and LSNs
    /// matched.
    package internal(set) var mixedWALEvents: [ModelWALMixingEvent] = []
    var batches: [ModelBatch] = []
    var connectionCount = 0
    var databaseCount = 0
    /// The server indexes, ordered so that each upstream precedes its replicas.
    var upstreamFirstOrder: [Int]
    let walRetryIntervalNanoseconds: Int64
    let replicationTimeoutNanoseconds: Int64

    struct CommitProgress: Sendable {
        var acknowledgedLSN = LSN.zero
        var guaranteedDurableLSN = LSN.zero
        /// Whether an operator has promoted another server that did not have all of this primary's commits.
        var isAbandonedByManualFailover = false
    }

    package init(_ members: [(name: MemberName, endpoint: Endpoint)], settings: ModelSettings = ModelSettings()) {
        servers = members.map { ModelServer(name: $0.name, endpoint: $0.endpoint) }
        links = Array(repeating: Link(), count: members.count * members.count)
        upstreamFirstOrder = Array(members.indices)
        self.settings = settings
        walRetryIntervalNanoseconds = settings.walRetrieveRetryInterval.inNanoseconds
        replicationTimeoutNanoseconds = settings.replicationTimeout.inNanoseconds
    }

    package subscript(_ id: ServerID) -> ModelServer { servers[id.index] }

    package func server(named name: MemberName) -> ServerID? {
        servers.firstIndex { $0.name == name }.map { ServerID($0) }
    }

    func link(from: Int, to: Int) -> Link { links[from * servers.count + to] }

    func areLinked(_ one: Int, _ other: Int) -> Bool {
        link(from: one, to: other).isOpen && link(from: other, to: one).isOpen
    }

    // MARK: Network

    /// Sets one direction of the connection between two servers.
    package mutating func setLink(
        from: ServerID, to: ServerID, isOpen: Bool, latency: Duration, at moment: Moment
    ) {
        advance(to: moment)
        links[from.index * servers.count + to.index] = Link(isOpen: isOpen, latencyNanoseconds: latency.inNanoseconds)
        dropClosedConnections()
    }

    // MARK: Time

    /// Advances all servers to `moment`.
    package mutating func advance(to moment: Moment) {
        let target = moment.nanoseconds
        guard target > now else { return }
        var event = nextEvent()
        while let (at, index, internalEvent) = event, at <= target {
            advanceWAL(to: at)
            handle(internalEvent, index)
            event = nextEvent()
        }
        advanceWAL(to: target)
    }

    /// The state changes that a model server makes by itself as simulated time passes.
    enum InternalEvent {
        case startupFinished
        case promoted
        case shutdownCheckpointWritten
        case exited
        case synchronousStandbyNamesApplied
        case checkpointerReloaded
        case receiverConnects
        /// The WAL receiver fetches only the history files, because the WAL is not available.
        case fetchHistory(Timeline)
        case receiverTimeout
        case senderTimeout(Int)
        case recheckReplicasBeforeExit
    }

    /// Returns the next internal event, assuming that no request arrives first.
    private func nextEvent() -> (at: Int64, index: Int, turn: InternalEvent)? {
        var best: (at: Int64, index: Int, turn: InternalEvent)?
        func consider(_ at: Int64, _ index: Int, _ internalEvent: InternalEvent) {
            let at = max(at, now)
            if let found = best, found.at <= at { return }
            best = (at, index, internalEvent)
        }
        for index in servers.indices where !servers[index].isFrozen {
            if let (at, internalEvent) = nextPhaseEvent(index) { consider(at, index, internalEvent) }
            if let coming = servers[index].pendingSyncRule {
                consider(coming.at, index, .synchronousStandbyNamesApplied)
            }
            if let at = servers[index].checkpointerReloadAt { consider(at, index, .checkpointerReloaded) }
            if servers[index].phase.hasReceiver { nextReceiverEvent(index).map { consider($0.at, index, $0.turn) } }
            for sender in servers[index].senders where !isSendingFeedback(sender, of: index) {
                consider(
                    sender.lastReply + replicationTimeoutNanoseconds, index, .senderTimeout(sender.connectionNumber))
            }
        }
        return best
    }

    private func nextPhaseEvent(_ index: Int) -> (at: Int64, turn: InternalEvent)? {
        guard !servers[index].isDiskStalled else { return nil }
        switch servers[index].phase {
        case .starting(_, let until): return (until, .startupFinished)
        case .promoting(let until): return (until, .promoted)
        case .stopping(_, let until): return (until, .shutdownCheckpointWritten)
        case .waitingForWALSendersToFinish:
            if haveReplicasFlushedAllWAL(of: index) { return (now, .exited) }
            let end = servers[index].walEnd
            let late = servers[index].senders.filter { $0.flushed < end && isWALReceivedAndConfirmed($0, from: index) }
            guard let slowest = late.map({ roundTripNanoseconds(between: index, and: $0.replicaIndex) }).max() else {
                return nil
            }
            let isThrottled = late.contains { servers[$0.replicaIndex].receptionRate != nil }
            return (now + max(slowest, isThrottled ? 100_000_000 : 1_000_000), .recheckReplicasBeforeExit)
        case .stopped, .recoveringUntilConsistent, .standby, .primary: return nil
        }
    }

    private func nextReceiverEvent(_ index: Int) -> (at: Int64, turn: InternalEvent)? {
        switch servers[index].receiver.state {
        case .connected(_, let heard):
            return isReceiving(index) ? nil : (heard + replicationTimeoutNanoseconds, .receiverTimeout)
        case .idle(let first):
            let internalEvent: InternalEvent
            if canConnect(index) {
                internalEvent = .receiverConnects
            } else if let timeline = unseenUpstreamTimeline(for: index) {
                internalEvent = .fetchHistory(timeline)
            } else {
                return nil
            }
            if first >= now { return (first, internalEvent) }
            let tries = (now - first + walRetryIntervalNanoseconds - 1) / walRetryIntervalNanoseconds
            return (first + tries * walRetryIntervalNanoseconds, internalEvent)
        }
    }

    private mutating func handle(_ internalEvent: InternalEvent, _ index: Int) {
        switch internalEvent {
        case .startupFinished: finishStartup(index)
        case .promoted: becomePrimary(index)
        case .shutdownCheckpointWritten: finishShutdownCheckpoint(index)
        case .exited: terminate(index)
        case .synchronousStandbyNamesApplied:
            if let coming = servers[index].pendingSyncRule { servers[index].syncRule = coming.rule }
            servers[index].pendingSyncRule = nil
        case .checkpointerReloaded: reloadCheckpointer(index)
        case .receiverConnects: connect(index)
        case .fetchHistory(let timeline): servers[index].files?.newestTimelineWithHistoryFile = timeline
        case .receiverTimeout:
            servers[index].receiver.state = .idle(firstTry: now)
            dropClosedConnections()
        case .senderTimeout(let number):
            dropSender(number, of: index)
            dropClosedConnections()
        case .recheckReplicasBeforeExit: break
        }
    }

    /// Returns when this server's state might next change without a request, or nil if no transition is in progress.
    package func nextChange(of id: ServerID) -> Moment? {
        if servers[id.index].isFrozen { return nil }
        if servers[id.index].phase == .recoveringUntilConsistent { return Moment(nanoseconds: now + 100_000_000) }
        return nextPhaseEvent(id.index).map { Moment(nanoseconds: max($0.at, now)) }
    }

    /// Recomputes `upstreamFirstOrder`, so that each upstream is processed before its replicas.
    mutating func updateUpstreamFirstOrder() {
        var remaining = Array(servers.indices)
        var sorted: [Int] = []
        while !remaining.isEmpty {
            let free = remaining.filter { index in
                guard servers[index].phase.hasReceiver, let upstream = servers[index].upstream else { return true }
                return !remaining.contains(upstream.index)
            }
            // Replicas that form a cycle receive nothing from each other, so their order does not matter.
            let next = free.isEmpty ? remaining : free
            sorted += next
            remaining.removeAll { next.contains($0) }
        }
        upstreamFirstOrder = sorted
    }
}

/// A completed promotion.
package struct ModelPromotion: Sendable, Hashable {
    package var server: ServerID
    package var at: Moment
    package var timeline: Timeline
    package var position: LSN
    package var promotionID: ModelPromotionID
    /// The previous promotion in the cluster, if the promoted server's WAL does not contain it. Otherwise nil.
    package var previousPromotionMissingFromWAL: ModelPromotionID?
    /// The acknowledged commits that had to survive the failover but are missing on the new primary.
    package var lostCommits: [LostCommits]
}

/// Acknowledged commits that a server's WAL does not contain.
package struct LostCommits: Sendable, Hashable {
    package var promotionID: ModelPromotionID
    package var from: LSN
    package var to: LSN
}

package struct ModelWALMixingEvent: Sendable, Hashable {
    package var standby: ServerID
    package var upstream: ServerID
}
