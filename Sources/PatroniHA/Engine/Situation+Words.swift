// The words the rules are written in.

import PatroniClusterModel
import PatroniSupport

extension Situation {
    package var me: MemberName { observation.me }
    package var settings: ClusterSettings { observation.settings }
    package var isPaused: Bool { observation.settings.isPaused }
    package var server: ServerStatus { observation.server }
    package var running: RunningServer? { observation.server.running }
    package var isPrimary: Bool { observation.server.isPrimary }
    package var mayLead: Bool { observation.tags.mayLead }
    /// In maintenance mode no watchdog is required.
    package var watchdogProblem: String? { isPaused ? nil : observation.watchdogProblem }
    package var job: Job? { observation.job?.job }

    /// Nil when the store is silent.
    package var cluster: Cluster? { if case .cluster(let cluster) = observation.store { cluster } else { nil } }
    package var leader: MemberName? { cluster?.leaderName }
    package var isUnlocked: Bool { cluster?.isUnlocked ?? false }
    package var holdsLeaderKey: Bool { leader == me }
    package var request: FailoverRequest? { cluster?.failover }

    package var control: ControlData? { if case .holds(let control) = observation.directory { control } else { nil } }
    package var systemIdentifier: SystemIdentifier? { control?.systemIdentifier }
    package var timeline: Timeline? { running?.timeline ?? control?.timeline }
    package var position: LSN { running?.position ?? .zero }

    /// This member's timeline has the recorded number, but another promotion began it.
    package var hasTwinTimeline: Bool {
        timeline != nil
            && memory.twin(of: cluster, me: me, ownBeginning: observation.ownBeginning)?.timeline.next == timeline
    }

    /// Accepting writes now, or at any moment: a primary that answers, or one that does not (yet).
    package var mayBeWritable: Bool {
        switch server {
        case .running(let running): running.isPrimary
        case .starting, .unresponsive: memory.role == .primary
        case .stopped: false
        }
    }

    /// Does an operator's restart start this server as a primary? A server that answers keeps its role. One that doesn't run or
    /// answer becomes a primary only if no other member can have become one. Its files alone don't show that: a copy of a
    /// primary looks like one.
    package var restartsAsPrimary: Bool {
        if let running { return running.isPrimary }
        guard memory.role == .primary else { return false }
        if leaseLeft > .zero { return true }
        guard isPaused, (leader ?? observation.lastClusterWithLeader?.leader?.name) == me else { return false }
        return !isOutsideSync && !isBehindHistory
    }

    /// `/sync` names a leader, and this member neither as leader nor as standby: it may lack commits.
    package var isOutsideSync: Bool { candidacy.isOutsideSync(me) }

    /// By `/sync` no other member has led since this one. The recorded history may be older: an operator chose this member though
    /// it lacked the recorded timeline, and it went away before it could record its own.
    package var hasLedLast: Bool { candidacy.hasLedLast(me) }

    /// The leader key has not been free for as long as `span`.
    func isUnlocked(forLessThan span: Duration) -> Bool {
        memory.unlockedSince == nil || isWithin(span, of: memory.unlockedSince)
    }

    /// By its files this member has never been on the timeline that the cluster's history records.
    package var isBehindHistory: Bool {
        guard !hasLedLast, let recorded = cluster?.timeline, let own = control?.newestTimeline else { return false }
        return own < recorded
    }

    /// The job that is under way ends with a primary.
    package var willBeWritable: Bool {
        switch job {
        case .promote, .start(.primary), .upgrade: true
        case .restart: memory.role == .primary
        default: false
        }
    }

    /// A promotion is under way, and PostgreSQL is seen to be a standby still. Maintenance mode spares a primary that exists, not
    /// this one: it may replay WAL for minutes, and open beside a leader that was chosen meanwhile.
    var hasUnfinishedPromotion: Bool { job == .promote && running?.isPrimary == false }

    /// This cluster replicates from another one, and has no primary of its own (HA-221).
    package var isStandbyCluster: Bool { settings.isStandbyCluster }
    /// Running as the leader of a standby cluster.
    package var isStandbyLeader: Bool { isStandbyCluster && holdsLeaderKey && running?.standby != nil }
    /// The upstream that this member should have, running or about to start (HA-134, HA-135).
    package var followTarget: FollowTarget { Following.target(self) }

    package func did(_ action: Action) -> Bool { facts.performed.contains(action) }

    /// How long this member's lease on the leader key is still valid; zero when it is not.
    package var leaseLeft: Duration {
        guard case .held(let until) = observation.lease, until > observation.now else { return .zero }
        return until - observation.now
    }

    /// A primary must be stopped when the lease ends, so stopping begins this long before: long enough for a fast
    /// stop, short enough not to give up a primary that could still renew.
    package var safetyMargin: Duration { settings.safetyMargin }

    /// All members that a race or a switchover has to ask: those of the last view with a leader and of the current one,
    /// without this one (HA-095).
    package var others: [Member] {
        Self.others(
            cluster: cluster, last: observation.lastClusterWithLeader, me: me,
            isFailsafe: settings.isFailsafeModeEnabled)
    }

    package static func others(cluster: Cluster?, last: Cluster?, me: MemberName, isFailsafe: Bool = false) -> [Member]
    {
        var known: [MemberName: Member] = [:]
        // In failsafe mode every member in the map counts, even one without a key in the store (HA-092).
        for (name, address) in isFailsafe ? cluster?.failsafe ?? [:] : [:] where name != me {
            var member = Member(name: name)
            member.apiURL = address
            known[name] = member
        }
        for member in (last?.members ?? []) + (cluster?.members ?? []) where member.name != me {
            let address = member.apiURL ?? known[member.name]?.apiURL
            known[member.name] = member
            known[member.name]?.apiURL = address
        }
        return known.values.filter { $0.apiURL != nil }.sorted { $0.name < $1.name }
    }

    /// How long to wait before trying again what failed; nil when it is time.
    func backoff(_ failure: Memory.Failure) -> Duration? {
        let due = failure.at + settings.loopWait
        return due > observation.now ? due - observation.now : nil
    }

    /// Did `moment` pass less than `span` ago?
    func isWithin(_ span: Duration, of moment: Moment?) -> Bool {
        moment.map { observation.now - $0 < span } ?? false
    }

    /// Gives `decision` only if another member could take over. Asks the members first if that has not happened yet.
    func whenFailoverIsPossible(_ decision: @autoclosure () -> Decision?) -> Decision? {
        guard let peers = facts.peers else { return others.isEmpty ? nil : .ask(.statusOfPeers) }
        return peers.contains { mayFollowUs($0.name) && obstacle(for: $0) == nil } ? decision() : nil
    }

    /// With synchronous replication only a synchronous standby may lead next, so no other member counts (HA-093).
    private func mayFollowUs(_ name: MemberName) -> Bool {
        guard settings.isSynchronous, settings.synchronousMode == .on, let sync = cluster?.sync, !sync.isEmpty else {
            return true
        }
        return sync.hasStandby(name)
    }
}
