// Sends requests to the other members over the model network.

import PatroniClusterModel
import PatroniHA
import PatroniLoop
import PatroniPorts
import PatroniSupport

struct SimulatedPeers: PeerClient {
    let world: SimulationWorld
    let agentProcessID: Int

    private var agentProcess: SimulatedAgentProcess { world.agentProcesses[agentProcessID] }

    func status(of targets: [Member], by deadline: Moment) async -> [PeerStatus] {
        let own = agentProcess
        let unanswered = targets.map { PeerStatus(name: $0.name, response: nil) }
        if targets.isEmpty { return unanswered }
        if await isAnsweredByOtherCluster(targets.map(\.name)) {
            let response = PeerResponse(isInRecovery: true, position: LSN(1), timeline: nil)
            return targets.map { PeerStatus(name: $0.name, response: response) }
        }
        let end = world.members[own.memberIndex].clock.globalTime(atLocal: deadline)
        let heard = await world.wait(own, otherwise: unanswered) { number in
            let poll = ResponseCollector(unanswered)
            world.schedule(at: end) { world.resumeTask(in: own, waitID: number, returning: poll.results) }
            for (place, member) in targets.enumerated() where !hasOutdatedAddress(member) {
                world.requestStatus(from: own.memberIndex, to: member.name) { response in
                    poll.results[place].response = response
                    poll.pending.remove(place)
                    if poll.pending.isEmpty { world.resumeTask(in: own, waitID: number, returning: poll.results) }
                }
            }
        }
        let words = heard.map { peer in
            "\(peer.name) \(peer.response.map { "at \($0.position.map { "\($0)" } ?? "no position")" } ?? "is silent")"
        }
        world.trace.log(world.now, .member(own.memberIndex), "hears: \(words.joined(separator: ", "))")
        return heard
    }

    private func hasOutdatedAddress(_ member: Member) -> Bool {
        world.plan.changesAddresses
            && !world.members.contains { member.apiURL?.contains("//\($0.name):\($0.apiPort)/") == true }
    }

    /// Sends the failsafe request to all members, and retries until each member has responded or the deadline passes.
    func requestFailsafeConsent(
        _ notice: FailsafeRequest, to circle: [MemberName: String], by deadline: Moment
    ) async -> [FailsafeReply] {
        if world.plan.injectedBug == .forgetsFailsafePromise {
            return await consentWithoutPromise(of: circle, by: deadline)
        }
        let own = agentProcess
        let names = circle.keys.sorted()
        let silence: FailsafeReply.Response =
            world.plan.injectedBug == .timeoutTreatedAsConsent
            ? .accepted(nil, for: nil) : .unreachable("no answer in time")
        let unanswered = names.map { FailsafeReply(name: $0, response: silence) }
        if names.isEmpty { return [] }
        if await isAnsweredByOtherCluster(names) {
            return names.map { FailsafeReply(name: $0, response: .accepted(nil, for: nil)) }
        }
        let end = world.members[own.memberIndex].clock.globalTime(atLocal: deadline)
        return await world.wait(own, otherwise: unanswered) { number in
            let poll = ResponseCollector(unanswered)
            world.schedule(at: end) { world.resumeTask(in: own, waitID: number, returning: poll.results) }
            for (place, name) in names.enumerated() {
                world.requestFailsafe(own.memberIndex, name, notice, until: end) { response in
                    guard poll.pending.remove(place) != nil else { return }
                    poll.results[place].response = response
                    if poll.pending.isEmpty { world.resumeTask(in: own, waitID: number, returning: poll.results) }
                }
            }
        }
    }

    /// Implements an injected bug: every member that responds gives its failsafe consent without promising to stay out
    /// of the leader race.
    private func consentWithoutPromise(of circle: [MemberName: String], by deadline: Moment) async -> [FailsafeReply] {
        let members = world.dcs.cluster.members.filter { circle[$0.name] != nil }
        return await status(of: members, by: deadline).map {
            FailsafeReply(
                name: $0.name,
                response: $0.server != .unreachable ? .accepted(nil, for: nil) : .unreachable("no answer"))
        }
    }

    func membersReaching(_ leader: MemberName, among members: [Member], by deadline: Moment) async -> [MemberName] {
        let own = agentProcess
        let end = world.members[own.memberIndex].clock.globalTime(atLocal: deadline)
        var hearing: [MemberName] = []
        for member in members {
            let heard: MemberName? = await world.wait(own, otherwise: nil) { number in
                world.schedule(at: end) { world.resumeTask(in: own, waitID: number, returning: MemberName?.none) }
                world.requestHeartbeatLeader(from: own.memberIndex, to: member.name) {
                    world.resumeTask(in: self.agentProcess, waitID: number, returning: $0)
                }
            }
            if heard == leader { hearing.append(member.name) }
        }
        return hearing
    }

