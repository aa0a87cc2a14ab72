// One turn: look at everything at once, let the rules decide, do what they say, publish the outcome.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

enum TurnEnd: Sendable {
    case settled(again: Duration?)
    case halt(Reason, Shutdown.Purpose)
}

extension Agent {
    /// How long one look at PostgreSQL may take; a hung server must not hold up the lease.
    static let lookLimit: Duration = .seconds(2)

    func turn() async -> TurnEnd {
        closeEndedJobs()
        hearFromGuard()
        let observation = await observe()
        if await settleUpgrade() { return .settled(again: .zero) }
        deferHangDetection(at: observation.now)
        var turn = Turn(observation, memory)
        var notes = TurnRecord(observation: observation, memory: memory, steps: [])
        while true {
            let verdict = turn.next(parts.rules)
            parts.witness?.decided(verdict, in: turn)
            let began = now
            var learned: Learned?
            switch verdict.decision {
            case .ask(let question): learned = await answer(question)
            case .act(.begin(let job), _) where self.job != nil && self.job?.job != job && turn.observation.job == nil:
                // Cannot happen while jobs begin only here and between turns; the turn must not assume a job that isn't there.
                log.error("\(job.name) can't begin beside another task")
                memory = turn.memory
                return .settled(again: .zero)
            case .act(let action, let reason): learned = await perform(action, because: reason)
            case .settled(let reason, let again):
                memory = turn.memory
                report(reason)
                notes.steps.append(TurnRecord.Step(verdict: verdict, began: began))
                record(notes, turn, reason)
                let soon = await afterwards(turn)
                return .settled(again: again.map { min($0, soon ?? $0) } ?? soon)
            case .halt(let reason), .withdraw(let reason):
                memory = turn.memory
                let text = reason.text(me)
                log.critical("\(text)")
                notes.steps.append(TurnRecord.Step(verdict: verdict, began: began))
                record(notes, turn, reason)
                return .halt(reason, verdict.decision == .withdraw(reason) ? .neverJoined : .handingOver)
            }
            let ended = now
            notes.steps.append(TurnRecord.Step(verdict: verdict, learned: learned, began: began, took: ended - began))
            if let learned { turn.learn(learned, at: ended) }
            memory = turn.memory
        }
    }

    /// The store (HA-019) and the server are looked at side by side, each with its own deadline.
    private func observe() async -> Observation {
        let began = now
        async let looked = lookInTime(since: began)
        let view: StoreView
        do throws(StoreFailure) {
            let read = try await readStore(by: storeDeadline())
            await noteCluster(read, asked: began)
            view = .cluster(read)
        } catch {
            view = .silent(error)
            storeSight.isSilent()
        }
        serverSight.see(await looked, since: began)
        checkForDuplicates()
        if look.directory == .empty {
            serverSight.mayClone(withoutLeader: await parts.server.bootstrapper.canCloneWithoutLeader())
        }
        serverSight.receiver.look(look.status, at: now)
        if !serverSight.isAnnounced, job == nil, memory.bootstrap == .notOurs, let running = look.status.running {
            // Found running: callbacks hear of it once (HA-303).
            serverSight.announced()
            let standby: MemberRole = memory.role == .standbyLeader ? .standbyLeader : .replica
            await parts.callbacks.started(as: running.isPrimary ? .primary : standby)
        }
        return observation(view, job: job)
    }

    /// How soon to repeat what PostgreSQL did not do. Each login that it refuses leaves a line in the server's log.
    var retryPause: Duration { look.status.refusal == nil ? .seconds(1) : settings.loopWait }

    /// A look that has a deadline may still hang on a dead disk or behind other work.
    static let lookGrace: Duration = .milliseconds(500)

    func lookInTime(since began: Moment) async -> ServerLook {
        let deadline = began + Self.lookLimit
        let silence = ServerLook(
            directory: look.directory, status: .unresponsive("PostgreSQL could not be looked at in time"),
            slots: look.slots, pendingRestart: look.pendingRestart)
        // An earlier look that is still under way brings a result from before this turn, so a new one follows it.
        if let last = serverSight.lookUnderway, await last.value(by: deadline, time: parts.time) == nil {
            return silence
        }
        let timeline = cluster?.leaderMember?.timeline
        let looking = PendingAnswer<ServerLook>()
        Task { [server = parts.server] in
            looking.give(await server.monitor.observe(leaderTimeline: timeline, by: deadline))
        }
        serverSight.begin(looking)
        guard let found = await looking.value(by: deadline + Self.lookGrace, time: parts.time) else { return silence }
        serverSight.lookHasCome()
        tellLease(found)
        return found
    }

    /// What this agent knows, in the form that the rules need.
    func observation(of cluster: Cluster?, job: JobUnderway?) -> Observation {
        let silence = StoreFailure(.unreachable, "the store has not been read yet")
        return observation(cluster.map(StoreView.cluster) ?? .silent(silence), job: job)
    }

