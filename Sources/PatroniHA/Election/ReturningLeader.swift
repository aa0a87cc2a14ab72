// Recognizes a leader that has lost its server to a reboot or to fencing, and has returned before it was replaced.

import PatroniClusterModel
import PatroniSupport

extension RuleState {
    /// Returns the new value of ``recoveringAsLeaderSince``.
    func recoveryStart(_ observation: Observation) -> Moment? {
        guard !observation.server.isPrimary else { return nil }
        guard case .cluster(let cluster) = observation.dcs else { return recoveringAsLeaderSince }
        guard cluster.leaderName ?? observation.me == observation.me else { return nil }
        let hasRebooted = observation.nameConflict == .lockHeldByOtherAgent && ownTimeline != nil
        return recoveringAsLeaderSince
            ?? (hasRebooted || wasFenced == true && observation.server == .stopped ? observation.now : nil)
    }

    /// Whether this member stays out of elections, because its last promotion has just failed.
    package func hasFailedPromotion(at now: Moment) -> Bool { now < raceBackoffUntil ?? now }

    /// Whether the other members have to wait for this member's crash recovery before they elect a leader. They give it
    /// `primary_start_timeout`, as they would if it had kept the lock (HA-148).
    package func isRecoveringAsLeader(at now: Moment, _ settings: ClusterSettings) -> Bool {
        guard let since = recoveringAsLeaderSince, startFailure == nil, crashedAt == nil || wasFenced == true else {
            return false
        }
        return now - since < settings.primaryStartTimeout
    }
}

extension Situation {
    /// See ``Candidate/isReturningLeader``.
    var isReturningLeader: Bool { ruleState.recoveringAsLeaderSince != nil && observation.isUnconfirmedClone != true }
}
