// Sends requests to the other members over the model network.

import PatroniClusterModel
import PatroniHA
import PatroniLoop
import PatroniPorts
import PatroniSupport

struct SimulatedPeers: PeerClient {
    let world: World
    let incarnationID: Int

    private var incarnation: Incarnation { world.incarnations[incarnationID] }

    func status(of targets: [Member], by deadline: Moment) async -> [PeerStatus] {
        let own = incarnation
        let unanswered = targets.map { PeerStatus(name: $0.name, response: nil) }
        if targets.isEmpty { return unanswered }
        if await isAnsweredByOtherCluster(targets.map(\.name)) {
            let response = PeerResponse(isInRecovery: true, position: LSN(1), timeline: nil)
            return targets.map { PeerStatus(name: $0.name, response: response) }
        }
        let end = world.members[own.member].clock.global(deadline)
        let heard = await world.wait(own, otherwise: unanswered) { number in
            let poll = Poll(unanswered)
            world.at(end) { world.complete(own, number, poll.results) }
            for (place, member) in targets.enumerated() {
                world.requestStatus(own.member, member.name) { response in
                    poll.results[place].response = response
                    poll.pending.remove(place)
                    if poll.pending.isEmpty { world.complete(own, number, poll.results) }
                }
            }
        }
        let words = heard.map { peer in
            "\(peer.name) \(peer.response.map { "at \($0.position.map { "\($0)" } ?? "no position")" } ?? "is silent")"
        }
        world.trace.log(world.now, .member(own.member), "hears: \(words.joined(separator: ", "))")
        return heard
    }

    /// Sends the failsafe request to all members, and retries until each member has responded or the deadline passes.
    func requestFailsafeConsent(
        _ notice: FailsafeRequest, to circle: [MemberName: String], by deadline: Moment
    ) async -> [FailsafeReply] {
        if world.plan.injectedBug == .forgetsItsPromise { return await consentWithoutPromise(of: circle, by: deadline) }
        let own = incarnation
        let names = circle.keys.sorted()
        let silence: FailsafeReply.Response =
            world.plan.injectedBug == .timeoutTreatedAsConsent
            ? .accepted(nil, for: nil) : .unreachable("no answer in time")
        let unanswered = names.map { FailsafeReply(name: $0, response: silence) }
        if names.isEmpty { return [] }
        if await isAnsweredByOtherCluster(names) {
            return names.map { FailsafeReply(name: $0, response: .accepted(nil, for: nil)) }
        }
        let end = world.members[own.member].clock.global(deadline)
        return await world.wait(own, otherwise: unanswered) { number in
            let poll = Poll(unanswered)
            world.at(end) { world.complete(own, number, poll.results) }
            for (place, name) in names.enumerated() {
                world.requestFailsafe(own.member, name, notice, until: end) { response in
                    guard poll.pending.remove(place) != nil else { return }
                    poll.results[place].response = response
                    if poll.pending.isEmpty { world.complete(own, number, poll.results) }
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
                name: $0.name, response: $0.isReachable ? .accepted(nil, for: nil) : .unreachable("no answer"))
        }
    }

    func membersReaching(_ leader: MemberName, among members: [Member], by deadline: Moment) async -> [MemberName] {
        let own = incarnation
        let end = world.members[own.member].clock.global(deadline)
        var hearing: [MemberName] = []
        for member in members {
            let heard: MemberName? = await world.wait(own, otherwise: nil) { number in
                world.at(end) { world.complete(own, number, MemberName?.none) }
                world.requestHeartbeatLeader(own.member, member.name) { world.complete(self.incarnation, number, $0) }
            }
            if heard == leader { hearing.append(member.name) }
        }
        return hearing
    }

    func sendHeartbeat(
        of leader: MemberName, on version: KeyVersion?, to member: Member, by deadline: Moment
    ) async -> HeartbeatResponse? {
        if await isAnsweredByOtherCluster([member.name]) { return .promised(Heartbeat.promiseDuration) }
        let version = world.plan.injectedBug == .sealsOnAnySyncVersion ? world.dcs.cluster.sync.version : version
        let own = incarnation
        let end = world.members[own.member].clock.global(deadline)
        return await world.wait(own, otherwise: nil) { number in
            world.at(end) { world.complete(own, number, HeartbeatResponse?.none) }
            world.sendHeartbeat(own.member, member.name, of: leader, on: version) {
                world.complete(self.incarnation, number, $0)
            }
        }
    }

    func announceStepDown(of leader: MemberName, to members: [Member], by deadline: Moment) async {
        for member in members { world.sendFarewell(incarnation.member, member.name, of: leader) }
    }

    func isAlive(_ member: Member, by deadline: Moment) async -> Bool { false }

    /// The simulator does not model a Citus coordinator.
    func send(_ notice: CitusWorkerNotification, to coordinator: Member, by deadline: Moment) async -> Bool { false }
    /// Simulated members serve no REST pages.
    func fetchJSON(_ path: String, from member: Member, by deadline: Moment) async -> JSON? { nil }

    /// Returns whether replicas of another cluster, with the same member names, receive the requests and respond.
    private func isAnsweredByOtherCluster(_ names: [MemberName]) async -> Bool {
        guard world.members[incarnation.member].reachesOtherCluster,
            let sender = incarnation.agent?.ports.status.current.identity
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
        await world.suspend(incarnation, .milliseconds(1))
        return true
    }

    /// Collects responses as they arrive.
    private final class Poll<Response> {
        var results: [Response]
        /// The indexes of the members that have not responded yet.
        var pending: Set<Int>

        init(_ unanswered: [Response]) {
            results = unanswered
            pending = Set(unanswered.indices)
        }
    }
}

extension World {
    /// Sends a request to another member's agent. It is dropped unless that agent is running when it arrives.
    private func request(
        _ from: Int, _ name: MemberName, _ arrive: @escaping (_ to: Int, _ life: Int, Agent) -> Void
    ) {
        guard let to = members.firstIndex(where: { $0.name == name }) else { return }
        send(from: from, to: to) { [self] in
            guard let life = members[to].incarnation, !life.isDead, !life.isFrozen, let agent = life.agent else {
                return
            }
            arrive(to, life.number, agent)
        }
    }