    func probe(_ probe: MemberProbe, on member: Member, by deadline: Moment) async -> MemberProbe.Result? {
        let own = agentProcess
        let end = world.members[own.memberIndex].clock.globalTime(atLocal: deadline)
        return await world.wait(own, otherwise: nil) { number in
            world.schedule(at: end) { world.resumeTask(in: own, waitID: number, returning: MemberProbe.Result?.none) }
            world.sendProbe(probe, from: own.memberIndex, to: member.name) {
                world.resumeTask(in: self.agentProcess, waitID: number, returning: $0)
            }
        }
    }

    func send(_ heartbeat: HeartbeatMessage, to member: Member, by deadline: Moment) async -> HeartbeatResponse? {
        if await isAnsweredByOtherCluster([member.name]) {
            return .promisedNoTakeover(Heartbeat.noTakeoverPromiseDuration)
        }
        var heartbeat = heartbeat
        if world.plan.injectedBug == .sealsOnAnySyncVersion {
            heartbeat.takeoverListVersion = world.dcs.cluster.sync.version
        }
        let own = agentProcess
        let end = world.members[own.memberIndex].clock.globalTime(atLocal: deadline)
        return await world.wait(own, otherwise: nil) { number in
            world.schedule(at: end) { world.resumeTask(in: own, waitID: number, returning: HeartbeatResponse?.none) }
            world.send(heartbeat, from: own.memberIndex, to: member.name) {
                world.resumeTask(in: self.agentProcess, waitID: number, returning: $0)
            }
        }
    }

    func announceStepDown(of leader: MemberName, leaseID: String, to members: [Member], by deadline: Moment) async {
        for member in members {
            world.sendStepDownNotice(from: agentProcess.memberIndex, to: member.name, of: leader, leaseID: leaseID)
        }
    }

    func isAlive(_ member: Member, by deadline: Moment) async -> Bool { false }

    /// The simulator does not model a Citus coordinator.
    func send(_ notice: CitusWorkerNotification, to coordinator: Member, by deadline: Moment) async -> Bool { false }
    /// Simulated members serve no REST pages.
    func fetchJSON(_ path: String, from member: Member, by deadline: Moment) async -> JSON? { nil }

    /// Returns whether the requests are misrouted to another cluster with the same member names, and that cluster
    /// accepts them.
    private func isAnsweredByOtherCluster(_ names: [MemberName]) async -> Bool {
        guard world.members[agentProcess.memberIndex].reachesOtherCluster,
            let sender = agentProcess.agent?.ports.status.current.identity
        else {
            return false
        }
        // The other cluster differs in its scope or only in its system identifier.
        let scope = world.plan.seed % 8 < 4 ? "model" : "other"
        let isMisdirected = names.allSatisfy { name in
            let other = PeerIdentity(scope: scope, name: name, systemIdentifiers: [SystemIdentifier("9999999999")])
            return PeerIdentity(headerValue: sender.peer(named: name).headerValue).mismatch(with: other) != nil
        }
        if isMisdirected, world.plan.injectedBug != .trustsAnyAddress { return false }
        await world.suspend(agentProcess, .milliseconds(1))
        return true
    }

    /// Collects responses as they arrive.
    private final class ResponseCollector<Response> {
        var results: [Response]
        /// The indexes of the members that have not responded yet.
        var pending: Set<Int>

        init(_ unanswered: [Response]) {
            results = unanswered
            pending = Set(unanswered.indices)
        }
    }
}

extension SimulationWorld {
    /// Sends a request to another member's agent. The request is dropped if that agent is dead or frozen on arrival.
    private func sendToAgent(
        from: Int, to name: MemberName, onArrival arrive: @escaping (_ to: Int, _ life: Int, Agent) -> Void
    ) {
        guard let to = members.firstIndex(where: { $0.name == name }) else { return }
        send(from: from, to: to) { [self] in
            guard let life = members[to].agentProcess, !life.isDead, !life.isFrozen, let agent = life.agent else {
                return
            }
            arrive(to, life.number, agent)
        }
    }

    /// Simulates `GET /patroni`. There is no reply if the network or the other agent fails.
    func requestStatus(from: Int, to name: MemberName, onReply reply: @escaping (PeerResponse?) -> Void) {
        sendToAgent(from: from, to: name) { [self] to, life, agent in
            lastRequestID += 1
            let requestID = lastRequestID
            statusReplyHandlers[requestID] = reply
            Task { @Sendable in
                let reading = await AgentBackend(agent: agent).readPostgresStatus()
                sendStatusReply(
                    incarnationID: life, responder: to, requester: from,
                    snapshot: agent.ports.status.current.updated(with: reading), requestID: requestID)
            }
        }
    }

