// The second half of the leader race, which checks whether another member is a better candidate.

import PatroniClusterModel

enum RaceComparison {
    static let rules = withStore + withPeers + verdict

    private static let withStore: [Rule] = [
        Rule(
            "older-timeline",
            "The recorded timeline has had a leader; a second one of its number could never be told from it (HA-097)."
        ) { now in
            guard let (own, recorded) = LeaderRace.older(now), own != nil || now.settings.checkTimeline else {
                return nil
            }
            return .settled(.olderTimeline(own: own, recorded: recorded), again: .seconds(1))
        },
        Rule(
            "too-far-behind",
            "More than maximum_lag_on_failover is missing: losing that much is the operator's choice (HA-096, HA-119)."
        ) { now in
            let lag = now.position.lag(behind: now.cluster?.status.position ?? .zero)
            // An operator who chose this member has accepted the loss.
            guard lag > now.settings.maximumLagOnFailover, !RaceOnRequest.isDue(now), !now.hasLedLast,
                !now.isRestoredToEarlierPoint
            else { return nil }
            return .settled(.tooFarBehind(lag), again: .seconds(1))
        },
    ]

    static let withPeers: [Rule] = [
        Rule(
            "ask-the-others",
            "Positions in the store are a loop old; only the members themselves know where they are (HA-095)."
        ) { now in
            now.facts.peers == nil && !now.others.isEmpty ? .ask(.statusOfPeers) : nil
        },
        Rule("primary-alive", "It lost the key but goes on writing; promoting now would fork history (HA-098).") {
            now in
            counted(now).first { $0.answer?.isInRecovery == false }
                .map { .settled(.primaryStillAlive($0.name), again: .seconds(1)) }
        },
        Rule(
            "peer-is-ahead",
            "A reachable member has more; it will take the key when its turn comes (HA-099). While both go on receiving that may be never, so after a loop maximum_lag_on_failover decides."
        ) { now in
            counted(now).first { isAhead($0, now) && !isFormerSyncLeader($0, now) && mayRace($0, now) }
                .map { .settled(.peerIsAhead($0.name), again: .seconds(1)) }
        },
        Rule(
            "peer-has-priority",
            "Equally far, and the operator prefers the other one; the former leader's wish counts for nothing (HA-100, HA-405)."
        ) { now in
            let ours = now.observation.tags.failoverPriority
            let former = isSynchronous(now) ? now.cluster?.sync.leader : lastLeader(now)
            let better = counted(now).first {
                $0.name != former && mayRace($0, now) && $0.answer?.position == now.position && priority($0, now) > ours
                    && (!countsVotes(now) || isVoter($0, now))
            }
            return better.map {
                .settled(.peerHasPriority($0.name, theirs: priority($0, now), ours: ours), again: .seconds(1))
            }
        },
    ]

    private static let verdict: [Rule] = [
        Rule(
            "too-few-votes",
            "With quorum commit, only enough voters that are not ahead prove that no commit is missing (HA-102)."
        ) { now in
            tooFewVotes(now)
        },
        Rule("healthiest", "No member that answers is ahead of this one (HA-103).") { _ in
            .act(.acquireLeaderKey, because: .healthiest)
        },
    ]

    /// Returns the peers that compete in the race: those that are reachable, eligible for promotion and have a working
    /// watchdog (HA-101, HA-384). The leader that an operator is replacing is excluded, because it is ahead of all
    /// others but must not be chosen (HA-118).
    private static func counted(_ now: Situation) -> [PeerStatus] {
        (now.facts.peers ?? []).filter { peer in
            guard let answer = peer.answer, !answer.hasWatchdogFailed else { return false }
            // LSNs of different databases are not comparable, so after a major upgrade a member with the old database
            // does not compete.
            if let theirs = answer.systemIdentifier, theirs == now.cluster?.upgrade?.oldIdentifier,
                now.systemIdentifier == now.cluster?.upgrade?.newIdentifier
            {
                return false
            }
            if RaceOnRequest.isDue(now), now.request?.leader == peer.name { return false }
            // A member on an older timeline does not compete, regardless of its LSN, because its WAL is not part of the
            // cluster's history.
            if answer.isInRecovery, let recorded = now.cluster?.timeline, !now.settings.isStandbyCluster,
                let theirs = answer.timeline, theirs < recorded
            {
                return false
            }
            if isSynchronous(now), let sync = now.cluster?.sync, !sync.contains(peer.name) {
                if now.settings.synchronousMode == .on { return false }
                // The leader in `/sync` has every commit acknowledged since it was recorded there, so no unlisted
                // replica has more of them.
                if sync.leader?.matches(now.me) == true, answer.isInRecovery { return false }
            }
            return tags(peer, answer, now).mayLead || isVoter(peer, now)
        }
    }

