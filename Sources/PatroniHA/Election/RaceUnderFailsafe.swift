// Rules for the leader race in failsafe mode, where a primary might still be running without the DCS.

import PatroniClusterModel
import PatroniSupport

enum RaceUnderFailsafe {
    static let rules: [Rule] = [
        Rule(
            "not-in-failsafe-map",
            """
            If failsafe mode is enabled and /failsafe does not list this member, the member is not promoted. A primary \
            in failsafe mode contacts only the listed members, so it could be running without this member having heard \
            from it. A manual failover is refused only if another member is, or reports, such a primary (HA-092).
            """
        ) { situation in
            guard situation.promotionEligibility.isMissingFromFailsafeKey(situation.me) else { return nil }
            let wait = Decision.endCycle(.notInFailsafeMap, again: .seconds(1))
            guard LeaderRace.isManualFailoverToSelf(situation) else { return wait }
            if let query = situation.pendingPeerQuery { return query }
            let responses = (situation.facts.peers ?? []).compactMap(\.response)
            return responses.contains { !$0.isInRecovery || $0.failsafePromiseRecipient != nil } ? wait : nil
        },
        Rule(
            "promised-to-this-name",
            """
            This member does not take over if another member reports a failsafe-mode primary with the same name as \
            this member. This node might be a clone of that primary. The rule does not apply if this agent has held \
            the leader lock.
            """
        ) { situation in
            guard situation.ruleState.hasHeldLease != true,
                situation.facts.peers?.contains(where: { $0.response?.failsafePromiseRecipient == situation.me })
                    == true
            else { return nil }
            return .endCycle(.sameNamedAgentIsFailsafePrimary, again: .seconds(1))
        },
        Rule(
            "may-have-promised",
            """
            With failsafe_mode on, a newly started agent waits up to ttl before it takes over if another member might \
            be a primary. Before its restart, the agent might have accepted a failsafe request, which allows that \
            primary to keep running.
            """
        ) { situation in
            guard situation.settings.isFailsafeModeEnabled, let started = situation.observation.failsafe.startedAt,
                situation.hasElapsed(lessThan: situation.settings.ttl, since: started),
                let map = situation.cluster?.failsafe
            else { return nil }
            let left = situation.observation.failsafe.steppedDownMembers ?? []
            let others = map.keys.filter { $0 != situation.me && !left.contains($0) }.sorted()
            if others.isEmpty { return nil }
            guard let peers = situation.facts.peers else { return .fetch(.statusOfPeers) }
            let possiblePrimaries = others.filter { name in
                peers.first { $0.name == name }?.response?.isInRecovery != true
            }
            if possiblePrimaries.isEmpty { return nil }
            let end = started + situation.settings.ttl
            return .endCycle(
                .mayHaveFailsafePromise(possiblePrimaries), again: min(end - situation.observation.now, .seconds(1)))
        },
    ]
}
