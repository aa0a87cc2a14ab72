// Sends requests to the other members over the model network.

import PatroniClusterModel
import PatroniHA
import PatroniLoop
import PatroniPorts
import PatroniSupport

struct SimulatedPeers: Peers {
    let world: World
    let life: Int

    private var own: Incarnation { world.lives[life] }

    func status(of asked: [Member], by deadline: Moment) async -> [PeerStatus] {
        let own = own
        let silent = asked.map { PeerStatus(name: $0.name, answer: nil) }
        if asked.isEmpty { return silent }
        if await isAnsweredByOtherCluster(asked.map(\.name)) {
            let answer = PeerAnswer(isInRecovery: true, position: LSN(1), timeline: nil)
            return asked.map { PeerStatus(name: $0.name, answer: answer) }
        }
        let end = world.members[own.member].clock.global(deadline)
        let heard = await world.wait(own, otherwise: silent) { number in
            let poll = Poll(silent)
            world.at(end) { world.answer(own, number, poll.found) }
            for (place, member) in asked.enumerated() {
                world.ask(own.member, member.name) { answer in
                    poll.found[place].answer = answer
                    poll.open.remove(place)
                    if poll.open.isEmpty { world.answer(own, number, poll.found) }
                }
            }
        }
        let words = heard.map { peer in
            "\(peer.name) \(peer.answer.map { "at \($0.position.map { "\($0)" } ?? "no position")" } ?? "is silent")"
        }
        world.trace.say(world.now, .member(own.member), "hears: \(words.joined(separator: ", "))")
        return heard
    }

    /// Retries the request to all members until each one has responded.
    func failsafe(
        _ notice: FailsafeNotice, to circle: [MemberName: String], by deadline: Moment
    ) async -> [FailsafeReply] {
        if world.plan.spoil == .forgetsItsPromise { return await consentWithoutPromise(of: circle, by: deadline) }
        let own = own
        let names = circle.keys.sorted()
        let silence: FailsafeReply.Answer =
            world.plan.spoil == .silenceIsConsent ? .accepted(nil, for: nil) : .silent("no answer in time")
        let silent = names.map { FailsafeReply(name: $0, answer: silence) }
        if names.isEmpty { return [] }
        if await isAnsweredByOtherCluster(names) {
            return names.map { FailsafeReply(name: $0, answer: .accepted(nil, for: nil)) }
        }
        let end = world.members[own.member].clock.global(deadline)
        return await world.wait(own, otherwise: silent) { number in
            let poll = Poll(silent)
            world.at(end) { world.answer(own, number, poll.found) }
            for (place, name) in names.enumerated() {
                world.askFailsafe(own.member, name, notice, until: end) { answer in
                    guard poll.open.remove(place) != nil else { return }
                    poll.found[place].answer = answer
                    if poll.open.isEmpty { world.answer(own, number, poll.found) }
                }
            }
        }
    }

    /// Implements an injected bug: every member that responds consents without making a promise.
    private func consentWithoutPromise(of circle: [MemberName: String], by deadline: Moment) async -> [FailsafeReply] {
        let members = world.store.cluster.members.filter { circle[$0.name] != nil }
        return await status(of: members, by: deadline).map {
            FailsafeReply(name: $0.name, answer: $0.isReachable ? .accepted(nil, for: nil) : .silent("no answer"))
        }
    }

    func whoHears(_ leader: MemberName, among members: [Member], by deadline: Moment) async -> [MemberName] {
        let own = own
        let end = world.members[own.member].clock.global(deadline)
        var hearing: [MemberName] = []
        for member in members {
            let heard: MemberName? = await world.wait(own, otherwise: nil) { number in
                world.at(end) { world.answer(own, number, MemberName?.none) }
                world.askWhomItHears(own.member, member.name) { world.answer(self.own, number, $0) }
            }
            if heard == leader { hearing.append(member.name) }
        }
        return hearing
    }

    func heartbeat(
        of leader: MemberName, on version: KeyVersion?, to member: Member, by deadline: Moment
    ) async -> HeartbeatAnswer? {
        if await isAnsweredByOtherCluster([member.name]) { return .promised(Heartbeat.promise) }
        let version = world.plan.spoil == .sealsOnAnything ? world.store.cluster.sync.version : version
        let own = own
        let end = world.members[own.member].clock.global(deadline)
        return await world.wait(own, otherwise: nil) { number in
            world.at(end) { world.answer(own, number, HeartbeatAnswer?.none) }
            world.sendHeartbeat(own.member, member.name, of: leader, on: version) { world.answer(self.own, number, $0) }
        }
    }

    func sayFarewell(of leader: MemberName, to members: [Member], by deadline: Moment) async {
        for member in members { world.sendFarewell(own.member, member.name, of: leader) }
    }

    func isAlive(_ member: Member, by deadline: Moment) async -> Bool { false }

    /// The simulator does not model a Citus coordinator.
    func tell(_ notice: CitusNotice, to coordinator: Member, by deadline: Moment) async -> Bool { false }
    /// Simulated members serve no REST pages.
    func page(_ path: String, of member: Member, by deadline: Moment) async -> JSON? { nil }

