// Rules that decide whether this member acquires a free leader lock (HA-033). A member does not acquire the lock while
// its PostgreSQL is still starting (HA-086).

import PatroniClusterModel
import PatroniSupport

enum LeaderRace {
    static let table = RuleTable(
        "leader-race", "No member holds the leader key, and PostgreSQL answers.",
        when: { $0.isLeaderLockFree && $0.runningServer != nil },
        [
            lockOutcomeRules, eligibilityRules, RaceUnderFailsafe.rules, RestoredDCSRules.electionRules,
            RequestedFailoverRace.rules,
            [UnrecordedPeerTimelineCheck.rule], RaceComparison.rules,
        ].flatMap(\.self))

    /// Rules for the result of the attempt to acquire the leader lock.
    private static let lockOutcomeRules: [Rule] = [
        Rule(
            "won-clear-request",
            "The operator's request has led to a new leader (HA-121); in maintenance mode it stays until the promotion is through (HA-392)."
        ) { situation in
            guard situation.facts.lockAcquisition == .held, situation.failoverRequest != nil,
                !situation.hasPerformed(.clearFailoverRequest),
                !situation.isPaused || situation.isPrimary || situation.isStandbyCluster
            else { return nil }
            return .act(.clearFailoverRequest, because: .failoverRequestFulfilled)
        },
        Rule("won-as-primary", "Already a primary: nothing to promote.") { situation in
            situation.facts.lockAcquisition == .held && situation.isPrimary
                ? .endCycle(.acquiredLockAsPrimary, again: .zero) : nil
        },
        Rule(
            "won-standby-cluster",
            "The leader of a standby cluster stays a standby; it follows the remote from the next turn on (HA-349)."
        ) { situation in
            guard situation.facts.lockAcquisition == .held, situation.isStandbyCluster else { return nil }
            if situation.ruleState.role != .standbyLeader {
                return .act(.announceRole(.standbyLeader), because: .becameStandbyLeaderByAcquiringLock)
            }
            return .endCycle(.becameStandbyLeaderByAcquiringLock, again: .zero)
        },
        Rule("won", "The key is ours: become what it says (HA-103).") { situation in
            situation.facts.lockAcquisition == .held
                ? .act(.startJob(.promote), because: .promotedAfterAcquiringLock) : nil
        },
        Rule(
            "undecided-primary",
            "The answer was lost, and no lease protects us any more: another member may have won (HA-041)."
        ) { situation in
            guard case .unknown? = situation.facts.lockAcquisition, situation.isPrimary, !situation.isPaused,
                situation.remainingLease == .zero
            else {
                return nil
            }
            return .act(.startJob(.demote(.withoutDCS)), because: .demotedDCSUnreachable)
        },
        Rule("undecided", "The answer was lost; the next look shows whose the key is.") { situation in
            guard case .unknown(let failure)? = situation.facts.lockAcquisition else { return nil }
            return .endCycle(.lockAcquisitionOutcomeUnknown(failure), again: .milliseconds(200))
        },
        Rule("lost-as-primary", "Another member leads now (HA-104).") { situation in
            guard case .lostTo? = situation.facts.lockAcquisition, situation.isPrimary, !situation.isPaused else {
                return nil
            }
            return .act(.startJob(.demote(.immediateWithoutLock)), because: .demotedByLosingRace)
        },
        Rule("lost", "Another member leads now; the next turn follows (HA-104).") { situation in
            if case .lostTo? = situation.facts.lockAcquisition {
                .endCycle(.lostRace, again: .milliseconds(100))
            } else {
                nil
            }
        },
    ]

