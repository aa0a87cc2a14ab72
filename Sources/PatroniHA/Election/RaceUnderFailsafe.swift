// Rules for the leader race in failsafe mode, where a primary might still be running without the DCS.

import PatroniClusterModel
import PatroniSupport

enum RaceUnderFailsafe {
    static let rules: [Rule] = [
        Rule(
            "not-in-failsafe-map",
            "A primary without the store would go on without asking this member, so not even a manual failover promotes it (HA-092)."
        ) { situation in
            situation.promotionEligibility.isMissingFromFailsafeKey(situation.me)
                ? .endCycle(.notInFailsafeMap, again: .seconds(1)) : nil
        },
        Rule(
            "promised-to-this-name",
            "A member allows a primary of this name to continue, but this agent never asked: it might run on a clone."
        ) { situation in
            guard situation.ruleState.hasHeldLease != true,
                situation.facts.peers?.contains(where: { $0.response?.failsafePromiseRecipient == situation.me })
                    == true
            else { return nil }
            return .endCycle(.sameNamedAgentIsFailsafePrimary, again: .seconds(1))
        },
        Rule(
            "may-have-promised",
            "An agent that has just started may have given a promise to a primary that it can't see now; that ends within a ttl."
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
