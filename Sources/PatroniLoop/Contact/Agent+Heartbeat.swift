// Heartbeats between leader and standbys, beside the turns: a silent store or server can hold those up for long.

import Logging
import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension Agent {
    var knownCluster: Cluster? { cluster ?? storeSight.lastClusterWithLeader }

    /// Whether this leader's heartbeats allow sealing: a standby may only seal on a version of the list that a heartbeat carried.
    var mayBeSealed: Bool {
        guard takesPart, settings.takeoverKey == .sync || parts.leaseGuard.hasFencer else { return false }
        return knownCluster?.sealingObstacle(settings)?.isEmptyList ?? true
    }

    private var takesPart: Bool { settings.takeoverKey != nil && !settings.isPaused && !hasEnded }

    /// In maintenance mode a primary accepts writes without a lease, too.
    var isWriting: Bool { lease.isValid(at: now) || settings.isPaused && memory.role == .primary }

    /// Whatever changes meanwhile, a leader goes on until the store has taken a list on which no standby can seal: a standby
    /// may have an older view, or have taken over already.
    private var isInTouch: Bool {
        if isWriting { return mayBeSealed || contact.allowance.isExposed || contact.hold.standsStill }
        return takesPart && contact.silence.leader != nil
    }

    /// Starts the heartbeats when there is something to send or to hear; they end when there is nothing more.
    func stayInTouch() {
        guard !contact.isKept, isInTouch else { return }
        let task = Task {
            while isInTouch {
                let next = isWriting ? await lead() : await listen()
                await parts.time.sleep(until: next)
            }
            parts.leaseGuard.holdsWrites(from: nil)
            contact.ended()
        }
        contact.isKept(by: task)
    }

    // MARK: as the leader

    /// Returns when to look again.
    private func lead() async -> Moment {
        // The former leader was silent when this member took over; it may be back.
        contact.silence = LeaderSilence()
        if now >= contact.nextHeartbeat { await sendHeartbeats() } else { await holdIfNeeded() }
        noticeBeingUnheard()
        let moments = [contact.allowance.nextStep(after: now, me), contact.allowance.heardUntil]
        return moments.compactMap { $0 }.filter { $0 > now }.reduce(contact.nextHeartbeat, min)
    }

    /// Starts a turn when no member confirms the heartbeats any more: the leader may have to step down.
    private func noticeBeingUnheard() {
        if contact.becomesUnheard(at: now) { wakeUps.wake(.silence) }
    }

    private func sendHeartbeats() async {
        contact.sendsHeartbeats(next: now + Heartbeat.period)
        let key = mayBeSealed ? settings.takeoverKey : nil
        let stamp = key.flatMap { contact.allowance.carried($0, at: now, by: me) }
        // The fencer has to know the limit before a standby can count on this heartbeat.
        await holdIfNeeded()
        let (members, sent) = (knownCluster?.members ?? [], now)
        contact.heartbeatFailures.retain(members)
        for member in members where member.name != me { sendHeartbeat(to: member, on: stamp, at: sent) }
    }

    /// A list has a new version: until the standbys hear of it, they can't take over from a leader that dies.
    func wrote(_ list: TakeoverList, _ outcome: WriteOutcome) async {
        contact.allowance.wrote(list, outcome, answered: now)
        if list.key == .successors { limitWrites(since: lease) }
        if contact.hold.since != nil { await holdIfNeeded() }
        if outcome.isWritten, contact.isKept, isWriting, mayBeSealed { await sendHeartbeats() }
    }

    /// Each heartbeat is sent on its own: a slow member must not keep the others' promises from counting.
    private func sendHeartbeat(to member: Member, on stamp: KeyVersion?, at sent: Moment) {
        Task {
            let answer = await parts.members.heartbeat(
                of: me, on: stamp, to: member, by: sent + Heartbeat.promise)
            report(answer, of: member.name)
            switch answer {
            case .promised(let span):
                contact.allowance.promised(by: member.name, for: min(span, settings.heartbeatPromise), sent: sent)
                keepSuccessors()
            case .sealed:
                await handleRefusal(by: member.name, sent: sent)
                proveToStore()
                keepSuccessors(anew: true)
            case .refused: return await handleRefusal(by: member.name, sent: sent)
            case .failed, nil: return
            }
            if contact.hold.since != nil { await holdIfNeeded() }
        }
    }

    /// The clock of a paused virtual machine does not advance, so a refusal can be the first sign that time has passed.
    private func handleRefusal(by name: MemberName, sent: Moment) async {
        guard isWriting, contact.allowance.refused(by: name, sent: sent, at: now) else { return }
        wakeUps.wake(.silence)
        await holdIfNeeded()
        log.warning("member \"\(name)\" refused a heartbeat: checking whether another member has taken over")
    }

    private func report(_ answer: HeartbeatAnswer?, of name: MemberName) {
        let reason: String
        switch answer {
        case .promised:
            if contact.heartbeatFailures.recordSuccess(of: name) {
                log.info("member \"\(name)\" accepts heartbeats again")
            }
            return
        case .sealed: return
        case .refused: reason = "refused, the member does not recognize this leader"
        case .failed(let text): reason = text
        case nil: reason = "no response"
        }
        guard isWriting, contact.heartbeatFailures.recordFailure(of: name, at: now) else { return }
        publishStatusBoard()
        log.warning(
            "could not send heartbeats to member \"\(name)\": \(reason). The member cannot take part in sealed failover. HINT: If it is running, check its restapi.allowlist, restapi.authentication and TLS settings."
        )
    }

    /// Writes go on as long as no standby can have taken over.
    private func holdIfNeeded() async {
        guard isWriting else { return }
        let allowance = contact.allowance
        // Never a moment in the past: the fencer would conclude that it has slept through the limit.
        parts.leaseGuard.holdsWrites(from: allowance.earliestTakeover(from: me).map { max(now, $0 - Heartbeat.margin) })
        if allowance.sync.step(at: now, me) != .goOn
            || allowance.sync.isExposed && !(mayBeSealed && settings.takeoverKey == .sync)
        {
            proveToStore()
        }
        keepSuccessors(anew: allowance.successors.step(at: now, me) != .goOn)
        if allowance.mustHold(at: now, me) { await hold() } else { await release() }
        await repeatSuspensionIfNeeded()
    }

    private func hold() async {
        if job?.job == .promote, lease.isPromotionTold { return await endPromotion() }
        guard contact.hold.since == nil, memory.role == .primary, job?.job.isDemotion != true else { return }
        let began = now
        contact.hold.begin(at: began)
        await tellServer()
        Task {
            // A new agent holds writes until its first write to the store has been answered, which is not worth a report.
            await parts.time.sleep(until: began + Self.briefHold)
            guard contact.hold.since == began else { return }
            log.error(
                "neither enough standbys nor the store answer, so another member may lead soon: PostgreSQL stands still until they do"
            )
            contact.countHold()
            record(.held)
        }
    }

    /// PostgreSQL has been told to promote and doesn't ask again. It serves no clients yet, so it can be stopped instead of held.
    private func endPromotion() async {
        guard jobs.begin(.endOfPromotion) else { return }
        log.error("neither enough standbys nor the store answer, so another member may lead soon: ending the promotion")
        do throws(JobFailure) {
            try await parts.server.postmaster.stop(.immediate, by: now + Self.immediateLimit)
        } catch {
            log.error("PostgreSQL could not be stopped: \(error)")
        }
        jobs.end(.endOfPromotion)
    }

    /// The order to stand still went to the running postmaster. A new one would accept writes, so its start has to wait.
    func startPrimary(timeout: Duration) async throws(JobFailure) {
        while lease.isValid(at: now), !settings.isPaused, !Permission.current.isCalledOff,
            contact.allowance.mustHold(at: now, me)
        {
            if contact.allowance.successors.isReplaced(me) { throw JobFailure("another member has taken over") }
            await parts.time.sleep(until: now + .milliseconds(50))
        }
        contact.hold.serverEnded()
        limitWrites(since: lease)
        try await parts.server.postmaster.start(.primary, timeout: timeout)
        guard contact.hold.since != nil else { return }
        contact.hold.repeatOrder()
        await tellServer()
    }

    private static let briefHold: Duration = .milliseconds(300)

    /// One order after the other: each is a signal to every process, and two at once would leave some of them standing.
    func tellServer() async {
        guard jobs.begin(.orderToServer) else { return }
        while let isToStand = contact.hold.nextOrder {
            if isToStand {
                contact.hold.markSuspended()
                await parts.server.postmaster.suspend()
            } else if await parts.server.postmaster.resume(before: lease.limitForTasks.end) {
                contact.hold.markResumed(at: now)
            } else {
                // The lease is over. Another member may lead, and then this server is ended without going on.
                break
            }
        }
        jobs.end(.orderToServer)
        if contact.hold.isOrdered { limitWrites(since: lease) }
    }

    private func release() async {
        if job?.job.isDemotion == true || contact.hold.isInherited && !lease.isValid(at: now) { return }
        let held = contact.hold.end()
        if held != nil { limitWrites(since: lease) }
        await tellServer()
        guard let since = held, !contact.hold.standsStill else { return }
        let span = now - since
        if span < Self.briefHold { return }
        log.warning("PostgreSQL goes on after \(span.words)")
        record(.released(after: span))
    }

    /// Writes the same `/sync` again: its new version releases standbys that have sealed, and a takeover on the old one fails.
    private func proveToStore() {
        let list = contact.allowance.sync.list
        let sync = SyncState(leader: list.leader, quorum: list.quorum, standbys: list.standbys, version: list.version)
        guard list.isLed(by: me), sync.version != nil, jobs.begin(.syncProof) else { return }
        let sent = now
        Task {
            let state = sync.unversioned
            let outcome = await parts.store.writeSync(state, ifVersion: sync.version, by: sent + Heartbeat.promise / 2)
            jobs.end(.syncProof)
            synchronous.steps.learned(outcome)
            switch outcome {
            case .written(let version):
                if cluster?.sync == sync, let version { storeSight.wrote(state, version: version) }
            case .conflict: wakeUps.wake(.synchronous)
            case .unknown(let failure): log.debug("/sync could not be written anew: \(failure)")
            }
            await wrote(TakeoverList(state), outcome)
        }
    }

    // MARK: as a standby

    /// Agreeing is a promise, so it is recorded before it is sent.
    package func takeHeartbeat(of leader: MemberName, on stamp: KeyVersion?) -> HeartbeatAnswer {
        guard leader != me else { return .refused }
        guard let known = knownCluster else { return takeHeartbeatWithoutStore(of: leader, on: stamp) }
        // In failsafe mode a leader outlives its key.
        guard (known.leader?.name ?? lease.promisedLeader(at: now, me: me)) == leader else { return .refused }
        // If the list and the leader key name different leaders, the list decides.
        if let other = known.takeoverList(settings).leader, !other.matches(leader) { return .refused }
        if let seal = contact.seal, seal.leader == leader, seal.binds(known) { return .sealed }
        return promise(to: leader, on: stamp)
    }

    /// This agent started during a DCS outage. It accepts the leader that it has accepted in failsafe mode, unless the seal on
    /// disk might still apply. The role is known only after that seal has been read.
    private func takeHeartbeatWithoutStore(of leader: MemberName, on stamp: KeyVersion?) -> HeartbeatAnswer {
        let unknown = HeartbeatAnswer.failed("the member has not read the DCS yet")
        guard memory.role == .replica, lease.promisedLeader(at: now, me: me) == leader else { return unknown }
        if let seal = contact.seal {
            guard seal.leader == leader, let stamp else { return unknown }
            if seal.version == stamp { return .sealed }
        }
        return promise(to: leader, on: stamp)
    }

    private func promise(to leader: MemberName, on stamp: KeyVersion?) -> HeartbeatAnswer {
        contact.silence.hear(leader, on: stamp, at: now, settings)
        noticeSilence()
        stayInTouch()
        return .promised(settings.heartbeatPromise)
    }

    /// The leader that this member hears; a leader hears itself.
    package var heardLeader: MemberName? { lease.isValid(at: now) ? me : contact.silence.heard(at: now) }

    /// Returns when to look again.
    private func listen() async -> Moment {
        contact.allowance.rest()
        contact.heartbeatFailures = HeartbeatFailures()
        // A server that was stopped meanwhile and comes back as a standby has received no order to stand still.
        if memory.role != .primary, contact.hold.standsStill, job?.job.isDemotion != true { contact.hold.serverEnded() }
        parts.leaseGuard.holdsWrites(from: nil)
        if let due = contact.silence.nextQuestion, now >= due { askLeadersServer() }
        noticeSilence()
        let moments = [contact.silence.nextQuestion, contact.silence.nextChange, now + Heartbeat.period]
        return moments.compactMap { $0 }.filter { $0 > now }.min() ?? now + Heartbeat.period
    }

    /// A silent agent beside a running PostgreSQL is no reason for a failover.
    private func askLeadersServer() {
        guard let leader = contact.silence.leader, let member = knownMember(leader), jobs.begin(.serverQuestion)
        else { return }
        Task {
            let isAlive = await parts.server.monitor.isReachable(member, by: now + Heartbeat.promise / 2)
            jobs.end(.serverQuestion)
            contact.silence.learn(isServerAlive: isAlive, at: now)
            noticeSilence()
        }
    }

    private func noticeSilence() {
        if contact.silenceChanges(at: now) { wakeUps.wake(.silence) }
    }
}