    /// Whether the peer can join the race. A member that is missing from `/failsafe` cannot, although it might have
    /// more WAL because it kept streaming while it could not reach the DCS.
    private static func mayRace(_ peer: PeerStatus, _ now: Situation) -> Bool {
        !now.candidacy.isOutsideFailsafe(peer.name)
    }

    private static func tags(_ peer: PeerStatus, _ answer: PeerAnswer, _ now: Situation) -> Tags {
        now.cluster?.member(peer.name)?.tags ?? answer.tags
    }

    private static func priority(_ peer: PeerStatus, _ now: Situation) -> Int {
        peer.answer.map { tags(peer, $0, now).failoverPriority } ?? 0
    }

    private static func lastLeader(_ now: Situation) -> MemberName? {
        now.observation.lastClusterWithLeader?.leader?.name
    }

    /// Returns a decision to wait if an acknowledged commit might be missing, otherwise nil. The quorum in `/sync`
    /// applies until a leader changes it, even if the replication mode has changed since.
    static func tooFewVotes(_ now: Situation) -> Decision? {
        guard countsVotes(now), let sync = now.cluster?.sync, sync.leader?.matches(now.me) != true else { return nil }
        // A member that is not a voter needs one more vote in place of its own.
        let needed = sync.quorum + (sync.contains(now.me) ? 0 : 1)
        let votes = votes(now)
        if votes >= needed { return nil }
        let isMoment = counted(now).contains { isVoter($0, now) && !FinalVotes.isFinal($0, now) }
        return .settled(.tooFewVotes(votes, quorum: needed), again: isMoment ? .milliseconds(50) : .seconds(1))
    }

    static func countsVotes(_ now: Situation) -> Bool {
        isSynchronous(now) && (now.settings.synchronousMode == .quorum || now.cluster?.sync.quorum != 0)
    }

    /// Whether the peer is ahead. With synchronous replication, a newer timeline is ahead regardless of LSN, because a
    /// voter that missed the last failover might have WAL that was never acknowledged.
    private static func isAhead(_ peer: PeerStatus, _ now: Situation) -> Bool {
        guard let position = peer.answer?.position else { return false }
        if isSynchronous(now), let theirs = peer.answer?.timeline, let own = now.timeline, theirs != own {
            return theirs > own
        }
        return position > now.position && !isCatchingUp(now, with: peer)
    }

    /// Whether this member is only slightly behind a peer because both are still receiving WAL. If their source keeps
    /// writing, each member would always find the others ahead, although a streaming member catches up within moments.
    /// This applies to a standby cluster, to one that was promoted without a leader until it has one, and to the
    /// replicas of a primary that keeps writing after its agent died.
    private static func isCatchingUp(_ now: Situation, with peer: PeerStatus) -> Bool {
        let isFed = isFedByAnotherSite(now) || peer.answer?.isReceiving == true && !isSynchronous(now)
        guard isFed, let position = peer.answer?.position, now.running?.isStreaming == true,
            !now.isWithin(now.settings.loopWait, of: now.memory.unlockedSince)
        else { return false }
        return now.position.lag(behind: position) <= now.settings.maximumLagOnFailover
    }

    private static func isFedByAnotherSite(_ now: Situation) -> Bool {
        now.isStandbyCluster || now.memory.target == .remote
            || now.observation.lastClusterWithLeader?.leaderMember?.role == .standbyLeader
    }

    private static func isSynchronous(_ now: Situation) -> Bool {
        now.settings.isSynchronous && now.cluster?.sync.isEmpty == false
    }

    /// Whether the peer is the former leader, whose extra WAL was never acknowledged to any client (HA-099).
    private static func isFormerSyncLeader(_ peer: PeerStatus, _ now: Situation) -> Bool {
        isSynchronous(now) && now.cluster?.sync.leader?.matches(peer.name) == true
    }

    private static func isVoter(_ peer: PeerStatus, _ now: Situation) -> Bool {
        countsVotes(now) && now.cluster?.sync.contains(peer.name) == true
    }

    /// Counts the other voters that are not ahead of this member.
    private static func votes(_ now: Situation) -> Int {
        counted(now).count {
            isVoter($0, now) && ($0.answer?.position ?? .zero) > .zero && !isAhead($0, now)
                && FinalVotes.isFinal($0, now)
                // A voter on an older timeline with a higher LSN might have commits that this member lacks.
                && ($0.answer?.position ?? .zero) <= now.position
        }
    }
}
