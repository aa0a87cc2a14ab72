// Distinguishes a rebooted leader from a clone of its host, by what the other members observe.

import PatroniClusterModel

/// What is known about the agent that acquired the leader lock under this member's name, on another host or before a reboot.
package enum PreviousAgentEvidence: Sendable, Hashable {
    /// The leader's address now belongs to this agent, and no member receives WAL from another server at that address.
    case gone
    case running
    case inconclusive

    /// The observations of one other member.
    package struct Witness: Sendable, Hashable {
        package var member: Member
        /// The agent that the member reaches at the leader's address. Patroni and version 1.0.0 do not report it.
        package var reachedAgentID: String?
        package var status: PeerResponse?
        /// Whether the member's WAL receiver is connected to the local server, which also shows whom it reaches.
        package var streamsFromLocalServer: Bool

        package init(member: Member, reachedAgentID: String?, status: PeerResponse?, streamsFromLocalServer: Bool) {
            self.member = member
            self.reachedAgentID = reachedAgentID
            self.status = status
            self.streamsFromLocalServer = streamsFromLocalServer
        }

        fileprivate var mightStreamFromPreviousServer: Bool {
            status?.isReceivingWAL == true && !streamsFromLocalServer && member.tags.replicateFrom == nil
        }
    }

    /// One witness is enough if none contradicts it. Otherwise a node that stays down after a power failure would delay
    /// the leader.
    package init(witnesses: [Witness], ownAgentID: String, me: MemberName) {
        let isRunning = witnesses.contains {
            $0.reachedAgentID ?? ownAgentID != ownAgentID || $0.status?.failsafePromiseRecipient == me
        }
        let isReached = witnesses.contains { $0.reachedAgentID == ownAgentID || $0.streamsFromLocalServer }
        let isGone = isReached && !witnesses.contains(where: \.mightStreamFromPreviousServer)
        self = isRunning ? .running : isGone ? .gone : .inconclusive
    }
}
