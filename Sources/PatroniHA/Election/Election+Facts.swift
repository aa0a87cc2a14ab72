// Builds an ``Election`` from the DCS, the members' statuses and the knowledge of this member's agent.

import PatroniClusterModel
import PatroniSupport

extension Election {
    /// Creates the election from the facts that every member can have. `elapsed` is the time for which the leader lock has
    /// been free. If it is nil, the result is that of a time at which the bounded waits have ended.
    init(
        _ cluster: Cluster, _ settings: ClusterSettings, statuses: [PeerStatus], request: FailoverRequest?,
        elapsed: Duration?
    ) {
        func isWithin(_ span: Duration) -> Bool { elapsed.map { $0 < span } ?? false }
        var cluster = cluster
        cluster.failover = request
        if cluster.leaderName != cluster.sync.leader { cluster.sync = cluster.sync.includingFallback }
        // The agents do not reconnect simultaneously after a DCS outage, so each gets the time for one more attempt.
        let isPastReconnection = !isWithin(settings.loopWait + settings.retryTimeout)
        self.init(
            candidates: statuses.map { Candidate($0, in: cluster, settings, isPastReconnection: isPastReconnection) },
            required: RequiredPosition(cluster, settings),
            sync: settings.isSynchronous && !cluster.sync.isEmpty ? cluster.sync : nil,
            requiresListing: settings.synchronousMode == .on, request: request,
            currentSite: cluster.status.currentSite, hasRemoteUpstream: settings.isStandbyCluster,
            writeDeadline: WriteDeadline(primaryAmong: statuses),
            waitsForRecovery: isWithin(settings.primaryStartTimeout))
        // The members of a standby cluster can still get the former leader's last WAL from the remote primary.
        if request?.isSwitchover == true, !settings.isStandbyCluster {
            (required.finalLSN, required.requiresFinalWAL) = (cluster.status.leaderLSN, isWithin(settings.ttl))
        }
        // A member without data can remember a cluster that an operator has removed.
        for response in statuses.compactMap(\.response) where response.hasData {
            if let lost = response.syncBeforeDCSRestore, settings.isSynchronous { lostSyncKeys.append(lost) }
            if let replaced = response.replacedData, !settings.isStandbyCluster {
                required.replacedData.append(replaced)
            }
        }
    }

    /// Creates the election between this member and `peers`.
    init(_ situation: Situation, _ cluster: Cluster, peers: [PeerStatus], request: FailoverRequest?) {
        let (observation, state, settings) = (situation.observation, situation.ruleState, situation.settings)
        var cluster = cluster
        if let index = cluster.members.firstIndex(where: { $0.name == situation.me }) {
            cluster.members[index].tags = observation.tags
        }
        self.init(
            cluster, settings, statuses: [situation.ownStatus] + peers, request: request,
            elapsed: observation.now - (state.leaderLockFreeSince ?? observation.now))
        addOwnFacts(situation)
        addFormerLeader(situation, cluster)
        hasDCSLostChanges = observation.dcsRollback != nil || cluster.configuration == nil
        if let rollback = observation.dcsRollback { add(rollback, cluster, settings) }
        for index in candidates.indices {
            candidates[index].hasFinalLSN = !QuorumVoterDisconnection.isPending(for: candidates[index], situation)
        }
        hasRemoteUpstream =
            hasRemoteUpstream || state.configuredUpstream == .remote
            || observation.lastClusterWithLeader?.leaderMember?.role == .standbyLeader
        waitsForRecovery = waitsForRecovery && cluster.isLeaderLockFree
        addColdStart(situation, cluster)
        let yielded = observation.now - (state.yieldingSince ?? observation.now)
        (waitsForPreferences, waitsForAsynchronousWAL) = (yielded < settings.preferenceTimeout, yielded < settings.ttl)
        writeDeadline = WriteDeadline(primaryAmong: peers)
    }

    /// This member's candidate, in an election that was created from a ``Situation``.
    var own: Candidate {
        get { candidates[0] }
        set { candidates[0] = newValue }
    }

    private mutating func addOwnFacts(_ situation: Situation) {
        let observation = situation.observation
        own.parentTimeline = observation.lastTimelineSwitch?.timeline
        own.hasConflictingTimeline = situation.hasConflictingTimeline
        own.wasRestoredWithoutLeader = observation.wasRestoredWithoutLeader == true
        let written = situation.runningServer?.standby?.endOfWrittenWAL
        own.isExemptFromLagLimit =
            situation.isRestoredToEarlierPoint || written.map { $0 >= required.leaderLSN } == true
        own.isAwaitingSnapshot = situation.server.loginRefusal?.isAwaitingSnapshot == true
        own.isRebuilding = observation.backupReplayTarget.map { situation.ownLSN < $0 } ?? false
        if case .watchdogUnusable? = own.obstacle {
            own.obstacle = situation.watchdogProblem.map { .watchdogUnusable($0) }
        }
    }

