// Rules by which the leader handles a switchover or manual failover request.

import PatroniClusterModel
import PatroniSupport

enum SwitchingOver {
    static let table = RuleTable(
        "switching-over",
        """
        This member holds the leader lock, PostgreSQL is running or starting, and a switchover or manual failover \
        has been requested (HA-114, HA-122).
        """,
        when: { situation in
            situation.holdsLeaderLock && situation.facts.lockRenewal == .held
                && (situation.runningServer != nil || situation.server == .starting)
                && situation.failoverRequest != nil && !situation.hasPerformed(.clearFailoverRequest)
        },
        [
            Rule(
                "scheduled",
                """
                If a scheduled switchover is due in less than loop_wait, the leader waits until the scheduled time \
                (HA-107).
                """
            ) { situation in
                guard let request = situation.failoverRequest, let schedule = request.scheduledAt, !situation.isPaused,
                    schedule.time > situation.observation.wallTime
                else { return nil }
                let left = schedule.time - situation.observation.wallTime
                return left < situation.settings.loopWait
                    ? .endCycle(.awaitingScheduledSwitchover(schedule), again: left) : nil
            },
            Rule(
                "stale",
                """
                If a scheduled switchover is overdue by more than 1.5 times loop_wait, the leader discards the \
                request, because a late switchover would be unexpected (HA-107). The duration of its checkpoint does not \
                count.
                """
            ) { situation in
                guard let request = situation.failoverRequest, let time = request.scheduledAt?.time,
                    !situation.isPaused, situation.observation.isHandoverPrepared != true,
                    situation.observation.wallTime - time > situation.settings.loopWait * 3 / 2
                else { return nil }
                return .act(.clearFailoverRequest, because: .failoverRequestStale(request))
            },
            Rule(
                "other-leader",
                """
                If a switchover or failover request names a leader other than the current one, the agent discards the \
                request as out of date (HA-108).
                """
            ) { situation in
                guard let request = dueRequest(situation), let leader = request.leader, leader != situation.me else {
                    return nil
                }
                return .act(.clearFailoverRequest, because: .failoverRequestNamesOtherLeader(request))
            },
            Rule(
                "to-ourselves",
                """
                If the candidate of a switchover or failover request is already the leader, the agent discards the \
                request (HA-109).
                """
            ) { situation in
                guard let request = dueRequest(situation), request.candidate == situation.me else { return nil }
                return .act(.clearFailoverRequest, because: .failoverRequestTargetsSelf(request))
            },
            Rule(
                "paused-without-candidate",
                """
                In maintenance mode, the leader discards a switchover or failover request that has no candidate, \
                because no election takes place in that mode (HA-110).
                """
            ) {
                situation in
                guard let request = dueRequest(situation), situation.isPaused, request.candidate == nil else {
                    return nil
                }
                return .act(.clearFailoverRequest, because: .failoverRequestNeedsCandidate(request))
            },
            Rule(
                "ask-the-others",
                """
                If a switchover or manual failover is due, the leader queries the candidates to check which of them \
                can be promoted (HA-111).
                """
            ) { situation in
                dueRequest(situation) != nil && situation.facts.peers == nil && !candidates(situation).isEmpty
                    ? .fetch(.statusOfPeers) : nil
            },
            Rule(
                "prepare",
                """
                Before a switchover or manual failover, the primary runs a checkpoint while it still accepts writes. \
                For a switchover, the agent also waits for a candidate to catch up, and cancels the request if none does.
                """
            ) { situation in
                guard situation.observation.needsHandoverPreparation == true, let request = dueRequest(situation),
                    promotionObstaclesByCandidate(situation).contains(where: { $0.value == nil })
                else { return nil }
                return .act(.startJob(.prepareHandover(request)), because: .preparingHandover(request))
            },
            Rule(
                "hand-over",
                """
                If a switchover or manual failover is due and a candidate can be promoted, the agent shuts down \
                PostgreSQL. The agent releases the leader lock once the candidate has received all WAL, and \
                otherwise cancels a switchover (HA-113).
                """
            ) {
                situation in
                guard let request = dueRequest(situation),
                    promotionObstaclesByCandidate(situation).contains(where: { $0.value == nil })
                else { return nil }
                return .act(.startJob(.demote(.graceful(request))), because: .demotingOnRequest(request))
            },
            Rule(
                "nobody-can",
                """
                If a switchover or manual failover is due but no candidate can be promoted, the leader keeps its \
                role and discards the request (HA-112).
                """
            ) { situation in
                guard let request = dueRequest(situation) else { return nil }
                return .act(
                    .clearFailoverRequest,
                    because: .noHealthyCandidate(
                        request, promotionObstaclesByCandidate(situation).compactMapValues { $0 })
                )
            },
        ])

    /// Returns the switchover or failover request if it is due. In maintenance mode, a request is handled only if this
    /// member is a primary and the request is not scheduled.
    private static func dueRequest(_ situation: Situation) -> FailoverRequest? {
        guard let request = situation.failoverRequest, !situation.isPaused || situation.isPrimary else { return nil }
        guard let time = request.scheduledAt?.time else { return request }
        return situation.isPaused || time > situation.observation.wallTime ? nil : request
    }

    private static func candidates(_ situation: Situation) -> [Member] {
        guard let request = situation.failoverRequest else { return [] }
        return situation.otherMembers.filter { member in
            guard situation.cluster?.member(member.name) != nil, request.acceptsSite(of: member) else { return false }
            switch situation.promotionEligibility.promotionObstacle(
                for: member.name, tags: member.tags, requestedCandidate: request.candidate)
            {
            case .otherCandidateRequested, .notSynchronous: return false
            // Keep all other members as candidates, even ineligible ones, so that the operator can be shown why each
            // one cannot be promoted.
            default: return true
            }
        }
    }

    /// Returns each candidate's obstacle, which is nil if the candidate can be promoted.
    private static func promotionObstaclesByCandidate(_ situation: Situation) -> [MemberName: PromotionObstacle?] {
        let election = situation.electionWithoutThisLeader()
        return candidates(situation).reduce(into: [:]) { found, member in
            found.updateValue(election.handoverObstacle(of: member.name), forKey: member.name)
        }
    }
}
