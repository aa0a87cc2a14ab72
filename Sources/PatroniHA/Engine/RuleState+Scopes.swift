// Declares what each fact in ``RuleState`` is about, and detects when that has changed.

import PatroniClusterModel

extension RuleState: FactOwner {
    /// The other properties describe timers or the agent process.
    static var rememberedFacts: [RememberedFact<Self>] {
        [
            RememberedFact(\.ownTimeline, about: .dataCopy),
            RememberedFact(\.lastLeaderStreamedFrom, about: .dataCopy),
            RememberedFact(\.slotsCopiedAt, about: .dataCopy),
            RememberedFact(\.raceBackoffUntil, about: .dataCopy),
            RememberedFact(\.lastCheckpoint, about: .dataCopy),
            RememberedFact(\.recoveringAsLeaderSince, about: [.dataCopy, .clusterRole]),
            RememberedFact(\.wasStoppedWithoutDCS, about: [.dataCopy, .clusterRole]),
            RememberedFact(\.wasFenced, about: [.dataCopy, .clusterRole]),
            RememberedFact(about: .dataCopy) { $0.divergence = .unchecked },
            // WAL that matches the remote primary might differ from that of the local one, and the reverse.
            RememberedFact(about: .clusterRole) { if $0.divergence == .none { $0.divergence = .unchecked } },
        ]
    }

    /// Discards the facts whose scope has changed. An HA cycle calls this before the rules read any fact.
    mutating func checkScopes(against observation: Observation) {
        var changed: FactScope = []
        var control: ControlData?
        if case .initialized(let found) = observation.dataDirectory { control = found }
        if control != nil || observation.dataDirectory == .empty {
            if systemIdentifier != nil, systemIdentifier != control?.systemIdentifier {
                changed = [.database, .dataCopy]
            }
            systemIdentifier = control?.systemIdentifier
        }
        // An operator has put an older copy in place. The agent's own jobs report their changes when they end.
        let checkpoint = observation.job == nil ? control?.checkpoint : nil
        if observation.server == .stopped, let checkpoint, let lastCheckpoint, checkpoint < lastCheckpoint {
            changed.insert(.dataCopy)
        }
        if wasStandbyCluster == !observation.settings.isStandbyCluster { changed.insert(.clusterRole) }
        discardFacts(about: changed)
        (wasStandbyCluster, lastCheckpoint) = (observation.settings.isStandbyCluster, checkpoint ?? lastCheckpoint)
    }
}
