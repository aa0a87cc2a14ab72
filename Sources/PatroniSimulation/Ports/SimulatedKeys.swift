// A member's connection to the model DCS. Requests take time, can be lost, and are abandoned at their deadline.

import PatroniClusterModel
import PatroniDCSCore
import PatroniPorts
import PatroniSupport

/// The DCS servers as seen from one member.
struct SimulatedKeys: KeyServer {
    let world: World
    let life: Int

    let kind = "etcd3"
    let abilities = StoreAbilities.transactions
    let provesCopies = true
    var generation: Int { own.link.generation }
    var term: Int { isCredulous ? 0 : own.link.terms }
    var own: Incarnation { world.lives[life] }

    /// Whether the injected bug is active that trusts the response of any single server.
    private var isCredulous: Bool { world.plan.spoil == .hearsOneServer }
    private var proof: StoreAudience { isCredulous ? .anyServer : .majority }

    static let silence = StoreFailure(.unreachable, "no answer in time")

    /// Sends an operation to the model DCS. If no response arrives by the deadline, it might or might not have been
    /// applied.
    private func ask<Value: Sendable>(
        _ audience: StoreAudience = .majority, by deadline: Moment, detour: Duration = .zero,
        _ operation: @escaping (inout ModelStore, Moment) -> Value
    ) async throws(StoreFailure) -> StoreAnswer<Value> {
        let own = own
        let end = world.members[own.member].clock.global(deadline)
        if audience == .majority, world.isHung(own.link.server) { await leaveServer(own, by: end) }
        let server = own.link.server
        // A cancelled request is no longer awaited, but it might still arrive.
        let answer: StoreAnswer<Value>? = await world.waitUnlessCancelled(own, otherwise: nil) { number in
            world.sendToStore(from: own.member, by: end, detour: detour) { [world] arrived in
                guard arrived else { return world.answer(own, number, StoreAnswer<Value>?.none) }
                let answer = world.answer(of: server, for: audience, operation)
                world.sendFromStore(to: own.member, by: end) { arrived in
                    world.answer(own, number, arrived ? StoreAnswer<Value>?.some(answer) : nil)
                }
            }
        }
        guard let answer else { throw Self.silence }
        own.link.hear(answer.term)
        return answer
    }

    /// Waits for a quorum response that never arrives, and then switches to another server.
    private func leaveServer(_ own: Incarnation, by end: Moment) async {
        let server = own.link.server
        let patience = min(end, world.now + max(.seconds(1), (end - world.now) / StoreLink.servers))
        await world.sleep(own, until: patience)
        if !Task.isCancelled { own.link.leave(server) }
    }

    // MARK: Sessions

    func makeSession(_ ttl: Duration, isUrgent: Bool, by deadline: Moment) async throws(StoreFailure) -> SessionGrant {
        try await ask(by: deadline) { store, now in
            SessionGrant(id: store.grant(ttl, at: now), validity: ttl, revision: nil)
        }.value
    }

    func renewSession(
        _ id: String, isUrgent: Bool, by deadline: Moment
    ) async throws(StoreFailure) -> SessionGrant? {
        let answer = try await ask(.leader, by: deadline) { store, now in
            (ttl: store.keepAlive(id, at: now), leads: store.cluster.leader?.session == id)
        }
        if answer.value.ttl != nil, answer.value.leads { world.happened(.renewed(own.member)) }
        return answer.value.ttl.map { SessionGrant(id: id, validity: $0, revision: answer.revision) }
    }

    // MARK: Keys

    func read(isNewest: Bool, isUrgent: Bool, by deadline: Moment) async throws(StoreFailure) -> KeyReading {
        try await ask(isNewest ? proof : .anyServer, by: deadline) { store, _ in store.read() }.value
    }

    func glance(after revision: Int64, isUrgent: Bool, by deadline: Moment) async throws(StoreFailure) -> KeyGlance {
        try await ask(proof, by: deadline) { store, _ in store.glance(after: revision) }.value
    }

    func write(_ write: KeyWrite, isUrgent: Bool, by deadline: Moment) async throws(StoreFailure) -> KeyWritten {
        let (world, member) = (world, own.member)
        let strays = [ClusterKey.failover, ClusterKey.configuration, ClusterKey.sync, ClusterKey.successors].contains(
            write.key)
        defer { happened(write) }
        let written = try await ask(
            by: deadline, detour: strays ? world.storeTrouble.strayWrites[member] ?? .zero : .zero
        ) {
            store, _ in
            let old = store.cluster.sync
            let written = store.write(write)
            if write.key == ClusterKey.sync, !store.cluster.sync.standbys.allSatisfy(old.hasStandby) {
                world.happened(.syncGrown(member))
            }
            return written
        }.value
        if case .done = written, case .put(ClusterKey.leader, _, _)? = write.operations.first {
            world.happened(.acquired(member))
        }
        return written
    }

