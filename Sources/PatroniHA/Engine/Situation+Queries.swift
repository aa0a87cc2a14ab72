// Derived properties of a ``Situation`` that the rules use as conditions.

import PatroniClusterModel
import PatroniSupport

extension Situation {
    package var me: MemberName { observation.me }
    package var settings: ClusterSettings { observation.settings }
    package var isPaused: Bool { observation.settings.isPaused }
    package var server: ServerStatus { observation.server }
    package var runningServer: RunningServer? { observation.server.running }
    package var isPrimary: Bool { observation.server.isPrimary }
    package var isEligibleForPromotion: Bool { observation.tags.isEligibleForPromotion || isReturningLeader }
    /// Why the required watchdog is unusable, or nil. The value is always nil in maintenance mode, where no watchdog is
    /// required.
    package var watchdogProblem: String? { isPaused ? nil : observation.watchdogProblem }
    package var job: Job? { observation.job?.job }

    /// The cluster state, or nil if the DCS is unreachable.
    package var cluster: Cluster? { if case .cluster(let cluster) = observation.dcs { cluster } else { nil } }
    package var leader: MemberName? { cluster?.leaderName }
    package var isLeaderLockFree: Bool { cluster?.isLeaderLockFree ?? false }
    package var holdsLeaderLock: Bool { leader == me }
    package var failoverRequest: FailoverRequest? { cluster?.failover }

    package var controlData: ControlData? {
        if case .initialized(let control) = observation.dataDirectory { control } else { nil }
    }
    package var systemIdentifier: SystemIdentifier? { controlData?.systemIdentifier }
    package var timeline: Timeline? { runningServer?.timeline ?? controlData?.timeline }
    package var ownLSN: LSN { runningServer?.position ?? .zero }

    /// Whether PostgreSQL might accept writes. This is true for a primary that is running, starting or unresponsive.
    package var mayBeWritable: Bool {
        switch server {
        case .running(let running): running.isPrimary
        case .starting, .unresponsive: ruleState.role == .primary
        case .stopped: false
        }
    }

    /// Whether a restart requested by an operator starts PostgreSQL as a primary. A responsive server keeps its role. A
    /// stopped or unresponsive server starts as a primary only if a promotion of another member is ruled out. The data
    /// directory cannot rule that out, because a copy of a primary's data looks like the original.
    package var restartsAsPrimary: Bool {
        if let runningServer { return runningServer.isPrimary }
        guard ruleState.role == .primary else { return false }
        if remainingLease > .zero { return true }
        guard isPaused, (leader ?? observation.lastClusterWithLeader?.leader?.name) == me else { return false }
        return !isMissingFromSyncKey && !isBehindRecordedTimeline
    }

    /// Whether `/sync` is set but lists this member neither as leader nor as standby, so that it might be missing
    /// commits.
    package var isMissingFromSyncKey: Bool { promotionEligibility.isMissingFromSyncKey(me) }

    /// Whether `/sync` names this member as the most recent leader. `/sync` can be newer than the timeline history in
    /// the DCS. For example, an operator can promote a member that is on an older timeline, and that member can fail
    /// before it updates the history.
    package var isLeaderInSyncKey: Bool { settings.isSynchronous && cluster?.sync.leader?.matches(me) == true }

    /// Whether the leader lock has been free for less than `span`.
    func hasLeaderLockBeenFree(forLessThan span: Duration) -> Bool {
        ruleState.leaderLockFreeSince == nil || hasElapsed(lessThan: span, since: ruleState.leaderLockFreeSince)
    }

    /// Whether the running job will result in a primary.
    package var isJobCreatingPrimary: Bool {
        switch job {
        case .promote, .start(.primary), .majorUpgrade, .restore: true
        case .restart: ruleState.role == .primary
        default: false
        }
    }

    /// Whether a promotion is running and PostgreSQL is still a replica. An unfinished promotion needs a lease even in
    /// maintenance mode. Otherwise PostgreSQL could replay WAL for minutes and start accepting writes after another
    /// leader was chosen.
    var hasUnfinishedPromotion: Bool { job == .promote && runningServer?.isPrimary == false }

    /// Whether this cluster replicates from another cluster and has no primary of its own (HA-221).
    package var isStandbyCluster: Bool { settings.isStandbyCluster }
    /// Whether this member is running as the leader of a standby cluster.
    package var isStandbyLeader: Bool { isStandbyCluster && holdsLeaderLock && runningServer?.standby != nil }
    /// The desired upstream of this member, whether it is running or about to start (HA-134, HA-135).
    package var followTarget: FollowTarget { FollowerRules.desiredUpstream(self) }

    package func hasPerformed(_ action: Action) -> Bool { facts.performedActions.contains(action) }

    /// The remaining validity of this member's lease, or zero if it has expired.
    package var remainingLease: Duration {
        guard case .held(let until) = observation.lease, until > observation.now else { return .zero }
        return until - observation.now
    }

    /// How long before the lease expires the primary starts to shut down. The margin leaves time for a fast shutdown.
    /// It is kept small so that the primary has as long as possible to renew the leader lock.
    package var shutdownMarginBeforeLeaseExpiry: Duration { settings.shutdownMarginBeforeLeaseExpiry }

    /// The other members that a leader race or switchover must query. These are the members that the DCS lists now or
    /// listed when the cluster last had a leader (HA-095).
    package var otherMembers: [Member] {
        Self.otherMembers(
            cluster: cluster, lastClusterWithLeader: observation.lastClusterWithLeader, me: me,
            isFailsafe: settings.isFailsafeModeEnabled)
    }

    package static func otherMembers(
        cluster: Cluster?, lastClusterWithLeader: Cluster?, me: MemberName, isFailsafe: Bool = false
    )
        -> [Member]
    {
        var known: [MemberName: Member] = [:]
        // In failsafe mode, include every member listed in `/failsafe`, even if it has no member key (HA-092).
        for (name, address) in isFailsafe ? cluster?.failsafe ?? [:] : [:] where name != me {
            var member = Member(name: name)
            member.apiURL = address
            known[name] = member
        }
        for member in (lastClusterWithLeader?.members ?? []) + (cluster?.members ?? []) where member.name != me {
            let address = member.apiURL ?? known[member.name]?.apiURL
            known[member.name] = member
            known[member.name]?.apiURL = address
        }
        return known.values.filter { $0.apiURL != nil }.sorted { $0.name < $1.name }
    }

    /// Returns the remaining delay before a failed attempt is retried, or nil if the retry is due.
    func remainingBackoff(_ failure: RuleState.FailedAttempt) -> Duration? {
        let due = failure.at + settings.loopWait
        return due > observation.now ? due - observation.now : nil
    }

    /// Whether less than `span` has passed since `moment`.
    func hasElapsed(lessThan span: Duration, since moment: Moment?) -> Bool {
        moment.map { observation.now - $0 < span } ?? false
    }

    /// Returns the time until `span` has passed since `moment`, or nil if it has passed or there is no such moment.
    func remaining(of span: Duration, since moment: Moment?) -> Duration? {
        guard let moment, observation.now < moment + span else { return nil }
        return moment + span - observation.now
    }

    /// The decision to query the other members, or nil if they have been queried in this cycle or there are none.
    var pendingPeerQuery: Decision? { facts.peers == nil && !otherMembers.isEmpty ? .fetch(.statusOfPeers) : nil }
}
