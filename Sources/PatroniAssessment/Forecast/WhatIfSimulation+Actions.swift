// Simulates the queries, actions and long-running jobs that the decision rules request in a what-if simulation.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

extension WhatIfSimulation {
    mutating func performQuery(_ request: FactRequest, _ index: Int) -> CycleStepResult {
        let me = members[index]
        switch request {
        case .statusOfPeers:
            let others = Situation.otherMembers(
                cluster: isDCSAvailable ? dcs : nil, lastClusterWithLeader: me.lastClusterWithLeader, me: me.name,
                isFailsafe: settings.isFailsafeModeEnabled)
            return .peerStatuses(
                others.map { PeerStatus(name: $0.name, response: me.isConnected ? self[$0.name]?.statusResponse : nil) }
            )
        case .leaderReachability(let leader, let names):
            return .membersReachingLeader(
                names.filter { self[$0]?.isConnected == true && self[leader]?.isConnected == true })
        case .upstreamSettingsCheck: return .upstreamSettingsChecked(.upToDate)
        case .ownPrimaryLiveness: return .ownPrimaryLiveness(.noSignOfLife)
        case .storageOfPeers(let names): return .storageOfPeers(names.reduce(into: [:]) { $0[$1] = true })
        case .serverOfFormerLeader(let name):
            return .isFormerLeaderServerRunning(self[name].map { $0.isConnected && $0.server != .stopped } ?? false)
        case .failsafeConsent(let circle, by: _): return requestFailsafeConsent(circle.keys.sorted(), index)
        }
    }

    private mutating func requestFailsafeConsent(_ circle: [MemberName], _ index: Int) -> CycleStepResult {
        let asker = members[index]
        let request = asker.lease.captureStateForRequest(at: now)
        let replies = circle.map { name in
            FailsafeReply(name: name, response: failsafeResponse(of: name, to: asker))
        }
        let responses = FailsafeResponses(replies)
        return .failsafeResponses(responses, members[index].lease.record(responses, for: request, at: now, settings))
    }

    private mutating func failsafeResponse(of name: MemberName, to asker: WhatIfMember) -> FailsafeReply.Response {
        guard asker.isConnected, let index = members.firstIndex(where: { $0.name == name && $0.isConnected }) else {
            return .unreachable("no response")
        }
        let situation = Situation(observation(index), members[index].ruleState)
        if let refusal = situation.failsafeRefusal(to: asker.name, isAcquiringLock: false) {
            return .refused(refusal.text)
        }
        members[index].lease.recordFailsafePromise(
            FailsafePromise(leader: asker.name, until: now + settings.ttl), at: now)
        return .accepted(members[index].position, for: settings.ttl)
    }

    mutating func perform(_ action: Action, _ index: Int) -> CycleStepResult {
        let reachesDCS = isDCSAvailable && members[index].isConnected
        switch action {
        case .renewLeaderLock, .acquireLeaderLock, .takeOverInSealedFailover, .reclaimLockAfterDCSRestore:
            return performLockAction(action, index)
        case .startJob(let job):
            begin(job, index)
            return .actionPerformed(action)
        case .cancelJob:
            members[index].jobEndTime = nil
            members[index].job = nil
            return .cancelledJobEnded(action, .cancelled)
        case .sealAgainstLeader(let seal):
            members[index].seal = seal
            return .actionPerformed(action)
        case .disconnectUpstream:
            members[index].disconnectUpstream()
            return .actionPerformed(action)
        case .announceRole, .setRoleAfterBootstrap, .recordTimelineHistory, .resumeReplay:
            return .actionPerformed(action)
        case .releaseLeaderLock: releaseLeaderLock(index)
        case .clearFailoverRequest: if reachesDCS { dcs.failover = nil }
        case .createInitializeKey, .writeInitializeKey, .removeInitializeKey, .writeMissingDynamicConfiguration,
            .rewriteKeysAfterDCSRestore, .registerNewDatabase, .resetKeysOfFormerRole, .requestSwitchover:
            break
        }
        return .dcsWriteOutcome(action, reachesDCS ? .written(nil) : .unknown(Self.outageError))
    }

    private mutating func performLockAction(_ action: Action, _ index: Int) -> CycleStepResult {
        let me = members[index].name
        guard let request = members[index].lease.beginLockRequest(at: now, me: me) else {
            return .leaderLockOutcome(
                action, .lostTo(members[index].lease.failsafePromiseRecipient(at: now, me: me)), .none)
        }
        let response = requestLeaderLock(action, index)
        let outcome = members[index].lease.record(response, for: request, ttl: settings.ttl)
        return .leaderLockOutcome(action, outcome ?? .lostTo(nil), members[index].lease.currentLease)
    }

    /// Applies a request for the leader lock to the model of the DCS, and returns the response.
    private mutating func requestLeaderLock(_ action: Action, _ index: Int) -> LeaderLockResponse {
        guard isDCSAvailable, members[index].isConnected else { return .unknown(Self.outageError) }
        let me = members[index].name
        let isFree = dcs.isLeaderLockFree && action == .acquireLeaderLock || action == .takeOverInSealedFailover
        guard isFree || dcs.leader?.name == me else { return .lostTo(dcs.leader?.name) }
        if action == .takeOverInSealedFailover, takeoverList.key == .sync { writeSyncKeyForTakeover(index) }
        if action != .renewLeaderLock { dcs.successors = .noSuccessors }
        dcs.leader = Leader(name: me)
        lockExpiry = now + settings.ttl
        return .held(for: settings.ttl)
    }

