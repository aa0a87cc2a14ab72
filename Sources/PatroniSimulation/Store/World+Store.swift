// Delivers requests, responses and watch messages between members and the model DCS, and expires sessions.

import PatroniClusterModel
import PatroniDCSCore
import PatroniPorts
import PatroniSupport

extension World {
    /// Returns a one-way latency, which is half of a round trip within a data centre.
    func hop(_ from: Node, _ to: Node) -> Duration {
        chance.duration(.microseconds(150)...(.microseconds(900))) + network.delay(from, to)
    }

    /// Calls `arrive` with true when the request arrives. Calls it with false, no earlier than the deadline, if the
    /// agent cannot determine whether it arrived.
    func sendToStore(
        from member: Int, by deadline: Moment, detour: Duration = .zero, _ arrive: @escaping (Bool) -> Void
    ) {
        guard network.isOpen(.member(member), .store) else { return at(deadline) { arrive(false) } }
        if let percent = storeTrouble.lostRequests[member], chance.chance(percent) {
            trace.say(now, .member(member), "a request to the store is lost")
            return at(deadline) { arrive(false) }
        }
        let arrival = now + hop(.member(member), .store) + storeTrouble.delay + detour
        // The request might still arrive after the agent has abandoned it.
        if arrival > deadline { at(deadline) { arrive(false) } }
        at(arrival) {
            guard self.storeTrouble.isOut else { return arrive(true) }
            self.at(deadline) { arrive(false) }
            // Servers that were frozen find requests in their kernel buffers that the agent has already abandoned.
            if self.chance.chance(30) { self.storeTrouble.held.append { arrive(true) } }
        }
    }

    func sendFromStore(to member: Int, by deadline: Moment, _ arrive: @escaping (Bool) -> Void) {
        guard network.isOpen(.store, .member(member)), !storeTrouble.isOut else {
            return at(deadline) { arrive(false) }
        }
        if let percent = storeTrouble.lostAnswers[member], chance.chance(percent) {
            trace.say(now, .member(member), "an answer of the store is lost")
            return at(deadline) { arrive(false) }
        }
        let arrival = now + hop(.store, .member(member))
        // The agent does not wait for a response beyond the deadline.
        at(min(arrival, max(now, deadline))) { arrive(arrival <= deadline) }
    }

    /// Applies an operation to the model DCS. Every change must go through this method.
    @discardableResult
    func change<Value>(_ operation: (inout ModelStore) -> Value) -> Value {
        if !storeTrouble.isOut { store.expire(at: now) }
        let value = operation(&store)
        spreadNews()
        planExpiry()
        return value
    }

    private func spreadNews() {
        let news = store.takeChanges()
        for (event, _) in news {
            note(event)
            checks.storeChanged(self, event)
        }
        guard !news.isEmpty else { return }
        let message = KeyMessage.events(news.map(\.event))
        for member in members {
            guard let life = member.life, !life.isDead, life.stream.isOpen else { continue }
            if isHung(life.stream.server) { life.stream.isStuck = true } else { send([message], to: life) }
        }
    }

    /// Schedules the next session expiry, because sessions expire even without requests. One alarm is enough, and it is
    /// set again if it fires too early.
    private func planExpiry() {
        guard let next = store.nextExpiry, nextExpiry == nil || next < nextExpiry ?? next else { return }
        nextExpiry = next
        at(next) { self.expireSessions(planned: next) }
    }

    private func expireSessions(planned: Moment) {
        guard nextExpiry == planned else { return }
        nextExpiry = nil
        if storeTrouble.isOut { return }
        change { _ in }
    }

    private func note(_ event: KeyEvent) {
        trace.note(now, .store, named: event.key)
        trace.note(now, .store, "revision", Int(event.revision))
        guard trace.tell != nil else { return }
        let value = event.stored?.value
        switch event.key {
        case ClusterKey.leader:
            trace.say(now, .store, value.map { "the leader key is \($0)'s" } ?? "the leader key is gone")
        case ClusterKey.sync: trace.say(now, .store, "sync: \(store.cluster.sync.json.text())")
        case ClusterKey.initialize: trace.say(now, .store, "initialize: \(store.cluster.initialize.traceText)")
        case ClusterKey.configuration, ClusterKey.failover, ClusterKey.history, ClusterKey.successors:
            trace.say(now, .store, "\(event.key): \(value ?? "")")
        default: break
        }
    }
}
