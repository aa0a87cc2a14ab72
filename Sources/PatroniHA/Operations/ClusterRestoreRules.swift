// Rules for this member's part in a point-in-time recovery of the whole cluster.

import PatroniClusterModel

enum ClusterRestoreRules {
    static let table = RuleTable(
        "restoring",
        "The DCS contains the plan of a restore that requires an action from this member.",
        when: {
            $0.ruleState.bootstrap == .inactive
                && (dataPredatesRestore($0) || hasOnlyRestoredCopy($0) || $0.isSwitchDue($0.cluster?.currentRestore))
        },
        previousDataRules + leaderRules)

    /// These rules end every cycle of a member with previous data, so no later table can promote or rewind that data.
    private static let previousDataRules: [Rule] = [
        Rule(
            "stop-previous-data",
            """
            If the cluster has been restored and PostgreSQL is still running on the previous data, the agent stops \
            PostgreSQL. This does not apply in maintenance mode.
            """
        ) { situation in
            guard dataPredatesRestore(situation), situation.server != .stopped, !situation.isPaused else { return nil }
            // A replica gets a fast shutdown, whose restartpoint leaves no WAL for an undo to replay.
            let mode: DemotionMode = situation.mayBeWritable ? .immediateWithoutLock : .withoutDCS
            return .act(.startJob(.demote(mode)), because: .dataPredatesRestore)
        },
        Rule(
            "release-lock",
            "If this member holds the leader lock but does not have the restored data, the agent releases the lock."
        ) { situation in
            guard dataPredatesRestore(situation), !hasOnlyRestoredCopy(situation), situation.holdsLeaderLock,
                !situation.hasPerformed(.releaseLeaderLock), !situation.mayBeWritable
            else { return nil }
            return .act(.releaseLeaderLock, because: .dataPredatesRestore)
        },
        Rule(
            "retry-later",
            "If replacing the previous data has just failed, the agent waits before it retries."
        ) { situation in
            guard dataPredatesRestore(situation), let failure = situation.ruleState.cloneFailure,
                let left = situation.remainingBackoff(failure)
            else { return nil }
            return .endCycle(.cloneFailed(failure.reason), again: left)
        },
        Rule(
            "activate",
            """
            If this member was interrupted after it committed a restore, the agent moves the restored data into \
            place.
            """
        ) { situation in
            guard dataPredatesRestore(situation), hasOnlyRestoredCopy(situation), situation.server == .stopped else {
                return nil
            }
            return .act(.startJob(.activateRestoredData), because: .switchingToRestoredData)
        },
        Rule(
            "reinitialize",
            """
            If this member has the previous data and the restored primary is running, the agent takes a base backup \
            of that primary and keeps the previous data.
            """
        ) { situation in
            guard dataPredatesRestore(situation), !situation.isPaused, let plan = situation.cluster?.restore,
                plan.allowsCloning, let leader = situation.cluster?.leaderMember, leader.name != situation.me,
                leader.isRunning, leader.role == .primary, leader.timeline != nil, !plan.hasReplaced(leader.timeline)
            else { return nil }
            return .act(
                .startJob(.reinitialize(from: .leader(leader.name))), because: .cloningRestoredLeader(leader.name))
        },
        Rule(
            "wait",
            """
            If this member has the previous data and the restored primary is not running, the agent waits. The \
            member is not promoted, even though it has the higher LSN.
            """
        ) { situation in
            dataPredatesRestore(situation) ? .endCycle(.dataPredatesRestore, again: .seconds(1)) : nil
        },
    ]

    private static let leaderRules: [Rule] = [
        Rule(
            "switch",
            "If the leader has recovered the data next to its primary, the agent switches to the restored data."
        ) { situation in
            situation.isSwitchDue(situation.cluster?.currentRestore)
                ? .act(.startJob(.restore), because: .switchingToRestoredData) : nil
        },
        Rule(
            "await-lock",
            """
            If only this member has the restored data and another member holds the leader lock, the agent waits for \
            that member to release the lock.
            """
        ) { situation in
            guard hasOnlyRestoredCopy(situation), situation.leader != nil, !situation.holdsLeaderLock,
                !situation.mayBeWritable
            else { return nil }
            return .endCycle(.hasOnlyRestoredCopy, again: .seconds(1))
        },
        Rule(
            "acquire-lock",
            """
            If only this member has the restored data, it acquires a free leader lock without an election. The LSN \
            and the synchronous standbys in the DCS still describe the previous data.
            """
        ) { situation in
            guard hasOnlyRestoredCopy(situation), situation.isLeaderLockFree, situation.facts.lockAcquisition == nil,
                situation.runningServer?.standby != nil, !situation.isPaused, situation.isEligibleForPromotion,
                situation.watchdogProblem == nil,
                situation.ruleState.raceBackoffUntil.map({ $0 <= situation.observation.now }) ?? true
            else { return nil }
            return .act(.acquireLeaderLock, because: .hasOnlyRestoredCopy)
        },
    ]

    /// A standby cluster is exempt, because its timelines are those of the remote primary.
    static func dataPredatesRestore(_ situation: Situation) -> Bool {
        guard let control = situation.controlData, !situation.isStandbyCluster else { return false }
        return situation.cluster?.currentRestore?.hasReplaced(control) == true
    }

    /// Whether this member has committed a restore that no replica is allowed to clone yet.
    private static func hasOnlyRestoredCopy(_ situation: Situation) -> Bool {
        guard let plan = situation.cluster?.currentRestore else { return false }
        return plan.step == .activate && plan.leader == situation.me
            && plan.systemIdentifier == situation.systemIdentifier
    }
}

extension Situation {
    /// Whether this leader has staged the data of `plan`, and can stop its primary now.
    func isSwitchDue(_ plan: (some ReplacementPlan)?) -> Bool {
        guard let plan, plan.isUncommitted, plan.blocksWrites, plan.leader == me else { return false }
        return isPrimary && holdsLeaderLock && facts.lockRenewal == .held && !isPaused && !isStandbyCluster
            && ruleState.cloneFailure.flatMap(remainingBackoff) == nil
    }
}
