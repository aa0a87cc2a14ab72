// Carries out the short actions of a turn. `LeaderLease` in PatroniHA does the lease arithmetic.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension Agent {
    func perform(_ action: Action, because reason: Reason) async -> Learned {
        switch action {
        case .renewLeaderKey, .acquireLeaderKey, .takeOver: return await leaderKey(action)
        case .reclaimLeaderKey:
            log.warning("\(reason.text(me))")
            return await leaderKey(action)
        case .repairRestoredKeys: return .written(action, await repairRestoredKeys())
        case .seal(let seal):
            log.warning("\(reason.text(me))")
            await self.seal(seal)
            return .done(action)
        case .leaveUpstream:
            log.info("\(reason.text(me))")
            do throws(JobFailure) { try await parts.server.replication.stopReceiver(by: now + .seconds(1)) } catch {
                log.error("the WAL receiver could not be ended, so this member's vote doesn't count: \(error)")
            }
            return .done(action)
        case .releaseLeaderKey:
            log.info("\(reason.text(me))")
            return .written(action, await releaseKey(position: lastWrittenPosition))
        case .clearFailoverRequest:
            if reason != .requestFulfilled { log.warning("\(reason.text(me))") }
            let version = cluster?.failover?.version
            return .written(action, await parts.store.writeFailover(nil, ifVersion: version, by: storeDeadline()))
        case .claimInitialize: return .written(action, await parts.store.claimInitialize(by: storeDeadline()))
        case .writeInitialize(let identifier):
            return .written(action, await parts.store.writeInitialize(identifier, by: storeDeadline()))
        case .cancelInitialize:
            log.critical("\(reason.text(me))")
            let outcome = await parts.store.cancelInitialize(by: storeDeadline())
            await parts.server.bootstrapper.setAsideFailedBootstrap()
            return .written(action, outcome)
        case .restoreConfiguration:
            return .written(
                action, await parts.store.restoreConfiguration(configuration.dynamic, by: storeDeadline()))
        case .recordHistory:
            await recordHistory()
            return .done(action)
        case .announce(let role):
            await parts.callbacks.roleChanged(to: role)
            return .done(action)
        case .assume: return .done(action)
        case .resumeReplay:
            let (server, deadline) = (parts.server, now + Self.lookLimit)
            _ = await abandoning(by: deadline + Self.lookGrace, time: parts.time) {
                await server.replication.resumeReplay(by: deadline)
            }
            return .done(action)
        case .begin(let job):
            // The end of a primary is logged as a warning, whatever its reason, so that alerts see it.
            log.log(level: job.isDemotion || reason.isWarning ? .warning : .info, "\(reason.text(me))")
            begin(job)
            return .done(action)
        case .cancelJob:
            log.warning("\(reason.text(me))")
            lease.taskIsCalledOff()
            return .ended(action, await cancelJob())
        }
    }

    /// The lease counts from before the request was sent: the store's own count can only begin later.
    ///
    /// Without an answer the request may still have shortened the lease, when ttl is lower than it was.
    /// `reports`: the leader's position goes along; false when this turn's look at PostgreSQL is an old one.
    func leaderKey(_ action: Action, reports: Bool = true) async -> Learned {
        let asked =
            action == .renewLeaderKey || action == .reclaimLeaderKey
            ? lease.askForKey(at: now, me: me) : lease.race(by: cluster, at: now, me: me)
        guard let question = asked else {
            let promised = lease.isReleasing ? nil : lease.promisedLeader(at: now, me: me)
            return .leaderKey(action, .lostTo(promised), .none)
        }
        let deadline = storeDeadline()
        let ttl = settings.ttl
        let isWanted =
            reports && question.wasHeld && action == .renewLeaderKey
            && parts.store.abilities.contains(.reportBesideLeader)
        let report = isWanted ? leaderPosition.map(leaderStatus) : nil
        let takeover = action == .takeOver ? self.takeover : nil
        if let takeover {
            log.warning("replacing \(cluster?.leader?.name.text ?? "nobody") by \(takeover.text)")
        }
        let request = Task { [store = parts.store, cluster, me] in
            if action == .reclaimLeaderKey {
                return await Self.reclaimLock(in: store, seen: cluster, as: me, by: deadline)
            }
            if let takeover { return await takeover.send(to: store, by: deadline) }
            if action == .acquireLeaderKey { return await store.acquireLeader(by: deadline) }
            return await store.renewLeader(reporting: report, by: deadline)
        }
        storeSight.ask(request)
        var answer = await request.value
        storeSight.ask(nil)
        if action == .renewLeaderKey { answer = await excusingRollback(answer) }
        // If the lease was given up meanwhile, the answer doesn't count.
        guard let outcome = lease.learn(answer, of: question, ttl: ttl) else {
            return .leaderKey(action, .lostTo(nil), .none)
        }
        switch outcome {
        case .held:
            // The view of the store is older than this answer: a shutdown or handover that follows must see a key to release.
            storeSight.leads(me)
            if let takeover { tookOver(takeover) }
            contact.allowance.leaderKeyWasOurs(at: question.sent)
            if !question.wasHeld {
                storeSight.retainedSlots = RetainedSlots(inherited: cluster?.status.retainedSlots ?? [], at: now)
            }
            publishStatusBoard()
        case .lostTo(let other):
            log.warning("the leader key is not ours\(other.map { ", \($0) holds it" } ?? "")")
            publishStatusBoard()
        case .unknown(let failure):
            log.warning("the store did not confirm the leader key: \(failure)")
        }
        return .leaderKey(action, outcome, lease.claim)
    }

    /// Releases the leader key. The lease ends here before the request is sent.
    @discardableResult
    func releaseKey(position: LSN?) async -> WriteOutcome {
        lease.release()
        if job?.job.isDemotion == true { jobs.isPastReturn() }
        publishStatusBoard()
        async let farewell: Void = sayFarewell()
        // A renewal that reaches the store after the release would take the key again.
        _ = await storeSight.keyRequest?.value
        // In a task of its own: calling off the job must not cancel a request that may still reach the store.
        let outcome = await Task { [store = parts.store, deadline = now + settings.retryTimeout] in
            await store.releaseLeader(position: position, by: deadline)
        }.value
        lease.released(outcome)
        storeSight.letGo(me)
        if case .unknown(let failure) = outcome {
            log.error("the leader key could not be released, it will expire: \(failure)")
        }
        // The agent may exit right after this call, so it waits for the farewell.
        await farewell
        return outcome
    }

    func giveLeaseUp() {
        lease.giveUp()
        publishStatusBoard()
    }

    var lastWrittenPosition: LSN? {
        if case .primary(let position)? = look.status.running?.recovery { position } else { nil }
    }

    /// The WAL position that the other members compare themselves with; the leader of a standby cluster reports one, too. Until
    /// its race is over it reports none, so that a position that another leader has written stays.
    var leaderPosition: LSN? {
        lastWrittenPosition
            ?? (memory.role == .standbyLeader && lease.race == nil ? look.status.running?.position : nil)
    }

    /// The race for the leader key is over when its winner leads as the settings want: as a primary or as a standby leader.
    func endRace() {
        let leads = look.status.isPrimary || settings.isStandbyCluster && memory.role == .standbyLeader
        if leads, job == nil { lease.leads(at: now) }
    }

    private func recordHistory() async {
        let stored = cluster?.history
        guard let timeline = look.status.running?.timeline,
            var history = await parts.server.monitor.history(of: timeline, by: now + Self.lookLimit)
        else { return }
        history.enrich(from: stored, leader: me, isOurs: memory.ownTimeline == .begun(timeline))
        history.reach(timeline)
        history.keepNewest(settings.maximumHistoryRows)
        _ = await parts.store.writeHistory(history, over: stored, by: storeDeadline())
    }
}

extension TimelineHistory {
    /// Times and names known to the store are kept; the newest row gets this leader's (HA-324 to HA-326), also in place of
    /// another's when this leader has begun that timeline.
    mutating func enrich(from stored: TimelineHistory?, leader: MemberName, isOurs: Bool) {
        for index in rows.indices.dropLast(isOurs ? 1 : 0) {
            if let known = stored?.rows.first(where: {
                $0.timeline == rows[index].timeline && $0.switchpoint == rows[index].switchpoint
            }) {
                rows[index].time = known.time ?? rows[index].time
                rows[index].newLeader = known.newLeader ?? rows[index].newLeader
            }
        }
        if let last = rows.indices.last, isOurs || rows[last].newLeader == nil { rows[last].newLeader = leader }
    }
}
