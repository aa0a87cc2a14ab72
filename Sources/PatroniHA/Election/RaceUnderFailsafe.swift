// Rules for the leader race in failsafe mode, where a primary might still be running without the DCS.

import PatroniClusterModel
import PatroniSupport

enum RaceUnderFailsafe {
    static let rules: [Rule] = [
        Rule(
            "not-in-failsafe-map",
            """
            If failsafe mode is enabled and /failsafe does not list this member, it is not promoted, even by a manual \
            failover. A primary in failsafe mode contacts only the listed members, so it might still be running \
            (HA-092).
            """
        ) { situation in
            situation.promotionEligibility.isMissingFromFailsafeKey(situation.me)
                ? .endCycle(.notInFailsafeMap, again: .seconds(1)) : nil
        },
        Rule(
            "promised-to-this-name",
            """
            If another member reports that a primary with this member's name is running in failsafe mode, this node \
            might be a clone of that primary's node. The agent waits, unless it has held the leader lock itself.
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
            If failsafe_mode is on and another member might be a primary, an agent that has just started waits up to \
            ttl before it takes over. Before the restart, the agent might have allowed that primary to keep running in \
            failsafe mode.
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
