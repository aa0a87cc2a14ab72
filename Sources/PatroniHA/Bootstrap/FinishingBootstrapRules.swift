// Rules for a member whose bootstrap of a new cluster has succeeded or failed (HA-026).

import PatroniClusterModel

enum FinishingBootstrapRules {
    static let table = RuleTable(
        "finishing-bootstrap", "Our own attempt to create the cluster has ended.",
        when: { $0.ruleState.bootstrap != .inactive && $0.job == nil },
        [
            Rule("failed", "Others may try; this member stops so that an operator looks at it (HA-055).") { situation in
                guard case .failed(let why) = situation.ruleState.bootstrap else { return nil }
                let isOurs = situation.cluster?.initialize == .inProgress
                if isOurs, !situation.hasPerformed(.removeInitializeKey) {
                    return .act(.removeInitializeKey, because: .bootstrapFailed(why))
                }
                return .exitAgent(.bootstrapFailed(why))
            },
            Rule(
                "another-cluster",
                "Another member's data has become the cluster while we created ours: theirs counts (HA-030)."
            ) { situation in
                guard let own = situation.systemIdentifier,
                    let cluster = situation.cluster?.initialize.systemIdentifier,
                    own != cluster
                else { return nil }
                return .exitAgent(.foreignSystemIdentifier(own: own, cluster: cluster))
            },
            Rule("identify", "The cluster's identity comes first: from now on no other member initialises it (HA-054).")
            {
                situation in
                guard situation.ruleState.bootstrap == .awaitingPublicationInDCS, let own = situation.systemIdentifier,
                    situation.cluster?.initialize.systemIdentifier != own,
                    !situation.hasPerformed(.writeInitializeKey(own))
                else { return nil }
                return .act(.writeInitializeKey(own), because: .finishingBootstrap)
            },
            Rule("configure", "Members that come later find their settings in the store.") { situation in
                guard situation.ruleState.bootstrap == .awaitingPublicationInDCS,
                    situation.cluster?.configuration == nil,
                    !situation.hasPerformed(.writeMissingDynamicConfiguration)
                else { return nil }
                return .act(.writeMissingDynamicConfiguration, because: .finishingBootstrap)
            },
            Rule("lead", "The key is taken only at the very end (HA-058).") { situation in
                guard situation.ruleState.bootstrap == .awaitingPublicationInDCS, !situation.holdsLeaderLock,
                    situation.facts.lockAcquisition == nil
                else {
                    return nil
                }
                return .act(.acquireLeaderLock, because: .finishingBootstrap)
            },
            Rule("unknown", "Whether the key is ours shows at the next turn.") { situation in
                guard situation.ruleState.bootstrap == .awaitingPublicationInDCS,
                    case .unknown(let failure)? = situation.facts.lockAcquisition
                else {
                    return nil
                }
                return .endCycle(.lockAcquisitionOutcomeUnknown(failure), again: .milliseconds(200))
            },
            Rule("lost", "Another member leads the cluster: our database must not accept writes beside theirs.") {
                situation in
                guard situation.ruleState.bootstrap == .awaitingPublicationInDCS,
                    case .lostTo? = situation.facts.lockAcquisition
                else {
                    return nil
                }
                return .act(.startJob(.demote(.immediateWithoutLock)), because: .demotedByLosingRace)
            },
            Rule("announce", "A primary from now on, or a standby leader.") { situation in
                let role: MemberRole = situation.isStandbyCluster ? .standbyLeader : .primary
                guard situation.ruleState.bootstrap == .awaitingPublicationInDCS,
                    !situation.hasPerformed(.setRoleAfterBootstrap(role))
                else { return nil }
                return .act(.setRoleAfterBootstrap(role), because: .initializedCluster)
            },
            Rule("done", "The cluster exists.") { situation in
                situation.ruleState.bootstrap == .awaitingPublicationInDCS
                    ? .endCycle(.initializedCluster, again: .zero) : nil
            },
        ])
}