    /// Fires the triggers for a write, whether or not its response arrives.
    private func happened(_ write: KeyWrite) {
        if write.key == ClusterKey.sync || write.key == ClusterKey.successors {
            world.happened(.syncWritten(own.member))
        }
        if write.operations.last == .delete(ClusterKey.leader) { world.happened(.released(own.member)) }
    }

    // MARK: Watching

    func watch(
        from revision: Int64, attempt: Int, by deadline: Moment, _ take: (KeyMessage) -> Bool
    ) async throws(StoreFailure) {
        let (world, own) = (world, own)
        let server = own.link.server
        let number = try await ask(.anyServer, by: deadline) { store, _ in
            let number = own.stream.begin(at: server)
            world.send([.created, .events(store.events(from: revision))], to: own)
            return number
        }.value
        while let message = await world.nextMessage(own, of: number) { if !take(message) { return } }
        throw Self.silence
    }

    // MARK: Lifecycle

    func use(_ timings: StoreTimings) async { own.timings = timings }
    func close() async {}
}

/// The server side of a member's watch, and the messages in transit to the client.
struct SimulatedStream {
    /// The sequence number of the stream. Messages of earlier streams are not read.
    private(set) var number = 0
    private(set) var isOpen = false
    /// The DCS server that serves the stream.
    private(set) var server = 0
    /// Whether a message could not be sent. Later ones cannot overtake it, so the connection hangs until it breaks.
    var isStuck = false
    /// When the last message in transit arrives.
    var arrives = Moment(nanoseconds: 0)
    private var heard: [KeyMessage] = []
    /// The ticket of a waiting reader.
    private var reader: Int?

    mutating func begin(at server: Int) -> Int {
        number += 1
        self.server = server
        (isOpen, isStuck, heard, reader) = (true, false, [], nil)
        return number
    }

    /// Adds messages and returns the ticket of a waiting reader.
    mutating func hear(_ messages: [KeyMessage]) -> Int? {
        heard += messages
        return reader.take()
    }

    /// Closes the connection and returns the ticket of a waiting reader.
    mutating func end() -> Int? {
        isOpen = false
        return reader.take()
    }

    mutating func next() -> KeyMessage? { heard.isEmpty ? nil : heard.removeFirst() }
    mutating func listen(_ ticket: Int) { reader = ticket }
}

extension World {
    /// Sends messages on one stream, preserving their order.
    func send(_ messages: [KeyMessage], to life: Incarnation) {
        guard network.isOpen(.store, .member(life.member)), !life.stream.isStuck else {
            life.stream.isStuck = true
            return
        }
        let number = life.stream.number
        life.stream.arrives = max(life.stream.arrives, now + hop(.store, .member(life.member)))
        at(life.stream.arrives) {
            life.deliver {
                guard !life.isDead, life.stream.number == number else { return }
                if let ticket = life.stream.hear(messages) { self.answer(life, ticket, ()) }
            }
        }
    }

    /// Returns the next message, or nil if the stream has ended.
    func nextMessage(_ life: Incarnation, of number: Int) async -> KeyMessage? {
        while !life.isDead, !Task.isCancelled, life.stream.number == number {
            if let message = life.stream.next() { return message }
            guard life.stream.isOpen else { return nil }
            await waitUnlessCancelled(life, otherwise: ()) { life.stream.listen($0) }
        }
        return nil
    }

    /// Closes hanging watch connections that can be re-established, so that their clients reconnect.
    func resumeWatches() {
        for member in members {
            guard let life = member.life, !life.isDead, life.stream.isStuck, !storeTrouble.isOut,
                !isHung(life.stream.server),
                network.isOpen(.store, .member(member.index)), network.isOpen(.member(member.index), .store)
            else { continue }
            let number = life.stream.number
            after(chance.duration(.milliseconds(10)...(.seconds(1)))) {
                guard !life.isDead, life.stream.number == number else { return }
                life.deliver { if let ticket = life.stream.end() { self.answer(life, ticket, ()) } }
            }
        }
    }
}
