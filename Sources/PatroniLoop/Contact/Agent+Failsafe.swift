// Failsafe mode in the agent: asks the other members, answers them, and remembers its promises.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension Agent {
    /// Asks all members whether this primary may go on without the store. The lease that follows counts from before the first
    /// question was sent.
    func askFailsafe(_ circle: [MemberName: String], by deadline: Moment) async -> Learned {
        let question = lease.question(at: now)
        let own = member()
        let notice = FailsafeNotice(
            name: me, connectionURL: own.connectionURL, apiURL: own.apiURL, slots: slotPositions(lastWrittenPosition))
        let answers = FailsafeAnswers(await parts.members.failsafe(notice, to: circle, by: deadline))
        for reply in answers.replies { report(reply, circle[reply.name] ?? "") }
        let claim = lease.learn(answers, of: question, at: now, settings)
        if answers.areUnanimous { contact.failsafe.agreed(answers.positions) }
        publishStatusBoard()
        return .failsafe(answers, claim)
    }

    private func report(_ reply: FailsafeReply, _ address: String) {
        let endpoint = MemberURL.failsafe(address)
        switch reply.answer {
        case .accepted: log.info("Got response from \(reply.name) \(endpoint): Accepted")
        case .refused(let text): log.info("Got response from \(reply.name) \(endpoint): \(text)")
        case .silent(let why): log.warning("Request failed to \(reply.name): POST \(endpoint) (\(why))")
        }
    }

    /// Answers a primary that wants to go on without the store. Agreeing is a promise, so it is recorded before it is sent.
    package func takeFailsafe(_ notice: FailsafeNotice) -> FailsafeAnswer {
        let situation = Situation(observation(of: cluster, job: job), memory)
        // A request for the key that is under way may succeed, or may have done so already.
        if let refusal = situation.failsafeRefusal(to: notice.name, isTakingTheKey: lease.isAsking) {
            return .refused(refusal)
        }
        lease.promise(
            FailsafePromise(
                leader: notice.name, connectionURL: notice.connectionURL, apiURL: notice.apiURL, slots: notice.slots,
                until: now + settings.ttl))
        publishStatusBoard()
        return .accepted(look.status.running?.position, for: settings.ttl)
    }

    /// PostgreSQL has stopped here and the key is released. Without this message a member that has just started could not rule
    /// out that this leader goes on in failsafe mode, by consent from before that start, and would have to wait for a ttl.
    func sayFarewell() async {
        guard settings.isFailsafeModeEnabled, let members = cluster?.members.filter({ $0.name != me }) else { return }
        await parts.members.sayFarewell(of: me, to: members, by: now + .milliseconds(300))
    }

    /// The leader no longer relies on consent from before this agent's start. Later consent is this agent's own promise.
    package func takeFarewell(of leader: MemberName) {
        contact.failsafe.hasLeft(leader)
        if cluster?.isUnlocked == true { wakeUps.wake(.request) }
    }

    /// The leader publishes which members have to agree; a member that is not listed may not take over (HA-212).
    func publishFailsafeMap(by deadline: Moment) async {
        guard settings.isFailsafeModeEnabled, lease.isValid(at: now), let cluster else { return }
        let map = contact.failsafe.map.next(
            cluster.members, me: me, apiURL: local.restAPI.apiURL, at: now, ttl: settings.ttl)
        if map == contact.failsafe.map.confirmed { return }
        // From now on the store may list these members, so this member's next agent has to ask them, too.
        contact.failsafe.map.wrote(map, .unknown(StoreFailure(.unreachable, "it is being written")))
        guard await keepLeaseNote() else {
            return log.warning("the failsafe key has to wait: the data directory can't be written to")
        }
        let outcome = await parts.store.writeFailsafe(map, by: deadline)
        contact.failsafe.map.wrote(map, outcome)
        switch outcome {
        case .written:
            contact.failsafe.published(map)
            publishStatusBoard()
        case .unknown(let failure): log.warning("the failsafe key could not be written: \(failure)")
        case .conflict: break
        }
    }

    /// The cluster by which slots are arranged: without the store, the last view of it with the positions known through failsafe
    /// mode (HA-040, HA-042, HA-217).
    var clusterForSlots: Cluster? {
        let promise = lease.promise.flatMap { $0.isValid(at: now) && $0.leader != me ? $0 : nil }
        if let cluster { return cluster.isUnlocked ? promise?.applied(to: cluster) ?? cluster : cluster }
        guard settings.isFailsafeModeEnabled, var last = storeSight.lastClusterWithLeader else { return nil }
        if let promise { return promise.applied(to: last) }
        guard let agreed = lease.agreedUntil, now < agreed else { return nil }
        for index in last.members.indices where last.members[index].tags.upstream != nil {
            let name = last.members[index].name
            last.members[index].position = contact.failsafe.positions[name] ?? last.members[index].position
        }
        return last
    }
}
