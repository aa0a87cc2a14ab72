// Decides how long a leader waits for a DCS that has not confirmed its lock.

import PatroniClusterModel
import PatroniSupport

extension Situation {
    /// Returns the decision to keep the primary and retry, or nil if the primary has to stop.
    ///
    /// The lease rules out split-brain. But an isolated primary whose commits wait for no standby loses them in the failover,
    /// so it stops when Patroni would: `retry_timeout` after its renewal was due.
    func decisionToWaitForDCS(because reason: Reason, again: Duration) -> Decision? {
        let left = remainingLease - shutdownMarginBeforeLeaseExpiry
        guard left > .zero else { return isSuspendedRecently ? .endCycle(reason, again: again) : nil }
        if isRenewalOverdueWithoutStandby {
            if left > Self.peerQueryTimeout, let query = pendingPeerQuery { return query }
            if let peers = facts.peers, !peers.isEmpty, peers.allSatisfy({ $0.server == .unreachable }) { return nil }
        }
        return .endCycle(reason, again: min(again, left))
    }

    package static let peerQueryTimeout = Duration.seconds(2)

    /// A suspended primary needs no lease. If the DCS was frozen together with this host, it needs some time too.
    var isSuspendedRecently: Bool {
        observation.postgresSuspendedSince != nil && job == nil
            && hasElapsed(lessThan: settings.retryTimeout, since: observation.postgresSuspendedSince)
    }

    private var isRenewalOverdueWithoutStandby: Bool {
        guard isPrimary, !isPaused, let extendedAt = observation.leaseExtendedAt else { return false }
        let hasStandby = (cluster ?? observation.lastClusterWithLeader)?.sync.standbys.isEmpty == false
        return observation.now - extendedAt >= settings.loopWait + settings.retryTimeout
            && !(settings.isSynchronous && (hasStandby || settings.isSynchronousModeStrict))
    }
}
