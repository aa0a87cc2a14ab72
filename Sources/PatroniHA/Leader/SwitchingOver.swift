// Rules by which the leader handles a switchover or manual failover request.

import PatroniClusterModel
import PatroniSupport

enum SwitchingOver {
    static let table = RuleTable(
        "switching-over",
        "We hold the key, PostgreSQL runs or starts, and an operator asked for another leader (HA-114, HA-122).",
        when: { situation in
            situation.holdsLeaderLock && situation.facts.lockRenewal == .held
                && (situation.runningServer != nil || situation.server == .starting)
                && situation.failoverRequest != nil && !situation.hasPerformed(.clearFailoverRequest)
        },
        [
            Rule("scheduled", "Its time has not come (HA-107).") { situation in
                guard let request = situation.failoverRequest, let schedule = request.scheduledAt, !situation.isPaused,
                    schedule.time > situation.observation.wallTime
                else { return nil }
                let left = schedule.time - situation.observation.wallTime
                return left < situation.settings.loopWait ? .settled(.awaitingSchedule(schedule), again: left) : nil
            },
            Rule(
                "stale",
                "Its time passed while no leader could act; moving the leader now would surprise the operator (HA-107)."
            ) { situation in
                guard let request = situation.failoverRequest, let time = request.scheduledAt?.time,
                    !situation.isPaused,
                    situation.observation.wallTime - time > situation.settings.loopWait * 3 / 2
                else { return nil }
                return .act(.clearFailoverRequest, because: .requestStale(request))
            },
            Rule("other-leader", "It names another leader: the world has changed since (HA-108).") { situation in
                guard let request = dueRequest(situation), let leader = request.leader, leader != situation.me else {
                    return nil
                }
                return .act(.clearFailoverRequest, because: .requestLeaderMismatch(request))
            },
            Rule("to-ourselves", "There is nothing to do (HA-109).") { situation in
                guard let request = dueRequest(situation), request.candidate == situation.me else { return nil }
                return .act(.clearFailoverRequest, because: .requestTargetsSelf(request))
            },
            Rule(
                "paused-without-candidate",
                "In maintenance mode there is no election, so a candidate must be named (HA-110)."
            ) {
                situation in
                guard let request = dueRequest(situation), situation.isPaused, request.candidate == nil else {
                    return nil
                }
                return .act(.clearFailoverRequest, because: .requestNeedsCandidate(request))
            },
            Rule("ask-the-others", "Who is able to take over (HA-111)?") { situation in
                dueRequest(situation) != nil && situation.facts.peers == nil && !candidates(situation).isEmpty
                    ? .fetch(.statusOfPeers) : nil
            },
            Rule("hand-over", "A standby can take over: stop, and let the key go once it has everything (HA-113).") {
                situation in
                guard let request = dueRequest(situation), obstacles(situation).contains(where: { $0.value == nil })
                else { return nil }
                return .act(.begin(.demote(.graceful(request))), because: .demotingOnRequest(request))
            },
            Rule("nobody-can", "A leader without a successor stays (HA-112).") { situation in
                guard let request = dueRequest(situation) else { return nil }
                return .act(
                    .clearFailoverRequest,
                    because: .noHealthyCandidate(request, obstacles(situation).compactMapValues { $0 })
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
            guard situation.cluster?.member(member.name) != nil else { return false }
            switch situation.candidacy.obstacle(for: member.name, member.tags, chosen: request.candidate) {
            case .notChosen, .notSynchronous: return false
            // Query the remaining members even if they cannot be promoted, so that the reason can be reported to the
            // operator.
            default: return true
            }
        }
    }

    /// Returns each candidate's obstacle, which is nil if the candidate can be promoted.
    private static func obstacles(_ situation: Situation) -> [MemberName: PromotionObstacle?] {
        let names = Set(candidates(situation).map(\.name))
        var found: [MemberName: PromotionObstacle?] = [:]
        for peer in situation.facts.peers ?? [] where names.contains(peer.name) {
            found.updateValue(situation.obstacle(for: peer) ?? tooFewVoters(situation), forKey: peer.name)
        }
        return found
    }

    /// Returns an obstacle if quorum commit requires an election and too few voters, including the candidate, are
    /// reachable.
    private static func tooFewVoters(_ situation: Situation) -> PromotionObstacle? {
        guard situation.failoverRequest?.isSwitchover == true, RaceComparison.usesQuorum(situation),
            let sync = situation.cluster?.sync
        else {
            return nil
        }
        let voters = (situation.facts.peers ?? []).count { sync.hasStandby($0.name) && $0.response?.position != nil }
        return voters > sync.quorum ? nil : .tooFewVotes(voters, needed: sync.quorum + 1)
    }
}
