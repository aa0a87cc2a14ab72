// Declares what each fact in ``RuleState`` is about, and so when it expires.

import PatroniClusterModel

extension RuleState {
    /// Every fact also ends with the agent process, and so with the boot. The other facts describe timers or the process.
    enum Scope {
        /// The content of the data directory. A new database is always a new copy too.
        case dataCopy
        /// Whether the cluster is a standby cluster.
        case clusterRole
    }

    /// Discards the facts whose scope has ended. An HA cycle calls this before the rules read any fact.
    mutating func checkScopes(against observation: Observation) {
        let (previousDatabase, wasStandby) = (systemIdentifier, wasStandbyCluster)
        if case .initialized(let control) = observation.dataDirectory { systemIdentifier = control.systemIdentifier }
        if observation.dataDirectory == .empty { systemIdentifier = nil }
        wasStandbyCluster = observation.settings.isStandbyCluster
        if previousDatabase != nil, previousDatabase != systemIdentifier { discardFacts(about: .dataCopy) }
        if wasStandby != nil, wasStandby != wasStandbyCluster { discardFacts(about: .clusterRole) }
    }

    mutating func discardFacts(about scope: Scope) {
        switch scope {
        case .dataCopy:
            (ownTimeline, lastLeaderStreamedFrom, divergence, slotsCopiedAt) = (nil, nil, .unchecked, nil)
            (raceBackoffUntil, recoveringAsLeaderSince, wasStoppedWithoutDCS, wasFenced) = (nil, nil, nil, nil)
        case .clusterRole:
            // WAL that matches the remote primary might differ from that of the local one, and the reverse.
            if divergence == .none { divergence = .unchecked }
            (recoveringAsLeaderSince, wasStoppedWithoutDCS, wasFenced) = (nil, nil, nil)
        }
    }
}