    private func observation(_ view: StoreView, job: JobUnderway?) -> Observation {
        var observation = Observation(
            now: now, wallTime: parts.time.wallTime, me: me, tags: local.tags, settings: settings,
            store: view, lastClusterWithLeader: storeSight.lastClusterWithLeader, directory: look.directory,
            server: look.status,
            ownBeginning: look.beginning, job: job, lease: lease.claim,
            mayBootstrap: local.bootstrap != nil,
            mayCloneWithoutLeader: serverSight.mayCloneWithoutLeader, missingSlots: look.missingSlots,
            isShuttingDown: isShuttingDown, failsafe: contact.failsafe.view(of: me, lease.promise))
        observation.streamObstacle = serverSight.receiver.obstacle
        observation.watchdogProblem = parts.leaseGuard.defect
        observation.sealing = sealingView
        observation.nameConflict = storeSight.duplicates.conflict
        observation.rollback = storeSight.rollbacks.rollback
        observation.hasPromotionRequest = look.hasPromotionRequest ? true : nil
        observation.suspendedSince = contact.hold.since
        return observation
    }

    /// While this member holds the lease, the store must answer in time for a stop before the lease ends.
    func storeDeadline() -> Moment {
        let patient = now + settings.retryTimeout
        guard case .held(let until) = lease.claim else { return patient }
        // The agent has slept through the end of the lease: another member may lead by now.
        if until <= now { return look.status.isPrimary && !settings.isPaused ? now + .seconds(1) : patient }
        // In failsafe mode there must be time left to ask the other members.
        let reserve: Duration = settings.isFailsafeModeEnabled ? min(.seconds(3), settings.ttl / 6) : .zero
        return min(patient, max(until - settings.safetyMargin - reserve, now + .milliseconds(500)))
    }

    private func noteCluster(_ read: Cluster, asked: Moment) async {
        if read.complaints != cluster?.complaints {
            for complaint in read.complaints { log.warning("In the store: \(complaint)") }
        }
        storeSight.see(read, at: parts.time.wallTime)
        lease.look(at: read, me: me)
        // A standby has taken the key before the lease's end. No demotion ends the lease if the fencer has ended PostgreSQL.
        if let leader = read.leader?.name, leader != me, lease.isValid(at: now),
            storeSight.rollbacks.rollback?.allowsReclaim(from: leader, at: now) != true
        {
            giveLeaseUp()
        }
        contact.failsafe.read(read, at: now)
        await adopt(read.configuration)
        contact.allowance.look(
            at: read, asked: asked, answered: now, by: me, isPrimary: memory.role == .primary, settings)
    }

    private func answer(_ question: Question) async -> Learned {
        switch question {
        case .statusOfPeers:
            let others = Situation.others(
                cluster: cluster, last: storeSight.lastClusterWithLeader, me: me,
                isFailsafe: settings.isFailsafeModeEnabled)
            // A leader that is missed already is not asked: its silence would delay the answer by two seconds.
            let missed = contact.silence.missed(at: now)
            let silent = others.filter { $0.name == missed }.map { PeerStatus(name: $0.name, answer: nil) }
            return .peers(
                await parts.members.status(of: others.filter { $0.name != missed }, by: now + .seconds(2)) + silent)
        case .failsafe(let circle, let deadline): return await askFailsafe(circle, by: deadline)
        case .whoHears(let leader, let names):
            let members = names.compactMap(knownMember)
            return .hearing(await parts.members.whoHears(leader, among: members, by: now + .milliseconds(500)))
        case .liveness: return .liveness(await parts.server.monitor.checkLiveness(by: now + .milliseconds(800)))
        case .upstream(let target):
            let (server, upstream, deadline) = (parts.server, upstream(target), now + Self.lookLimit)
            let found = await abandoning(by: deadline + Self.lookGrace, time: parts.time) {
                await server.replication.compare(with: upstream, by: deadline)
            }
            return .upstream(found ?? .asWanted)
        }
    }

    func upstream(_ target: FollowTarget) -> Upstream {
        switch target {
        case .nobody: .nobody
        case .remote: settings.standbyCluster.map(Upstream.remote) ?? .nobody
        case .member(let name): Upstream(member: knownMember(name))
        }
    }

    /// What a member last published: its key may have expired together with the leader's (HA-383).
    func knownMember(_ name: MemberName) -> Member? {
        cluster?.member(name) ?? storeSight.lastClusterWithLeader?.member(name)
    }

    /// Logs the result of the turn, as Patroni does (HA-007).
    private func report(_ reason: Reason) {
        let text = reason.text(me)
        let line = (settings.isPaused ? "PAUSE: " : "") + text
        // At a finer log level every heartbeat is logged.
        let leavesOut = local.log.deduplicatesHeartbeats && log.logLevel == .info
        guard journal.turnEnded(reason, line, at: now, loopWait: settings.loopWait, leavesOutRepeated: leavesOut) else {
            return
        }
        // While all is well the owner of the leader key is not logged (HA-345).
        if !text.hasPrefix("no action") {
            log.info("Lock owner: \(cluster?.leader?.name.text ?? "None"); I am \(me)")
        }
        log.log(level: reason.isWarning ? .warning : .info, "\(line)")
    }
}