    /// Rules that check this member's own eligibility, without querying other members.
    private static let eligibilityRules: [Rule] = [
        // Disconnect from the former leader before checking eligibility for promotion. With quorum commit, even an
        // ineligible member votes with its LSN, so that LSN must stop changing.
        Rule(
            "leave-the-former-leader",
            "Its machine may have slept, and wake up for a moment: what this standby confirmed then would be in no vote (HA-102)."
        ) { situation in
            guard QuorumVoterDisconnection.mustDisconnectFromFormerLeader(situation) else { return nil }
            // After disconnecting, start a new HA cycle at once to read this member's final LSN.
            return situation.hasPerformed(.disconnectUpstream)
                ? .endCycle(.disconnectingFromFormerLeader, again: .zero)
                : .act(.disconnectUpstream, because: .disconnectingFromFormerLeader)
        },
        Rule("backing-off", "Our own promotion was just called off; let others have their turn (HA-085).") {
            situation in
            guard let until = situation.ruleState.raceBackoffUntil, situation.observation.now < until,
                !situation.isPrimary
            else { return nil }
            return .endCycle(.backingOffAfterFailedPromotion, again: until - situation.observation.now)
        },
        Rule("paused-standby", "In maintenance mode no standby is promoted on its own (HA-088).") { situation in
            guard situation.isPaused, !situation.isPrimary,
                situation.failoverRequest?.candidate != situation.me || situation.failoverRequest?.scheduledAt != nil
            else { return nil }
            return .endCycle(.notPromotingInMaintenanceMode)
        },
        Rule("paused-foreign-primary", "In maintenance mode only a primary of this cluster may keep leading (HA-088).")
        { situation in
            guard situation.isPaused, situation.isPrimary, let cluster = situation.cluster?.initialize.systemIdentifier,
                cluster != situation.systemIdentifier
            else { return nil }
            return .endCycle(.primaryWithoutLockWhilePaused)
        },
        Rule(
            "paused-older-primary",
            "In maintenance mode it goes on, but the key would make the past the cluster's future (HA-087)."
        ) { situation in
            guard situation.isPaused, situation.isPrimary, let (own, recorded) = timelineMismatch(situation), own != nil
            else { return nil }
            return .endCycle(.olderTimeline(own: own, recorded: recorded))
        },
        Rule(
            "paused-replaced-primary",
            "The standbys have given it up and one of them has led since: in maintenance mode it stands still, and doesn't get the key."
        ) { situation in
            situation.isPaused && situation.isPrimary && situation.observation.sealedFailover.isReplacedAsLeader
                ? .endCycle(.primaryWithoutLockWhilePaused) : nil
        },
        Rule("older-primary", "Another member led a newer timeline: this primary is the past (HA-087).") { situation in
            guard situation.isPrimary, !situation.isPaused, let (own, _) = timelineMismatch(situation), own != nil
            else { return nil }
            let reason: Reason =
                situation.isEligibleForPromotion ? .demotedNotHealthiest : .demotedBecauseTaggedNoFailover
            return .act(.startJob(.demote(.immediateWithoutLock)), because: reason)
        },
        Rule(
            "not-synchronous-primary",
            "A member that is to be a primary puts itself into /sync first: another member has been one since (HA-093)."
        ) { situation in
            guard situation.isPrimary, !situation.isPaused, situation.isMissingFromSyncKey else { return nil }
            return .act(.startJob(.demote(.immediateWithoutLock)), because: .demotedNotHealthiest)
        },
        Rule("primary-without-watchdog", "A watchdog is required, and nothing would reset this machine (HA-091).") {
            situation in
            guard situation.isPrimary, let why = situation.watchdogProblem else { return nil }
            return .act(.startJob(.demote(.immediateWithoutLock)), because: .demotedWithoutWatchdog(why))
        },
        Rule("running-primary", "It accepts writes already: any other leader would lose them (HA-087).") { situation in
            situation.isPrimary ? .act(.acquireLeaderLock, because: .healthiestInLeaderRace) : nil
        },
        Rule("not-allowed", "A member tagged nofailover is never promoted, whatever it knows (HA-089).") { situation in
            situation.isEligibleForPromotion ? nil : .endCycle(.taggedNoFailover, again: .seconds(1))
        },
        Rule("without-watchdog", "A watchdog is required, and this member has none that works (HA-091, HA-298).") {
            situation in
            situation.watchdogProblem.map { .endCycle(.watchdogUnusable($0), again: .seconds(1)) }
        },
        Rule(
            "log-still-grows",
            "primary_race_backoff: the old primary has lost the key, not us, and still writes; it may come back (HA-084)."
        ) { situation in
            let window = situation.settings.primaryRaceBackoff
            guard window > .zero, !situation.isPaused, !situation.settings.isStandbyCluster,
                situation.failoverRequest?.candidate == nil,
                let since = situation.ruleState.leaderLockFreeSince, let before = situation.ruleState.lsnOneLoopWaitAgo
            else { return nil }
            let left = since + window - situation.observation.now
            let grows = situation.runningServer?.isStreaming == true && situation.ownLSN > before
            guard left > .zero && grows || left > window - situation.settings.loopWait else { return nil }
            return .endCycle(.raceBackoff(left: left), again: min(left, .seconds(1)))
        },
        Rule("not-synchronous", "Only synchronous standbys are known to have every acknowledged commit (HA-093).") {
            situation in
            // Skip this rule after a DCS restore, because the `unconfirmed-after-restore` rule applies instead.
            guard situation.isMissingFromSyncKey, situation.settings.synchronousMode == .on,
                !isManualFailoverToSelf(situation),
                situation.observation.dcsRollback == nil
            else { return nil }
            return .endCycle(.notSynchronous, again: .seconds(1))
        },
    ]

    static func isManualFailoverToSelf(_ situation: Situation) -> Bool {
        situation.promotionEligibility.isManualFailover(to: situation.me)
    }

    /// Returns this member's timeline and the timeline recorded in the DCS if they do not match, or nil otherwise. An
    /// older or unknown local timeline is a mismatch. So is a local timeline that has the recorded ID but comes from a
    /// different promotion.
    static func timelineMismatch(_ situation: Situation) -> (own: Timeline?, recorded: Timeline)? {
        guard let recorded = situation.cluster?.timeline, !situation.settings.isStandbyCluster,
            !situation.isLeaderInSyncKey
        else { return nil }
        guard let own = situation.timeline else { return (nil, recorded) }
        return own < recorded || situation.hasConflictingTimeline ? (own, recorded) : nil
    }
}
