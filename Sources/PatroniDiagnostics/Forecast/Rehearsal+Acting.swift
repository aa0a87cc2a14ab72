// Simulates the queries, actions and jobs that the rules request in a what-if simulation.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

extension Rehearsal {
    mutating func answer(_ question: Question, _ index: Int) -> Learned {
        let me = players[index]
        switch question {
        case .statusOfPeers:
            let others = Situation.others(
                cluster: isStoreThere ? store : nil, last: me.lastClusterWithLeader, me: me.name,
                isFailsafe: settings.isFailsafeModeEnabled)
            return .peers(others.map { PeerStatus(name: $0.name, answer: me.isThere ? self[$0.name]?.answer : nil) })
        case .whoHears(let leader, let names):
            return .hearing(names.filter { self[$0]?.isThere == true && self[leader]?.isThere == true })
        case .upstream: return .upstream(.asWanted)
        case .liveness: return .liveness(.noSign)
        case .failsafe(let circle, by: _): return askFailsafe(circle.keys.sorted(), index)
        }
    }

    private mutating func askFailsafe(_ circle: [MemberName], _ index: Int) -> Learned {
        let asker = players[index]
        let request = asker.lease.question(at: now)
        let replies = circle.map { name in
            FailsafeReply(name: name, answer: agreement(of: name, to: asker))
        }
        let answers = FailsafeAnswers(replies)
        return .failsafe(answers, players[index].lease.learn(answers, of: request, at: now, settings))
    }

    private mutating func agreement(of name: MemberName, to asker: Player) -> FailsafeReply.Answer {
        guard asker.isThere, let index = players.firstIndex(where: { $0.name == name && $0.isThere }) else {
            return .silent("no answer")
        }
        let situation = Situation(observation(index), players[index].memory)
        if let refusal = situation.failsafeRefusal(to: asker.name, isTakingTheKey: false) {
            return .refused(refusal.text)
        }
        players[index].lease.promise(FailsafePromise(leader: asker.name, until: now + settings.ttl))
        return .accepted(players[index].position, for: settings.ttl)
    }

    mutating func perform(_ action: Action, _ index: Int) -> Learned {
        let reachesStore = isStoreThere && players[index].isThere
        switch action {
        case .renewLeaderKey, .acquireLeaderKey, .takeOver, .reclaimLeaderKey: return leaderKey(action, index)
        case .begin(let job):
            begin(job, index)
            return .done(action)
        case .cancelJob:
            players[index].jobEnds = nil
            players[index].job = nil
            return .ended(action, .cancelled)
        case .seal(let seal):
            players[index].seal = seal
            return .done(action)
        case .leaveUpstream:
            players[index].leaveUpstream()
            return .done(action)
        case .announce, .assume, .recordHistory, .resumeReplay: return .done(action)
        case .releaseLeaderKey: release(index)
        case .clearFailoverRequest: if reachesStore { store.failover = nil }
        case .claimInitialize, .writeInitialize, .cancelInitialize, .restoreConfiguration, .repairRestoredKeys: break
        }
        return .written(action, reachesStore ? .written(nil) : .unknown(Self.silence))
    }

    private mutating func leaderKey(_ action: Action, _ index: Int) -> Learned {
        let me = players[index].name
        guard let request = players[index].lease.askForKey(at: now, me: me) else {
            return .leaderKey(action, .lostTo(players[index].lease.promisedLeader(at: now, me: me)), .none)
        }
        let response = requestLeaderLock(action, index)
        let outcome = players[index].lease.learn(response, of: request, ttl: settings.ttl)
        return .leaderKey(action, outcome ?? .lostTo(nil), players[index].lease.claim)
    }

    /// Applies a request for the leader lock to the model of the DCS, and returns the response.
    private mutating func requestLeaderLock(_ action: Action, _ index: Int) -> LeaderKeyAnswer {
        guard isStoreThere, players[index].isThere else { return .unknown(Self.silence) }
        let me = players[index].name
        let isFree = store.isUnlocked && action == .acquireLeaderKey || action == .takeOver
        guard isFree || store.leader?.name == me else { return .lostTo(store.leader?.name) }
        if action == .takeOver, list.key == .sync { takeSync(index) }
        if action != .renewLeaderKey { store.successors = .noSuccessors }
        store.leader = Leader(name: me)
        keyEnds = now + settings.ttl
        return .held(for: settings.ttl)
    }

