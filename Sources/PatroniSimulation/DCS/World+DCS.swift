// Delivers requests, responses and watch messages between members and the model DCS, and expires sessions.

import PatroniClusterModel
import PatroniDCSCore
import PatroniPorts
import PatroniSupport

extension World {
    /// Returns a one-way latency, which is half of a round trip within a data centre.
    func oneWayLatency(_ from: NetworkNode, _ to: NetworkNode) -> Duration {
        random.duration(.microseconds(150)...(.microseconds(900))) + network.delay(from, to)
    }

    /// Simulates sending a request to the DCS. Calls `arrive` with true when the request arrives. Calls `arrive` with
    /// false, no earlier than the deadline, if the agent cannot determine whether the request arrived.
    func sendToDCS(
        from member: Int, by deadline: Moment, detour: Duration = .zero, _ arrive: @escaping (Bool) -> Void
    ) {
        guard network.isOpen(.member(member), .dcs) else { return at(deadline) { arrive(false) } }
        if let percent = dcsFaults.lostRequests[member], random.chance(percent) {
            trace.log(now, .member(member), "a request to the store is lost")
            return at(deadline) { arrive(false) }
        }
        let arrival = now + oneWayLatency(.member(member), .dcs) + dcsFaults.delay + detour
        // The request might still arrive after the agent has abandoned it.
        if arrival > deadline { at(deadline) { arrive(false) } }
        at(arrival) {
            guard self.dcsFaults.isDown else { return arrive(true) }
            self.at(deadline) { arrive(false) }
            // Sometimes buffer the request until the outage ends. A frozen DCS server that resumes finds requests in
            // its kernel buffers that the agent has already abandoned.
            if self.random.chance(30) { self.dcsFaults.bufferedRequests.append { arrive(true) } }
        }
    }

    func sendFromDCS(to member: Int, by deadline: Moment, _ arrive: @escaping (Bool) -> Void) {
        guard network.isOpen(.dcs, .member(member)), !dcsFaults.isDown else {
            return at(deadline) { arrive(false) }
        }
        if let percent = dcsFaults.lostResponses[member], random.chance(percent) {
            trace.log(now, .member(member), "an answer of the store is lost")
            return at(deadline) { arrive(false) }
        }
        let arrival = now + oneWayLatency(.dcs, .member(member))
        // The agent does not wait for a response beyond the deadline.
        at(min(arrival, max(now, deadline))) { arrive(arrival <= deadline) }
    }

    /// Applies an operation to the model DCS. Every change must go through this method.
    @discardableResult
    func mutateDCS<Value>(_ operation: (inout ModelDCS) -> Value) -> Value {
        if !dcsFaults.isDown { dcs.expire(at: now) }
        let value = operation(&dcs)
        publishChanges()
        scheduleExpiry()
        return value
    }

    private func publishChanges() {
        let changes = dcs.takeChanges()
        for (event, _) in changes {
            traceEvent(event)
            checks.dcsChanged(self, event)
        }
        guard !changes.isEmpty else { return }
        let message = KeyWatchMessage.events(changes.map(\.event))
        for member in members {
            guard let incarnation = member.incarnation, !incarnation.isDead, incarnation.watchStream.isOpen else {
                continue
            }
            if isHung(incarnation.watchStream.server) {
                incarnation.watchStream.isStuck = true
            } else {
                send([message], to: incarnation)
            }
        }
    }

    /// Schedules the next session expiry, because sessions expire even without requests. One alarm is enough, and it is
    /// set again if it fires too early.
    private func scheduleExpiry() {
        guard let next = dcs.nextExpiry, nextSessionExpiry == nil || next < nextSessionExpiry ?? next else { return }
        nextSessionExpiry = next
        at(next) { self.expireSessions(planned: next) }
    }

    private func expireSessions(planned: Moment) {
        guard nextSessionExpiry == planned else { return }
        nextSessionExpiry = nil
        if dcsFaults.isDown { return }
        mutateDCS { _ in }
    }

    private func traceEvent(_ event: KeyEvent) {
        trace.record(now, .dcs, named: event.key)
        trace.record(now, .dcs, "revision", Int(event.revision))
        guard trace.output != nil else { return }
        let value = event.stored?.value
        switch event.key {
        case ClusterKey.leader:
            trace.log(now, .dcs, value.map { "the leader key is \($0)'s" } ?? "the leader key is gone")
        case ClusterKey.sync: trace.log(now, .dcs, "sync: \(dcs.cluster.sync.json.text())")
        case ClusterKey.initialize: trace.log(now, .dcs, "initialize: \(dcs.cluster.initialize.traceText)")
        case ClusterKey.configuration, ClusterKey.failover, ClusterKey.history, ClusterKey.successors:
            trace.log(now, .dcs, "\(event.key): \(value ?? "")")
        default: break
        }
    }
}
