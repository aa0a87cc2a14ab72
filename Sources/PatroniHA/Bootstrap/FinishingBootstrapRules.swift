// Rules for a member whose bootstrap of a new cluster has succeeded or failed (HA-026).

import PatroniClusterModel

enum FinishingBootstrapRules {
    static let table = RuleTable(
        "finishing-bootstrap",
        "This member's attempt to bootstrap the cluster has finished.",
        when: { $0.ruleState.bootstrap != .inactive && $0.job == nil },
        [
            Rule(
                "failed",
                """
                If the bootstrap failed, the agent removes the initialize key and exits. Another member can then try, \
                and an operator can investigate the failure (HA-055).
                """
            ) { situation in
                guard case .failed(let why) = situation.ruleState.bootstrap else { return nil }
                let isOurs = situation.cluster?.initialize == .inProgress
                if isOurs, !situation.hasPerformed(.removeInitializeKey) {
                    return .act(.removeInitializeKey, because: .bootstrapFailed(why))
                }
                return .exitAgent(.bootstrapFailed(why))
            },
            Rule(
                "another-cluster",
                """
                If another member initialized the cluster with a different system identifier while this member was \
                bootstrapping, the agent exits (HA-030).
                """
            ) { situation in
                guard let own = situation.systemIdentifier,
                    let cluster = situation.cluster?.initialize.systemIdentifier,
                    own != cluster
                else { return nil }
                return .exitAgent(.foreignSystemIdentifier(own: own, cluster: cluster))
            },
            Rule(
                "identify",
                """
                After a successful bootstrap, the agent first writes the system identifier to the initialize key, so \
                that no other member bootstraps the cluster (HA-054).
                """
            ) {
                situation in
                guard situation.ruleState.bootstrap == .awaitingPublicationInDCS, let own = situation.systemIdentifier,
                    situation.cluster?.initialize.systemIdentifier != own,
                    !situation.hasPerformed(.writeInitializeKey(own))
                else { return nil }
                return .act(.writeInitializeKey(own), because: .finishingBootstrap)
            },
            Rule(
                "configure",
                """
                After a successful bootstrap, the agent writes the initial dynamic configuration to the DCS for the \
                members that join later.
                """
            ) { situation in
                guard situation.ruleState.bootstrap == .awaitingPublicationInDCS,
                    situation.cluster?.configuration == nil,
                    !situation.hasPerformed(.writeMissingDynamicConfiguration)
                else { return nil }
                return .act(.writeMissingDynamicConfiguration, because: .finishingBootstrap)
            },
            Rule(
                "lead",
                """
                After a successful bootstrap, the agent acquires the leader lock once the initialize key and the \
                dynamic configuration are written (HA-058).
                """
            ) { situation in
                guard situation.ruleState.bootstrap == .awaitingPublicationInDCS, !situation.holdsLeaderLock,
                    situation.facts.lockAcquisition == nil
                else {
                    return nil
                }
                return .act(.acquireLeaderLock, because: .finishingBootstrap)
            },
            Rule(
                "unknown",
                """
                If the DCS does not respond to the request for the leader lock after a bootstrap, the agent checks \
                the result in the next HA loop cycle.
                """
            ) { situation in
                guard situation.ruleState.bootstrap == .awaitingPublicationInDCS,
                    case .unknown(let failure)? = situation.facts.lockAcquisition
                else {
                    return nil
                }
                return .endCycle(.lockAcquisitionOutcomeUnknown(failure), again: .milliseconds(200))
            },
            Rule(
                "lost",
                """
                If another member acquired the leader lock during this member's bootstrap, the agent demotes the \
                local server to prevent split-brain.
                """
            ) {
                situation in
                guard situation.ruleState.bootstrap == .awaitingPublicationInDCS,
                    case .lostTo? = situation.facts.lockAcquisition
                else {
                    return nil
                }
                return .act(.startJob(.demote(.immediateWithoutLock)), because: .demotedByLosingRace)
            },
            Rule(
                "announce",
                """
                After the bootstrap, the agent sets the role of the new leader to primary. In a standby cluster, it \
                sets the role to standby leader.
                """
            ) { situation in
                let role: MemberRole = situation.isStandbyCluster ? .standbyLeader : .primary
                guard situation.ruleState.bootstrap == .awaitingPublicationInDCS,
                    !situation.hasPerformed(.setRoleAfterBootstrap(role))
                else { return nil }
                return .act(.setRoleAfterBootstrap(role), because: .initializedCluster)
            },
            Rule(
                "done",
                "If all bootstrap steps are complete, the agent logs that it has initialized a new cluster."
            ) { situation in
                situation.ruleState.bootstrap == .awaitingPublicationInDCS
                    ? .endCycle(.initializedCluster, again: .zero) : nil
            },
        ])
}
