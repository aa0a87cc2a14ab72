// The identity that lets other members verify that they have reached the intended member.

import PatroniClusterModel

extension StatusSnapshot {
    /// This member's identity. During a major upgrade, it includes both of the cluster's system identifiers.
    package var identity: PeerIdentity {
        let cluster = cluster ?? lastClusterWithLeader
        return PeerIdentity(
            scope: scope, name: name,
            systemIdentifiers: [
                systemIdentifier, cluster?.initialize.systemIdentifier, cluster?.upgrade?.oldSystemIdentifier,
                cluster?.upgrade?.newSystemIdentifier,
            ])
    }
}