    /// Simulates `GET /patroni`. There is no reply if the network or the other agent fails.
    func requestStatus(_ from: Int, _ name: MemberName, _ reply: @escaping (PeerResponse?) -> Void) {
        request(from, name) { [self] to, life, agent in
            lastRequestID += 1
            let requestID = lastRequestID
            statusReplyHandlers[requestID] = reply
            Task { @Sendable in
                let reading = await AgentBackend(agent: agent).readServer()
                sendStatusReply(life, to, from, agent.ports.status.current.with(reading), requestID)
            }
        }
    }

    private func sendStatusReply(
        _ life: Int, _ to: Int, _ from: Int, _ snapshot: StatusSnapshot, _ requestID: Int
    ) {
        guard let reply = statusReplyHandlers.removeValue(forKey: requestID), !incarnations[life].isDead else { return }
        let page = JSON.object(StatusPage.json(snapshot, now: members[to].clock.local(now)))
        // A member that reports no LSN is treated as unreachable, as in MemberClient.
        let response = page["xlog"]?.object == nil ? nil : PeerResponse(statusPage: page)
        send(from: to, to: from) { reply(response) }
    }

    /// Simulates `POST /failsafe`, which is retried every second until a reply arrives.
    func requestFailsafe(
        _ from: Int, _ name: MemberName, _ notice: FailsafeRequest, until end: Moment,
        _ reply: @escaping (FailsafeReply.Response) -> Void
    ) {
        guard members.contains(where: { $0.name == name }), now < end else { return }
        let attempt = Attempt()
        after(.seconds(1)) {
            if !attempt.isAnswered { self.requestFailsafe(from, name, notice, until: end, reply) }
        }
        request(from, name) { [self] to, life, agent in
            lastRequestID += 1
            let requestID = lastRequestID
            failsafeReplyHandlers[requestID] = { response in
                attempt.isAnswered = true
                reply(response)
            }
            Task { @Sendable in
                let response = await agent.handleFailsafe(notice)
                sendFailsafeReply(life, to, from, response, requestID)
            }
        }
    }

    /// Simulates `GET /heartbeat`.
    func requestHeartbeatLeader(_ from: Int, _ name: MemberName, _ reply: @escaping @Sendable (MemberName?) -> Void) {
        request(from, name) { [self] to, life, agent in
            Task { @Sendable in
                let heard = await agent.responsiveLeader
                if !incarnations[life].isDead { send(from: to, to: from) { reply(heard) } }
            }
        }
    }

    /// Simulates `POST /heartbeat`.
    func sendHeartbeat(
        _ from: Int, _ name: MemberName, of leader: MemberName, on version: KeyVersion?,
        _ reply: @escaping @Sendable (HeartbeatResponse?) -> Void
    ) {
        request(from, name) { [self] to, life, agent in
            Task { @Sendable in
                let response = await agent.handleHeartbeat(from: leader, version: version)
                if !incarnations[life].isDead { send(from: to, to: from) { reply(response) } }
            }
        }
    }

    func sendFarewell(_ from: Int, _ name: MemberName, of leader: MemberName) {
        guard let to = members.firstIndex(where: { $0.name == name }) else { return }
        // The connection belongs to the recipient's current agent process, so the message is lost if that agent
        // restarts.
        let life = members[to].incarnation
        send(from: from, to: to) { [self] in
            guard let life, members[to].incarnation === life, !life.isDead, !life.isFrozen, let agent = life.agent
            else {
                return
            }
            Task { @Sendable in await agent.handleStepDown(of: leader) }
        }
    }

    private func sendFailsafeReply(_ life: Int, _ to: Int, _ from: Int, _ answer: FailsafeConsent, _ requestID: Int) {
        guard let reply = failsafeReplyHandlers.removeValue(forKey: requestID), !incarnations[life].isDead else {
            return
        }
        let response: FailsafeReply.Response =
            switch answer {
            case .accepted(let position, let time): .accepted(position, for: time)
            case .refused(let refusal): .refused(refusal.traceText)
            }
        trace.record(now, .member(to), "failsafe")
        trace.log(now, .member(to), "tells \(members[from].name) about failsafe mode: \(response.traceText)")
        send(from: to, to: from) { reply(response) }
    }

    private final class Attempt {
        var isAnswered = false
    }

    /// Sends a message between members. A lost message has no effect.
    private func send(from: Int, to: Int, _ arrive: @escaping () -> Void) {
        guard network.isOpen(.member(from), .member(to)) else { return }
        let delay = random.duration(.microseconds(200)...(.milliseconds(2)))
        after(delay + network.delay(.member(from), .member(to))) {
            if self.network.isOpen(.member(from), .member(to)) { arrive() }
        }
    }
}
