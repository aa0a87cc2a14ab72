// The replica's side of failsafe mode: its promise not to take over from a primary that cannot reach the DCS.

import PatroniClusterModel
import PatroniSupport

/// This member's promise, in failsafe mode, not to take over from `leader` before `until`. The promise ends when it
/// expires, or when the leader reports that it has given up the lease that the promise has extended.
package struct FailsafePromise: Sendable, Hashable, Codable {
    package var leader: MemberName
    package var connectionURL: String?
    package var apiURL: String?
    /// The positions of the leader's replication slots (HA-214, HA-217).
    package var leaderSlotLSNs: [String: LSN]?
    package var until: Moment
    /// Identifies the leader's lease. It is nil if the leader runs Patroni or an older build.
    package var leaseID: String?

    private enum CodingKeys: String, CodingKey {
        case leader, connectionURL, apiURL, leaderSlotLSNs = "slots", until, leaseID
    }

    package init(
        leader: MemberName, connectionURL: String? = nil, apiURL: String? = nil, leaderSlotLSNs: [String: LSN]? = nil,
        until: Moment, leaseID: String? = nil
    ) {
        self.leaseID = leaseID
        self.leader = leader
        self.connectionURL = connectionURL
        self.apiURL = apiURL
        self.leaderSlotLSNs = leaderSlotLSNs
        self.until = until
    }

    package func isValid(at now: Moment) -> Bool { now < until }

    /// Returns `cluster` with the recipient of this promise inserted as the leader, together with its slot positions.
    /// The DCS itself no longer shows that leader (HA-217).
    package func insertingLeader(into cluster: Cluster) -> Cluster {
        var result = cluster
        result.leader = Leader(name: leader)
        if let leaderSlotLSNs { result.status.slots = leaderSlotLSNs }
        if !result.members.contains(where: { $0.name == leader }) {
            result.members.append(Member(name: leader))
            result.members.sort { $0.name < $1.name }
        }
        for index in result.members.indices {
            let member = result.members[index]
            if member.name == leader {
                result.members[index].connectionURL = connectionURL ?? member.connectionURL
                result.members[index].apiURL = apiURL ?? member.apiURL
                result.members[index].role = .primary
                result.members[index].state = .running
            } else if member.tags.replicateFrom != nil, let position = leaderSlotLSNs?[member.name.slotName] {
                // For a cascading replica, the slot position that the leader reports is more recent than the member key
                // (HA-215).
                result.members[index].position = position
            }
        }
        return result
    }
}

/// Why a member rejects another member's request to continue without the DCS.
package enum FailsafeRefusal: Sendable, Hashable {
    /// This member is the leader or is about to become it (API-203).
    case selfIsLeader
    /// This member has seen another leader, which might still be running.
    case otherLeader(MemberName)
    /// Kubernetes has lost the requester's node or pod, and this member can take over.
    case podIsLost
    /// The agent has recorded for its successor that it has made no promise.
    case agentIsExiting

    package var text: String {
        switch self {
        case .selfIsLeader: "Running as a leader"
        case .otherLeader(let name): "another member (\(name)) might still be the leader"
        case .podIsLost: "the leader's Kubernetes node is not ready, and this member can take over"
        case .agentIsExiting: "the agent is exiting"
        }
    }
}

/// This member's current failsafe state.
package struct FailsafeView: Sendable, Hashable, Codable {
    /// The members whose consent this primary needs to keep running without the DCS. The value is nil if `/failsafe`
    /// does not list this member, in which case failsafe mode is unavailable.
    package var peersThatMustConsent: [MemberName: String]?
    /// This member's promise not to take over from a primary that cannot reach the DCS.
    package var promise: FailsafePromise?
    /// The holder of the leader lock at the last DCS read, and the time of that read.
    package var lastLeader: ObservedLockHolder?
    /// When this agent started. The previous agent process might have made failsafe promises before this time, and this
    /// agent has no record of them.
    package var startedAt: Moment?
    /// The members that have notified this agent that they stepped down as primary. Earlier failsafe promises to these
    /// members no longer apply.
    package var steppedDownMembers: [MemberName]?

    private enum CodingKeys: String, CodingKey {
        case peersThatMustConsent = "circle", promise, lastLeader, startedAt, steppedDownMembers = "left"
    }

    package struct ObservedLockHolder: Sendable, Hashable, Codable {
        package var name: MemberName
        package var at: Moment

        private enum CodingKeys: String, CodingKey { case name, at }

        package init(name: MemberName, at: Moment) {
            self.name = name
            self.at = at
        }
    }

    package init(
        peersThatMustConsent: [MemberName: String]? = nil, promise: FailsafePromise? = nil,
        lastLeader: ObservedLockHolder? = nil,
        startedAt: Moment? = nil
    ) {
        self.peersThatMustConsent = peersThatMustConsent
        self.promise = promise
        self.lastLeader = lastLeader
        self.startedAt = startedAt
    }

    /// Returns the DCS state for the rules. If the leader lock is free and this member has a valid failsafe promise,
    /// the primary that received the promise is inserted as the leader (HA-019).
    func insertingPromiseRecipientAsLeader(into dcs: DCSView, me: MemberName, at now: Moment) -> DCSView {
        guard case .cluster(let cluster) = dcs, cluster.isLeaderLockFree, let promise, promise.isValid(at: now),
            promise.leader != me
        else { return dcs }
        return .cluster(promise.insertingLeader(into: cluster))
    }
}

extension Situation {
    /// The primary that holds this member's valid failsafe promise (a promise not to take over), or nil if there is
    /// none.
    package var failsafePromiseRecipient: MemberName? {
        guard let promise = observation.failsafe.promise, promise.isValid(at: observation.now), promise.leader != me
        else { return nil }
        return promise.leader
    }

    /// Returns why this member refuses to let `requester` run as primary without the DCS, or nil if it consents
    /// (HA-216). `isAcquiringLock` is true while this member's own request for the leader lock is pending.
    package func failsafeRefusal(to requester: MemberName, isAcquiringLock: Bool) -> FailsafeRefusal? {
        if requester == me || isAcquiringLock || mayBeWritable || isJobCreatingPrimary { return .selfIsLeader }
        if remainingLease > .zero || holdsLeaderLock { return .selfIsLeader }
        if let promised = failsafePromiseRecipient, promised != requester { return .otherLeader(promised) }
        // Refuse if a member other than the requester held the leader lock within the last `ttl`, because that member's
        // lease might still be valid.
        if let last = observation.failsafe.lastLeader, last.name != requester,
            hasElapsed(lessThan: settings.ttl, since: last.at)
        {
            return last.name == me ? .selfIsLeader : .otherLeader(last.name)
        }
        return canReplacePrimaryInLostPod(requester) ? .podIsLost : nil
    }
}