    private func sendStatusReply(
        incarnationID life: Int, responder to: Int, requester from: Int, snapshot: StatusSnapshot, requestID: Int
    ) {
        guard let reply = statusReplyHandlers.removeValue(forKey: requestID), !agentProcesses[life].isDead else {
            return
        }
        let page = JSON.object(StatusPage.json(snapshot, now: members[to].clock.localTime(atGlobal: now)))
        var response = PeerResponse(statusPage: page)
        if plan.injectedBug == .waitsForMemberWithoutDCS { response?.hasNeverReachedDCS = nil }
        send(from: to, to: from) { [response] in reply(response) }
    }

    /// Simulates `POST /failsafe`, which is retried every second until a reply arrives.
    func requestFailsafe(
        _ from: Int, _ name: MemberName, _ notice: FailsafeRequest, until end: Moment,
        _ reply: @escaping (FailsafeReply.Response) -> Void
    ) {
        guard members.contains(where: { $0.name == name }), now < end else { return }
        let attempt = FailsafeAttempt()
        schedule(after: .seconds(1)) {
            if !attempt.isAnswered { self.requestFailsafe(from, name, notice, until: end, reply) }
        }
        sendToAgent(from: from, to: name) { [self] to, life, agent in
            lastRequestID += 1
            let requestID = lastRequestID
            failsafeReplyHandlers[requestID] = { response in
                attempt.isAnswered = true
                reply(response)
            }
            Task { @Sendable in
                let response = await agent.handleFailsafe(notice)
                sendFailsafeReply(
                    incarnationID: life, responder: to, requester: from, consent: response, requestID: requestID)
            }
        }
    }

    /// Simulates `GET /heartbeat`.
    func requestHeartbeatLeader(
        from: Int, to name: MemberName, onReply reply: @escaping @Sendable (MemberName?) -> Void
    ) {
        sendToAgent(from: from, to: name) { [self] to, life, agent in
            Task { @Sendable in
                let heard = await agent.responsiveLeader
                if !agentProcesses[life].isDead { send(from: to, to: from) { reply(heard) } }
            }
        }
    }

    /// Simulates `POST /probe`.
    func sendProbe(
        _ probe: MemberProbe, from: Int, to name: MemberName,
        onReply reply: @escaping @Sendable (MemberProbe.Result?) -> Void
    ) {
        sendToAgent(from: from, to: name) { [self] to, life, agent in
            Task { @Sendable in
                let result = await AgentBackend(agent: agent).run(probe)
                if !agentProcesses[life].isDead { send(from: to, to: from) { reply(result) } }
            }
        }
    }

    /// Simulates `POST /heartbeat`.
    func send(
        _ heartbeat: HeartbeatMessage, from: Int, to name: MemberName,
        _ reply: @escaping @Sendable (HeartbeatResponse?) -> Void
    ) {
        sendToAgent(from: from, to: name) { [self] to, life, agent in
            Task { @Sendable in
                let response = await agent.handle(heartbeat)
                if !agentProcesses[life].isDead { send(from: to, to: from) { reply(response) } }
            }
        }
    }

    func sendStepDownNotice(from: Int, to name: MemberName, of leader: MemberName, leaseID: String) {
        guard let to = members.firstIndex(where: { $0.name == name }) else { return }
        // The connection belongs to the recipient's current agent process, so the message is lost if that agent
        // restarts.
        let life = members[to].agentProcess
        send(from: from, to: to) { [self] in
            guard let life, members[to].agentProcess === life, !life.isDead, !life.isFrozen, let agent = life.agent
            else {
                return
            }
            Task { @Sendable in await agent.handleStepDown(of: leader, leaseID: leaseID) }
        }
    }

    private func sendFailsafeReply(
        incarnationID life: Int, responder to: Int, requester from: Int, consent answer: FailsafeConsent, requestID: Int
    ) {
        guard let reply = failsafeReplyHandlers.removeValue(forKey: requestID), !agentProcesses[life].isDead else {
            return
        }
        let response: FailsafeReply.Response =
            switch answer {
            case .accepted(let position, let time): .accepted(position, for: time)
            case .refused(let refusal): .refused(refusal.traceText)
            }
        trace.addToHash(now, .member(to), "failsafe")
        trace.log(now, .member(to), "tells \(members[from].name) about failsafe mode: \(response.traceText)")
        send(from: to, to: from) { reply(response) }
    }

    private final class FailsafeAttempt {
        var isAnswered = false
    }

    /// Calls `arrive` after the network delay between two members. Does nothing if the link is blocked.
    private func send(from: Int, to: Int, _ arrive: @escaping () -> Void) {
        guard network.isOpen(from: .member(from), to: .member(to)) else { return }
        let delay = random.duration(.microseconds(200)...(.milliseconds(2)))
        schedule(after: delay + network.delay(from: .member(from), to: .member(to))) {
            if self.network.isOpen(from: .member(from), to: .member(to)) { arrive() }
        }
    }
}
