// Rules for a running postmaster whose status query timed out.

import PatroniClusterModel
import PatroniSupport

enum UnresponsiveServerRules {
    static let table = RuleTable(
        "not-answering",
        "PostgreSQL is running but did not respond to the agent's status query in time.",
        when: { if case .unresponsive = $0.server { true } else { false } },
        [
            Rule(
                "give-way",
                """
                If sealed failover (fast failover) is available, the primary has been inactive for typically 5 s, and a \
                successor is ready, the agent kills PostgreSQL after a final check. A primary that still responds to \
                queries gets ttl instead.
                """
            ) { situation in
                guard let early = situation.settings.earlyFailoverTimeout(in: situation.cluster),
                    isLeaderUnresponsive(for: early, situation)
                else { return nil }
                // The liveness check follows the slow queries of the other members, so that its result is current.
                if let query = situation.pendingPeerQuery ?? pendingStorageQuery(situation) { return query }
                guard let liveness = situation.facts.ownPrimaryLiveness else { return .fetch(.ownPrimaryLiveness) }
                let silence = hasRespondedWithoutStorage(situation) ? situation.settings.silentPrimaryTimeout : early
                let takeover = situation.earlyTakeover(
                    from: liveness.state(during: silence, at: situation.observation.now))
                return isLeaderUnresponsive(for: silence, situation) && takeover.successor != nil ? kill : nil
            },
            Rule(
                "give-way-after-ttl",
                """
                If the primary has responded to no query and has been inactive for about ttl, the agent kills PostgreSQL \
                after a final check. Patroni's leader lock would have expired by then. This requires a replica that can \
                take over, and whose storage is not known to have stalled.
                """
            ) { situation in
                let timeout = situation.settings.silentPrimaryTimeout
                guard isLeaderUnresponsive(for: timeout, situation) else { return nil }
                return situation.decideIfFailoverIsPossible(
                    pendingStorageQuery(situation) ?? killIfSilent(for: timeout, situation))
            },
            Rule(
                "manual-failover",
                """
                If the primary has been unresponsive for half of ttl and an operator has requested a manual failover, the \
                agent kills PostgreSQL, because it could not shut down.
                """
            ) { situation in
                guard situation.isFailoverToOtherMemberRequested,
                    isLeaderUnresponsive(for: situation.settings.ttl / 2, situation)
                else { return nil }
                return situation.decideIfRequestedCandidateCanTakeOver(
                    .act(.startJob(.demote(.immediate)), because: .stoppedUnresponsivePrimary))
            },
            Rule(
                "primary-without-key",
                """
                If an unresponsive primary does not hold the leader lock, the agent stops PostgreSQL to prevent \
                split-brain. An unresponsive primary might still accept writes (HA-133).
                """
            ) {
                situation in
                guard !situation.holdsLeaderLock, situation.leader != nil || situation.remainingLease == .zero,
                    situation.ruleState.role == .primary,
                    !situation.isPaused
                else { return nil }
                return .act(.startJob(.demote(.immediateWithoutLock)), because: .demotedWithoutLock)
            },
            Rule(
                "wait",
                """
                If PostgreSQL is not responding, the agent retries in the next HA loop cycle, because the server or \
                its storage might only be overloaded (HA-037).
                """
            ) { situation in
                guard case .unresponsive(let why) = situation.server else { return nil }
                return .endCycle(.serverUnresponsive(why + reasonToKeepRunning(situation)), again: .seconds(1))
            },
        ])

    private static func isLeaderUnresponsive(for timeout: Duration, _ situation: Situation) -> Bool {
        guard situation.holdsLeaderLock, !situation.isPaused, situation.ruleState.role == .primary,
            let since = situation.ruleState.unresponsiveSince
        else { return false }
        return situation.observation.now - since >= timeout
    }

    private static func pendingStorageQuery(_ situation: Situation) -> Decision? {
        situation.facts.storageOfPeers == nil ? .fetch(.storageOfPeers(situation.runningReplicas.map(\.name))) : nil
    }

    private static let kill = Decision.act(.startJob(.demote(.immediate)), because: .stoppedUnresponsivePrimary)

    /// Patroni keeps a primary that responds, even if its storage has stalled. Its commits return with the storage.
    private static func killIfSilent(for timeout: Duration, _ situation: Situation) -> Decision? {
        guard situation.hasPossibleSuccessor, !hasRespondedWithoutStorage(situation) else { return nil }
        guard let liveness = situation.facts.ownPrimaryLiveness else { return .fetch(.ownPrimaryLiveness) }
        return liveness.showsActivity(within: timeout, at: situation.observation.now) ? nil : kill
    }

    private static func hasRespondedWithoutStorage(_ situation: Situation) -> Bool {
        guard case .respondedWithoutStorage(let at, _) = situation.facts.ownPrimaryLiveness else { return false }
        return situation.hasElapsed(lessThan: situation.settings.silentPrimaryTimeout, since: at)
    }

    private static func reasonToKeepRunning(_ situation: Situation) -> String {
        if case .seen(let sign, _) = situation.facts.ownPrimaryLiveness {
            return "; PostgreSQL is left running because \(sign.text)"
        }
        if hasRespondedWithoutStorage(situation) {
            return """
                ; PostgreSQL is left running because it still responds to queries. HINT: If the storage does not recover, \
                run "patronictl failover".
                """
        }
        let stalled = (situation.facts.storageOfPeers ?? [:]).filter { !$0.value }.keys.sorted().map(\.text)
        return stalled.isEmpty
            ? ""
            : "; PostgreSQL is left running because the storage of \(stalled.joined(separator: ", ")) has also stalled"
    }
}

extension ClusterSettings {
    /// How long a primary must be unresponsive and inactive before it can be killed.
    package func timeoutBeforeKillingPrimary(in cluster: Cluster?) -> Duration {
        earlyFailoverTimeout(in: cluster) ?? silentPrimaryTimeout
    }

    /// Returns nil if no early failover is allowed.
    fileprivate func earlyFailoverTimeout(in cluster: Cluster?) -> Duration? {
        guard let cluster, cluster.sealedFailoverObstacle(self) == nil else { return nil }
        return min(max(.seconds(5), effectiveSealedFailoverSilence), silentPrimaryTimeout)
    }

    /// The time from the first unanswered query until `ttl` after the last answered one. Unless the primary is polled
    /// between HA cycles, these two queries are `loop_wait` apart.
    package var silentPrimaryTimeout: Duration { isSynchronous || takeoverListKey != nil ? ttl : ttl - loopWait }
}
