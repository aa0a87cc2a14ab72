// Rules for the leader race in failsafe mode, where a primary might still be running without the DCS.

import PatroniClusterModel
import PatroniSupport

enum RaceUnderFailsafe {
    static let rules: [Rule] = [
        Rule(
            "not-in-failsafe-map",
            "A primary without the store would go on without asking this member, so not even a manual failover promotes it (HA-092)."
        ) { now in
            now.candidacy.isOutsideFailsafe(now.me) ? .settled(.notInFailsafeMap, again: .seconds(1)) : nil
        },
        Rule(
            "promised-to-this-name",
            "A member allows a primary of this name to continue, but this agent never asked: it might run on a clone."
        ) { now in
            guard now.memory.hasHeldLease != true,
                now.facts.peers?.contains(where: { $0.answer?.failsafeLeader == now.me }) == true
            else { return nil }
            return .settled(.otherAgentInFailsafe, again: .seconds(1))
        },
        Rule(
            "may-have-promised",
            "An agent that has just started may have given a promise to a primary that it can't see now; that ends within a ttl."
        ) { now in
            guard now.settings.isFailsafeModeEnabled, let started = now.observation.failsafe.startedAt,
                now.isWithin(now.settings.ttl, of: started), let map = now.cluster?.failsafe
            else { return nil }
            let left = now.observation.failsafe.left ?? []
            let others = map.keys.filter { $0 != now.me && !left.contains($0) }.sorted()
            if others.isEmpty { return nil }
            guard let peers = now.facts.peers else { return .ask(.statusOfPeers) }
            let doubtful = others.filter { name in
                peers.first { $0.name == name }?.answer?.isInRecovery != true
            }
            if doubtful.isEmpty { return nil }
            let end = started + now.settings.ttl
            return .settled(.mayHavePromised(doubtful), again: min(end - now.observation.now, .seconds(1)))
        },
    ]
}