    private mutating func addColdStart(_ situation: Situation, _ cluster: Cluster) {
        guard situation.observation.lastClusterWithLeader == nil else { return }
        let settings = situation.settings
        waitsForLastLeader =
            settings.isSynchronousModeStrict && situation.hasLeaderLockBeenFree(forLessThan: settings.ttl)
        // A former primary does not wait for an earlier one, and neither does data that an operator has recovered to a target.
        isColdStart =
            !hasRemoteUpstream && cluster.status.leaderLSN != nil && situation.ruleState.ownTimeline == nil
            && !situation.isRestoredToEarlierPoint
        let lastLeader = sync?.leader ?? cluster.history?.rows.last?.newLeader
        waitsForFormerPrimary =
            isColdStart && situation.hasLeaderLockBeenFree(forLessThan: settings.preferenceTimeout)
            && !candidates.contains { $0.isReplica && lastLeader?.matches($0.name) == true }
    }

    private mutating func addFormerLeader(_ situation: Situation, _ cluster: Cluster) {
        let last = situation.observation.lastClusterWithLeader
        guard let name = sync?.leader ?? last?.leaderName,
            let index = candidates.firstIndex(where: { $0.name.matches(name) })
        else { return }
        candidates[index].isFormerLeader = true
        // A rebooted agent marks the member key while the old lock exists. The mark outlasts a stall or a restart of that agent.
        guard last?.leaderName == candidates[index].name, last?.leaderMember?.conflictingInstance != nil,
            candidates[index].server.position == nil, let member = cluster.member(candidates[index].name),
            member.state == .starting || member.conflictingInstance != nil
        else { return }
        (candidates[index].isStarting, candidates[index].isReturningLeader) = (true, true)
    }

    private mutating func add(_ rollback: DCSRollback, _ cluster: Cluster, _ settings: ClusterSettings) {
        required.timelineBeforeRollback = rollback.historyTimelineBeforeRollback ?? Timeline(1)
        if let index = candidates.firstIndex(where: { $0.name == rollback.leaderBeforeRollback }) {
            candidates[index].wasPromotablePrimary = candidates[index].isPromotable
        }
        guard settings.isSynchronous else { return }
        if !rollback.syncBeforeRollback.isEmpty { lostSyncKeys.insert(rollback.syncBeforeRollback, at: 0) }
        // Otherwise a leader might have written the current `/sync` after the restore.
        if cluster.newestTimeline < rollback.newestTimelineBeforeRollback ?? Timeline(1) { sync = nil }
    }
}

extension Situation {
    /// The election for the free leader lock, among the members that have been queried in this cycle.
    var election: Election { election(among: facts.peers ?? []) }

    func election(among peers: [PeerStatus]) -> Election {
        var election = Election(self, cluster ?? Cluster(), peers: peers, request: dueFailoverRequest)
        election.writeDeadline = WriteDeadline(self, peers: peers)
        return election
    }

    /// A scheduled switchover is ignored if the leader fails before its time, and in maintenance mode.
    var dueFailoverRequest: FailoverRequest? {
        guard let time = failoverRequest?.scheduledAt?.time else { return failoverRequest }
        return time <= observation.wallTime && !isPaused ? failoverRequest : nil
    }

    var isManualFailoverToSelf: Bool { failoverRequest?.isManualFailover(to: me) == true }

    /// This member's status, in the form in which it has those of its peers.
    fileprivate var ownStatus: PeerStatus {
        var response = PeerResponse(
            isInRecovery: !isPrimary, position: runningServer?.position, timeline: timeline, tags: observation.tags,
            hasWatchdogFailed: watchdogProblem != nil, isReceivingWAL: runningServer?.isStreaming == true)
        (response.systemIdentifier, response.site) = (systemIdentifier, observation.site)
        response.replayedPosition = runningServer?.standby?.replayed
        response.lastRecord = runningServer?.standby?.lastRecord
        response.isUnconfirmedClone = observation.isUnconfirmedClone
        response.isRecoveringAsLeader = isReturningLeader
        response.hasFailedPromotion = ruleState.hasFailedPromotion(at: observation.now)
        return PeerStatus(name: me, response: response)
    }
}

extension ClusterSettings {
    /// How long a member yields to a preferred candidate. One that has not acquired the lock by then is assumed to be unable
    /// to, for example because it cannot reach the DCS. The minimum covers a query of a member that does not respond.
    var preferenceTimeout: Duration { max(loopWait, .seconds(5)) }
}