    /// Writes the new leader and the sealed standbys to `/sync`.
    private mutating func takeSync(_ index: Int) {
        let me = players[index].name
        let terms = Promotion.Terms(
            me: me, settings: settings, sync: store.syncOfSealed(and: me), canWaitForAny: true)
        players[index].terms = terms
        store.sync = terms.nextSync
        store.sync.version = newVersion()
    }

    private mutating func release(_ index: Int) {
        players[index].lease.giveUp()
        if isStoreThere, players[index].isThere, store.leader?.name == players[index].name { free(after: pace.turn) }
    }

    // MARK: Jobs

    private mutating func begin(_ job: Job, _ index: Int) {
        players[index].job = JobUnderway(job: job, since: now)
        players[index].jobEnds =
            switch job {
            case .promote: now + pace.promotion
            case .demote, .start, .restart, .follow, .checkDivergence: players[index].isSound ? now + pace.stop : nil
            // Cloning and rewinding can take very long, so they never finish in a simulation.
            default: nil
            }
    }

    mutating func endJob(_ index: Int) {
        guard let job = players[index].job?.job, let end = players[index].jobEnds, now >= end else { return }
        players[index].job = nil
        players[index].jobEnds = nil
        players[index].nextTurn = now
        let outcome = self.end(job, index)
        players[index].memory.ended(job, outcome, at: now, settings: settings)
    }

    private mutating func end(_ job: Job, _ index: Int) -> JobOutcome {
        let (position, timeline) = (players[index].position, players[index].server.running?.timeline)
        switch job {
        case .promote:
            if settings.isSynchronous { beginSynchronous(index) }
            players[index].run(asPrimary: true, at: position, on: timeline?.next)
        case .demote(let demotion): stop(demotion, index)
        case .start(let mode):
            let control = if case .holds(let control) = players[index].directory { control } else { ControlData?.none }
            let last = store.status.position ?? .zero
            players[index].run(
                asPrimary: mode == .primary, at: max(position, last), on: timeline ?? control?.timeline)
        case .checkDivergence: return .divergence(.none)
        default: break
        }
        return .succeeded
    }

    /// Determines when the first commit succeeds, given the standbys that `/sync` requires.
    private mutating func beginSynchronous(_ index: Int) {
        let me = players[index].name
        let terms =
            players[index].terms
            ?? Promotion.Terms(me: me, settings: settings, sync: store.sync, canWaitForAny: true)
        if players[index].terms == nil {
            store.sync = terms.nextSync
            store.sync.version = newVersion()
        }
        let names = terms.names
        let needed = names.hasAnybody ? 1 : names.count
        if needed == 0 { return }
        let confirming = players.count { player in
            player.isThere && player.name != me && player.server.running != nil && player.tags.maySync
                && (names.hasAnybody || names.names.contains { $0.matches(player.name) })
        }
        if confirming >= needed {
            players[index].commitsFrom = now + pace.following
        } else {
            // The leader soon stops waiting for disconnected standbys, but in strict mode it must wait for at least
            // one.
            let patience = pace == .quick ? Duration.zero : settings.loopWait
            players[index].commitsFrom =
                settings.isSynchronousModeStrict ? nil : now + patience + pace.following
        }
    }

    private mutating func stop(_ demotion: Demotion, _ index: Int) {
        let position = players[index].position
        players[index].server = .stopped
        stoppedWriting = now
        // Streaming replicas receive all WAL before the leader lock is released.
        if case .graceful = demotion {
            for other in players.indices where players[other].server.running?.isStreaming == true {
                players[other].run(asPrimary: false, at: position, on: players[other].server.running?.timeline)
            }
        }
        switch demotion {
        case .graceful, .immediate: release(index)
        case .offline, .immediateWithoutKey, .toStandbyCluster: players[index].lease.giveUp()
        }
    }
}