    /// Writes the new leader and the sealed standbys to `/sync`.
    private mutating func writeSyncKeyForTakeover(_ index: Int) {
        let me = members[index].name
        let terms = Promotion.SynchronousReplicationInputs(
            me: me, site: members[index].site, members: dcs.members, settings: settings,
            sync: dcs.syncStateReducedToSealedStandbys(and: me), supportsQuorumCommit: true)
        members[index].synchronousInputsForPromotion = terms
        dcs.sync = terms.syncValueToWrite
        dcs.sync.version = nextKeyVersion()
    }

    private mutating func releaseLeaderLock(_ index: Int) {
        members[index].lease.giveUp()
        if isDCSAvailable, members[index].isConnected, dcs.leader?.name == members[index].name {
            removeLeaderLock(after: timing.minimumCycleInterval)
        }
    }

    // MARK: Jobs

    private mutating func begin(_ job: Job, _ index: Int) {
        members[index].job = RunningJob(job: job, since: now)
        members[index].jobEndTime =
            switch job {
            case .promote: now + timing.promotionTime
            case .demote, .start, .restart, .follow, .checkDivergence:
                members[index].wasRunningInitially ? now + timing.stopTime : nil
            // Cloning and rewinding can take very long, so they never finish in a simulation.
            default: nil
            }
    }

    mutating func finishJobIfDue(_ index: Int) {
        guard let job = members[index].job?.job, let end = members[index].jobEndTime, now >= end else { return }
        members[index].job = nil
        members[index].jobEndTime = nil
        members[index].nextCycleTime = now
        let outcome = self.applyJobEffects(job, index)
        members[index].ruleState.recordJobEnd(job, outcome, at: now, settings: settings)
    }

    private mutating func applyJobEffects(_ job: Job, _ index: Int) -> JobOutcome {
        let (position, timeline) = (members[index].position, members[index].server.running?.timeline)
        switch job {
        case .promote:
            if settings.isSynchronous { beginSynchronousReplication(index) }
            members[index].setServerRunning(asPrimary: true, at: position, on: timeline?.next)
        case .demote(let demotion): stopForDemotion(demotion, index)
        case .start(let mode):
            let control =
                if case .initialized(let control) = members[index].directory { control } else { ControlData?.none }
            let last = dcs.status.leaderLSN ?? .zero
            members[index].setServerRunning(
                asPrimary: mode == .primary, at: max(position, last), on: timeline ?? control?.timeline)
        case .checkDivergence: return .divergenceChecked(.none)
        default: break
        }
        return .succeeded
    }

    /// Determines when the first commit succeeds, given the standbys that `/sync` requires.
    private mutating func beginSynchronousReplication(_ index: Int) {
        let me = members[index].name
        let terms =
            members[index].synchronousInputsForPromotion
            ?? Promotion.SynchronousReplicationInputs(
                me: me, site: members[index].site, members: dcs.members, settings: settings, sync: dcs.sync,
                supportsQuorumCommit: true)
        if members[index].synchronousInputsForPromotion == nil {
            dcs.sync = terms.syncValueToWrite
            dcs.sync.version = nextKeyVersion()
        }
        let names = terms.standbyNames
        let needed = names.requiredConfirmations
        if needed == 0 { return }
        let policy = CrossSitePolicy(settings.crossSiteMode, primarySite: members[index].site)
        // A primary that has stopped for a switchover returns as a replica.
        let eligible = members.filter {
            $0.isConnected && $0.name != me && $0.wasRunningInitially && $0.tags.canBeSynchronous
                && policy.allows($0.site)
        }
        let available = eligible.filter { dcs.upstreamReplica(of: $0.name, under: me) == nil }
        let confirming = available.count { standby in
            standby.server.running != nil && names.names.contains { $0.matches(standby.name) }
        }
        if confirming >= needed {
            members[index].commitsSucceedFrom = now + timing.reconnectionTime
            return
        }
        // The leader soon stops waiting for disconnected standbys, but in strict mode it must wait for at least one.
        let delay = (timing == .bestCase ? .zero : settings.loopWait) + timing.reconnectionTime
        if !settings.isSynchronousModeStrict || !available.isEmpty {
            members[index].commitsSucceedFrom = now + delay
        } else if eligible.contains(where: { self[dcs.upstreamReplica(of: $0.name, under: me)]?.isConnected == false })
        {
            // A cascading replica moves to the leader when the member key of its failed upstream has expired.
            members[index].commitsSucceedFrom = max(now, startTime + settings.ttl) + delay
        } else {
            members[index].commitsSucceedFrom = nil
        }
    }

    private mutating func stopForDemotion(_ demotion: DemotionMode, _ index: Int) {
        let position = members[index].position
        members[index].server = .stopped
        writesStoppedAt = now
        // Streaming replicas receive all WAL before the leader lock is released.
        if case .graceful = demotion {
            for other in members.indices where members[other].server.running?.isStreaming == true {
                members[other].setServerRunning(
                    asPrimary: false, at: position, on: members[other].server.running?.timeline)
            }
        }
        switch demotion {
        case .graceful, .immediate: releaseLeaderLock(index)
        case .withoutDCS, .immediateWithoutLock, .toStandbyCluster: members[index].lease.giveUp()
        }
    }
}