    /// Returns whether replicas of another cluster, with the same member names, receive the requests and respond.
    private func isAnsweredByOtherCluster(_ names: [MemberName]) async -> Bool {
        guard world.members[own.member].reachesOtherCluster, let sender = own.agent?.ports.status.current.identity
        else {
            return false
        }
        // The other cluster differs in its scope or only in its system identifier.
        let scope = world.plan.seed % 8 < 4 ? "model" : "other"
        let isMisdirected = names.allSatisfy { name in
            let other = PeerIdentity(scope: scope, name: name, systemIdentifiers: [SystemIdentifier("9999999999")])
            return PeerIdentity(headerValue: sender.peer(named: name).headerValue).mismatch(with: other) != nil
        }
        if isMisdirected, world.plan.spoil != .trustsAnyAddress { return false }
        await world.pass(own, .milliseconds(1))
        return true
    }

    /// Collects responses as they arrive.
    private final class Poll<Answer> {
        var found: [Answer]
        /// The indexes of the members that have not responded yet.
        var open: Set<Int>

        init(_ silent: [Answer]) {
            found = silent
            open = Set(silent.indices)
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
            guard let life = members[to].life, !life.isDead, !life.isFrozen, let agent = life.agent else { return }
            arrive(to, life.number, agent)
        }
    }

    /// Simulates `GET /patroni`. There is no reply if the network or the other agent fails.
    func ask(_ from: Int, _ name: MemberName, _ reply: @escaping (PeerAnswer?) -> Void) {
        request(from, name) { [self] to, life, agent in
            lastQuestion += 1
            let question = lastQuestion
            questions[question] = reply
            Task { @Sendable in
                let reading = await AgentBackend(agent: agent).readServer()
                answerPeer(life, to, from, agent.ports.status.current.with(reading), question)
            }
        }
    }

    private func answerPeer(
        _ life: Int, _ to: Int, _ from: Int, _ snapshot: StatusSnapshot, _ question: Int
    ) {
        guard let reply = questions.removeValue(forKey: question), !lives[life].isDead else { return }
        let page = JSON.object(StatusPage.json(snapshot, now: members[to].clock.local(now)))
        // A member that reports no LSN is treated as unreachable, as in MemberClient.
        let answer = page["xlog"]?.object == nil ? nil : PeerAnswer(statusPage: page)
        send(from: to, to: from) { reply(answer) }
    }

    /// Simulates `POST /failsafe`, which is retried every second until a reply arrives.
    func askFailsafe(
        _ from: Int, _ name: MemberName, _ notice: FailsafeNotice, until end: Moment,
        _ reply: @escaping (FailsafeReply.Answer) -> Void
    ) {
        guard members.contains(where: { $0.name == name }), now < end else { return }
        let attempt = Attempt()
        after(.seconds(1)) {
            if !attempt.isAnswered { self.askFailsafe(from, name, notice, until: end, reply) }
        }
        request(from, name) { [self] to, life, agent in
            lastQuestion += 1
            let question = lastQuestion
            promises[question] = { answer in
                attempt.isAnswered = true
                reply(answer)
            }
            Task { @Sendable in
                let answer = await agent.handleFailsafe(notice)
                promise(life, to, from, answer, question)
            }
        }
    }

    /// Simulates `GET /heartbeat`.
    func askWhomItHears(_ from: Int, _ name: MemberName, _ reply: @escaping @Sendable (MemberName?) -> Void) {
        request(from, name) { [self] to, life, agent in
            Task { @Sendable in
                let heard = await agent.responsiveLeader
                if !lives[life].isDead { send(from: to, to: from) { reply(heard) } }
            }
        }
    }

    /// Simulates `POST /heartbeat`.
    func sendHeartbeat(
        _ from: Int, _ name: MemberName, of leader: MemberName, on version: KeyVersion?,
        _ reply: @escaping @Sendable (HeartbeatAnswer?) -> Void
    ) {
        request(from, name) { [self] to, life, agent in
            Task { @Sendable in
                let answer = await agent.handleHeartbeat(from: leader, version: version)
                if !lives[life].isDead { send(from: to, to: from) { reply(answer) } }
            }
        }
    }

    func sendFarewell(_ from: Int, _ name: MemberName, of leader: MemberName) {
        guard let to = members.firstIndex(where: { $0.name == name }) else { return }
        // The connection belongs to the current agent, so a restarted one does not receive the message.
        let life = members[to].life
        send(from: from, to: to) { [self] in
            guard let life, members[to].life === life, !life.isDead, !life.isFrozen, let agent = life.agent else {
                return
            }
            Task { @Sendable in await agent.handleStepDown(of: leader) }
        }
    }

    private func promise(_ life: Int, _ to: Int, _ from: Int, _ answer: FailsafeAnswer, _ question: Int) {
        guard let reply = promises.removeValue(forKey: question), !lives[life].isDead else { return }
        let said: FailsafeReply.Answer =
            switch answer {
            case .accepted(let position, let time): .accepted(position, for: time)
            case .refused(let refusal): .refused(refusal.traceText)
            }
        trace.note(now, .member(to), "failsafe")
        trace.say(now, .member(to), "tells \(members[from].name) about failsafe mode: \(said.traceText)")
        send(from: to, to: from) { reply(said) }
    }

    private final class Attempt {
        var isAnswered = false
    }

    /// Sends a message between members. A lost message has no effect.
    private func send(from: Int, to: Int, _ arrive: @escaping () -> Void) {
        guard network.isOpen(.member(from), .member(to)) else { return }
        let delay = chance.duration(.microseconds(200)...(.milliseconds(2)))
        after(delay + network.delay(.member(from), .member(to))) {
            if self.network.isOpen(.member(from), .member(to)) { arrive() }
        }
    }
}
