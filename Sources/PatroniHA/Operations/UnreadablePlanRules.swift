// Prevents an automatic failover while the plan of a restore or a major upgrade cannot be parsed.

import PatroniClusterModel

enum UnreadablePlanRules {
    static let table = RuleTable(
        "unreadable-plan",
        "The DCS key restore or upgrade exists, but does not contain a valid plan.",
        when: { $0.cluster?.unreadablePlanKey != nil && $0.runningServer?.standby != nil && !$0.holdsLeaderLock },
        [
            Rule(
                "wait",
                """
                If the leader has failed and a plan is unreadable, this member is not promoted automatically, because \
                that plan might have replaced its data.
                """
            ) { situation in
                let hasLeaderFailed =
                    situation.isLeaderLockFree
                    || situation.observation.sealedFailover.unreachableLeader == situation.leader
                guard hasLeaderFailed, !situation.isManualFailoverToSelf,
                    let key = situation.cluster?.unreadablePlanKey
                else { return nil }
                return .endCycle(.planUnreadable(key), again: .seconds(1))
            }
        ])
}
