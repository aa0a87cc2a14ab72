// Removes the dynamic configuration, which can contain secrets, from a recorded observation.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

extension Redaction {
    /// Returns the observation without the values of the dynamic configuration. Replay does not need them, because the
    /// decision rules only check that the configuration exists and read the parsed `settings` instead.
    static func redactObservation(_ observation: Observation) -> Observation {
        var copy = observation
        if case .cluster(let cluster) = copy.dcs { copy.dcs = .cluster(withoutConfiguration(cluster)) }
        copy.lastClusterWithLeader = copy.lastClusterWithLeader.map(withoutConfiguration)
        return copy
    }

    private static func withoutConfiguration(_ cluster: Cluster) -> Cluster {
        var copy = cluster
        copy.configuration?.values = [:]
        for index in copy.members.indices { copy.members[index].pendingRestartReason = nil }
        return copy
    }
}
