// The time until which a server outside the election might accept writes.

import PatroniClusterModel
import PatroniSupport

/// The last of the waits that the expiry of the leader lock does not cover.
struct WriteDeadline: Sendable, Hashable {
    let reason: Reason
    /// Nil while a member reports such a server.
    let remaining: Duration?

    /// Returns nil unless one of the members is running as a primary (HA-098).
    init?(primaryAmong statuses: [PeerStatus]) {
        guard let primary = statuses.first(where: \.isPrimary) else { return nil }
        self.init(.primaryStillAlive(primary.name))
    }

    /// Returns nil if no other server can accept writes. A manual failover overrides a running primary and a lost lease.
    init?(_ situation: Situation, peers: [PeerStatus]) {
        let isManual = situation.isManualFailoverToSelf
        // A primary in failsafe mode needs the consent of only the members in `/failsafe` (HA-092).
        let isUnlisted = situation.promotionEligibility.isMissingFromFailsafeKey(situation.me)
        let contributions = [
            isManual && !isUnlisted ? nil : WriteDeadline(primaryAmong: peers),
            Self.promiseOfPeer(situation, peers, isUnlisted: isUnlisted),
            Self.promiseOfPreviousAgent(situation, peers),
            isManual ? nil : Self.leaseInPreviousDCS(situation, peers),
            isManual ? nil : Self.suspendedPrimary(situation, peers),
            Self.raceBackoff(situation),
        ].compactMap(\.self)
        let last =
            contributions.first { $0.remaining == nil }
            ?? contributions.max { $0.remaining ?? .zero < $1.remaining ?? .zero }
        guard let last else { return nil }
        self = last
    }

    private init(_ reason: Reason, remaining: Duration? = nil) { (self.reason, self.remaining) = (reason, remaining) }

    /// A promise to this member's name was given to another agent, unless this agent has held the lock. This node might be a
    /// clone of that primary.
    private static func promiseOfPeer(_ situation: Situation, _ peers: [PeerStatus], isUnlisted: Bool) -> Self? {
        let recipients = peers.compactMap(\.response?.failsafePromiseRecipient)
        if recipients.contains(situation.me), situation.ruleState.hasHeldLease != true {
            return Self(.sameNamedAgentIsFailsafePrimary)
        }
        return isUnlisted && !recipients.isEmpty ? Self(.notInFailsafeMap) : nil
    }

    /// Before its restart, this agent might have accepted the failsafe request of any member that might be a primary.
    private static func promiseOfPreviousAgent(_ situation: Situation, _ peers: [PeerStatus]) -> Self? {
        let failsafe = situation.observation.failsafe
        guard situation.settings.isFailsafeModeEnabled, let map = situation.cluster?.failsafe,
            let remaining = situation.remaining(of: situation.settings.ttl, since: failsafe.startedAt)
        else { return nil }
        let possible = map.keys.filter { name in
            if name == situation.me || failsafe.steppedDownMembers?.contains(name) == true { return false }
            guard let peer = peers.first(where: { $0.name == name }) else { return true }
            // After a full outage, a member that is starting might also have the most WAL. A request settles that.
            return peer.mightBePrimary
                || peer.server == .absent && peer.response?.state == .starting && situation.dueFailoverRequest == nil
        }
        return possible.isEmpty ? nil : Self(.mayHaveFailsafePromise(possible.sorted()), remaining: remaining)
    }

    /// A DCS that was restored or re-created does not show the lock of a leader whose lease is still valid.
    private static func leaseInPreviousDCS(_ situation: Situation, _ peers: [PeerStatus]) -> Self? {
        if let rollback = situation.observation.dcsRollback {
            guard let leader = rollback.leaderBeforeRollback, leader != situation.me,
                !peers.contains(where: { $0.name == leader && $0.server.position != nil && !$0.isPrimary }),
                let remaining = situation.remaining(of: .zero, since: rollback.formerLeaderLeaseEnd)
            else { return nil }
            return Self(.waitingForOldLeaseAfterDCSRestore(leader, left: remaining), remaining: remaining)
        }
        guard situation.cluster?.configuration == nil, situation.ruleState.ownTimeline == nil,
            !situation.isStandbyCluster,
            let remaining = situation.remaining(
                of: situation.settings.ttl, since: situation.ruleState.leaderLockFreeSince)
        else { return nil }
        return Self(.waitingForPrimaryInEmptyDCS(left: remaining), remaining: remaining)
    }

    /// An agent that has returned from a freeze reports a primary in an unknown state. It gets as long to acquire the lock
    /// again as it waits for the DCS.
    private static func suspendedPrimary(_ situation: Situation, _ peers: [PeerStatus]) -> Self? {
        guard let primary = peers.first(where: { $0.response.map { !$0.isInRecovery && $0.state == nil } == true }),
            let remaining = situation.remaining(
                of: situation.settings.retryTimeout, since: situation.ruleState.leaderLockFreeSince)
        else { return nil }
        return Self(.primaryStillAlive(primary.name), remaining: remaining)
    }

    /// A primary that is still sending WAL gets `primary_race_backoff` to acquire its lock again. In the first `loop_wait`,
    /// it is not known yet whether WAL arrives (HA-084).
    private static func raceBackoff(_ situation: Situation) -> Self? {
        let (window, request) = (situation.settings.primaryRaceBackoff, situation.failoverRequest)
        guard !situation.isPaused, !situation.isStandbyCluster, request?.candidate == nil, request?.site == nil,
            let remaining = situation.remaining(of: window, since: situation.ruleState.leaderLockFreeSince),
            let before = situation.ruleState.lsnOneLoopWaitAgo
        else { return nil }
        let isReceiving = situation.runningServer?.isStreaming == true && situation.ownLSN > before
        return isReceiving || remaining > window - situation.settings.loopWait
            ? Self(.raceBackoff(left: remaining), remaining: remaining) : nil
    }
}
