// Delivers requests, responses and watch messages between members and the model DCS, and expires sessions.

import PatroniClusterModel
import PatroniDCSCore
import PatroniPorts
import PatroniSupport

extension SimulationWorld {
    /// Returns a one-way latency, which is half of a round trip within a data centre.
    func oneWayLatency(from: NetworkNode, to: NetworkNode) -> Duration {
        random.duration(.microseconds(150)...(.microseconds(900))) + network.delay(from: from, to: to)
    }

    /// Simulates sending a request to the DCS. Calls `arrive(true)` when the request reaches the DCS. Calls
    /// `arrive(false)` at or after the deadline if the request times out, in which case it might still arrive later.
    func sendToDCS(
        from member: Int, by deadline: Moment, detour: Duration = .zero, _ arrive: @escaping (Bool) -> Void
    ) {
        guard network.isOpen(from: .member(member), to: .dcs) else { return schedule(at: deadline) { arrive(false) } }
        if let percent = dcsFaults.requestLossPercentByMember[member], random.chance(percent) {
            trace.log(now, .member(member), "a request to the store is lost")
            return schedule(at: deadline) { arrive(false) }
        }
        let arrival = now + oneWayLatency(from: .member(member), to: .dcs) + dcsFaults.extraLatency + detour
        // The request might still arrive after the agent has abandoned it.
        if arrival > deadline { schedule(at: deadline) { arrive(false) } }
        schedule(at: arrival) {
            guard self.dcsFaults.isDown else { return arrive(true) }
            self.schedule(at: deadline) { arrive(false) }
            // In 30% of cases, execute the request after the outage. This models a frozen DCS server that resumes and
            // reads timed-out requests from its socket buffers.
            if self.random.chance(30) { self.dcsFaults.bufferedRequests.append { arrive(true) } }
        }
    }

    func sendFromDCS(to member: Int, by deadline: Moment, _ arrive: @escaping (Bool) -> Void) {
        guard network.isOpen(from: .dcs, to: .member(member)), !dcsFaults.isDown else {
            return schedule(at: deadline) { arrive(false) }
        }
        if let percent = dcsFaults.responseLossPercentByMember[member], random.chance(percent) {
            trace.log(now, .member(member), "an answer of the store is lost")
            return schedule(at: deadline) { arrive(false) }
        }
        let arrival = now + oneWayLatency(from: .dcs, to: .member(member))
        // The agent does not wait for a response beyond the deadline.
        schedule(at: min(arrival, max(now, deadline))) { arrive(arrival <= deadline) }
    }

    /// Applies an operation to the model DCS. Every change must go through this method.
    @discardableResult
    func mutateDCS<Value>(_ operation: (inout ModelDCS) -> Value) -> Value {
        if !dcsFaults.isDown { dcs.expireSessions(at: now) }
        let value = operation(&dcs)
        publishDCSChanges()
        scheduleSessionExpiry()
        return value
    }

    private func publishDCSChanges() {
        let changes = dcs.takeChanges()
        for (event, _) in changes {
            traceEvent(event)
            invariantChecker.dcsChanged(self, event)
        }
        guard !changes.isEmpty else { return }
        let message = KeyWatchMessage.events(changes.map(\.event))
        for member in members {
            guard let agentProcess = member.agentProcess, !agentProcess.isDead, agentProcess.watchStream.isOpen else {
                continue
            }
            if isHung(agentProcess.watchStream.dcsServerIndex) {
                agentProcess.watchStream.isStuck = true
            } else {
                send([message], to: agentProcess)
            }
        }
    }

    /// Sets a timer for the earliest session expiry, so that sessions expire even if no request arrives. If the session
    /// has been renewed by then, the timer is set again.
    private func scheduleSessionExpiry() {
        guard let next = dcs.nextSessionExpiry, nextSessionExpiry == nil || next < nextSessionExpiry ?? next else {
            return
        }
        nextSessionExpiry = next
        schedule(at: next) { self.expireSessions(planned: next) }
    }

    private func expireSessions(planned: Moment) {
        guard nextSessionExpiry == planned else { return }
        nextSessionExpiry = nil
        if dcsFaults.isDown { return }
        mutateDCS { _ in }
    }

    private func traceEvent(_ event: KeyEvent) {
        trace.addToHash(now, .dcs, named: event.key)
        trace.addToHash(now, .dcs, "revision", Int(event.revision))
        guard trace.output != nil else { return }
        let value = event.newState?.value
        switch event.key {
        case ClusterKey.leader:
            trace.log(now, .dcs, value.map { "the leader key is \($0)'s" } ?? "the leader key is gone")
        case ClusterKey.sync: trace.log(now, .dcs, "sync: \(dcs.cluster.sync.json.text())")
        case ClusterKey.initialize: trace.log(now, .dcs, "initialize: \(dcs.cluster.initialize.traceText)")
        case ClusterKey.configuration, ClusterKey.failover, ClusterKey.history, ClusterKey.successors,
            ClusterKey.restore, ClusterKey.upgrade, ClusterKey.operation:
            trace.log(now, .dcs, "\(event.key): \(value ?? "")")
        default: break
        }
    }
}
