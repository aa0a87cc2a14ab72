// Rules that decide whether this member acquires a free leader lock (HA-033). A member that is still starting never
// does (HA-086).

import PatroniClusterModel
import PatroniSupport

enum LeaderRace {
    static let table = RuleTable(
        "leader-race", "No member holds the leader key, and PostgreSQL answers.",
        when: { $0.isUnlocked && $0.running != nil },
        [
            outcome, eligibility, RaceUnderFailsafe.rules, RestoredDCS.electionRules, RaceOnRequest.rules,
            [UnrecordedTimeline.rule], RaceComparison.rules,
        ].flatMap(\.self))

    /// Rules for the result of the attempt to acquire the leader lock.
    private static let outcome: [Rule] = [
        Rule(
            "won-clear-request",
            "The operator's request has led to a new leader (HA-121); in maintenance mode it stays until the promotion is through (HA-392)."
        ) { now in
            guard now.facts.acquisition == .held, now.request != nil, !now.did(.clearFailoverRequest),
                !now.isPaused || now.isPrimary || now.isStandbyCluster
            else { return nil }
            return .act(.clearFailoverRequest, because: .requestFulfilled)
        },
        Rule("won-as-primary", "Already a primary: nothing to promote.") { now in
            now.facts.acquisition == .held && now.isPrimary ? .settled(.acquiredAsPrimary, again: .zero) : nil
        },
        Rule(
            "won-standby-cluster",
            "The leader of a standby cluster stays a standby; it follows the remote from the next turn on (HA-349)."
        ) { now in
            guard now.facts.acquisition == .held, now.isStandbyCluster else { return nil }
            if now.memory.role != .standbyLeader {
                return .act(.announce(.standbyLeader), because: .standbyLeaderByAcquiring)
            }
            return .settled(.standbyLeaderByAcquiring, again: .zero)
        },
        Rule("won", "The key is ours: become what it says (HA-103).") { now in
            now.facts.acquisition == .held ? .act(.begin(.promote), because: .promotedByAcquiring) : nil
        },
        Rule(
            "undecided-primary",
            "The answer was lost, and no lease protects us any more: another member may have won (HA-041)."
        ) { now in
            guard case .unknown? = now.facts.acquisition, now.isPrimary, !now.isPaused, now.leaseLeft == .zero else {
                return nil
            }
            return .act(.begin(.demote(.offline)), because: .demotedStoreGone)
        },
        Rule("undecided", "The answer was lost; the next look shows whose the key is.") { now in
            guard case .unknown(let failure)? = now.facts.acquisition else { return nil }
            return .settled(.raceUndecided(failure), again: .milliseconds(200))
        },
        Rule("lost-as-primary", "Another member leads now (HA-104).") { now in
            guard case .lostTo? = now.facts.acquisition, now.isPrimary, !now.isPaused else { return nil }
            return .act(.begin(.demote(.immediateWithoutKey)), because: .demotedByLosingRace)
        },
        Rule("lost", "Another member leads now; the next turn follows (HA-104).") { now in
            if case .lostTo? = now.facts.acquisition { .settled(.lostRace, again: .milliseconds(100)) } else { nil }
        },
    ]

    /// Rules that check this member's own eligibility, without querying other members.
    private static let eligibility: [Rule] = [
        // This rule comes first, because a member that cannot be promoted still has a vote.
        Rule(
            "leave-the-former-leader",
            "Its machine may have slept, and wake up for a moment: what this standby confirmed then would be in no vote (HA-102)."
        ) { now in
            guard FinalVotes.isToLeave(now) else { return nil }
            // The next observation shows the final LSN.
            return now.did(.leaveUpstream)
                ? .settled(.leavesFormerLeader, again: .zero) : .act(.leaveUpstream, because: .leavesFormerLeader)
        },
        Rule("backing-off", "Our own promotion was just called off; let others have their turn (HA-085).") { now in
            guard let until = now.memory.noRaceUntil, now.observation.now < until, !now.isPrimary else { return nil }
            return .settled(.backingOff, again: until - now.observation.now)
        },
        Rule("paused-standby", "In maintenance mode no standby is promoted on its own (HA-088).") { now in
            guard now.isPaused, !now.isPrimary, now.request?.candidate != now.me || now.request?.scheduledAt != nil
            else { return nil }
            return .settled(.notHealthiestWhilePaused)
        },
        Rule("paused-foreign-primary", "In maintenance mode only a primary of this cluster may keep leading (HA-088).")
        { now in
            guard now.isPaused, now.isPrimary, let cluster = now.cluster?.initialize.identifier,
                cluster != now.systemIdentifier
            else { return nil }
            return .settled(.leadingWithoutKeyWhilePaused)
        },
        Rule(
            "paused-older-primary",
            "In maintenance mode it goes on, but the key would make the past the cluster's future (HA-087)."
        ) { now in
            guard now.isPaused, now.isPrimary, let (own, recorded) = older(now), own != nil else { return nil }
            return .settled(.olderTimeline(own: own, recorded: recorded))
        },
        Rule(
            "paused-replaced-primary",
            "The standbys have given it up and one of them has led since: in maintenance mode it stands still, and doesn't get the key."
        ) { now in
            now.isPaused && now.isPrimary && now.observation.sealing.isReplaced
                ? .settled(.leadingWithoutKeyWhilePaused) : nil
        },
        Rule("older-primary", "Another member led a newer timeline: this primary is the past (HA-087).") { now in
            guard now.isPrimary, !now.isPaused, let (own, _) = older(now), own != nil else { return nil }
            let reason: Reason = now.mayLead ? .demotedNotHealthiest : .demotedNotAllowed
            return .act(.begin(.demote(.immediateWithoutKey)), because: reason)
        },
        Rule(
            "not-synchronous-primary",
            "A member that is to be a primary puts itself into /sync first: another member has been one since (HA-093)."
        ) { now in
            guard now.isPrimary, !now.isPaused, now.isOutsideSync else { return nil }
            return .act(.begin(.demote(.immediateWithoutKey)), because: .demotedNotHealthiest)
        },
        Rule("primary-without-watchdog", "A watchdog is required, and nothing would reset this machine (HA-091).") {
            now in
            guard now.isPrimary, let why = now.watchdogProblem else { return nil }
            return .act(.begin(.demote(.immediateWithoutKey)), because: .demotedWithoutWatchdog(why))
        },
        Rule("running-primary", "It accepts writes already: any other leader would lose them (HA-087).") { now in
            now.isPrimary ? .act(.acquireLeaderKey, because: .healthiest) : nil
        },
        Rule("not-allowed", "A member tagged nofailover is never promoted, whatever it knows (HA-089).") { now in
            now.mayLead ? nil : .settled(.notAllowedToLead, again: .seconds(1))
        },
        Rule("without-watchdog", "A watchdog is required, and this member has none that works (HA-091, HA-298).") {
            now in
            now.watchdogProblem.map { .settled(.withoutWatchdog($0), again: .seconds(1)) }
        },
        Rule(
            "log-still-grows",
            "primary_race_backoff: the old primary has lost the key, not us, and still writes; it may come back (HA-084)."
        ) { now in
            let window = now.settings.primaryRaceBackoff
            guard window > .zero, !now.isPaused, !now.settings.isStandbyCluster, now.request?.candidate == nil,
                let since = now.memory.unlockedSince, let before = now.memory.earlierPosition
            else { return nil }
            let left = since + window - now.observation.now
            let grows = now.running?.isStreaming == true && now.position > before
            guard left > .zero && grows || left > window - now.settings.loopWait else { return nil }
            return .settled(.raceBackoff(left: left), again: min(left, .seconds(1)))
        },
        Rule("not-synchronous", "Only synchronous standbys are known to have every acknowledged commit (HA-093).") {
            now in
            // After a restore of the DCS, `unconfirmed-after-restore` takes the place of this rule.
            guard now.isOutsideSync, now.settings.synchronousMode == .on, !isManualFailoverToUs(now),
                now.observation.rollback == nil
            else { return nil }
            return .settled(.notSynchronous, again: .seconds(1))
        },
    ]

    static func isManualFailoverToUs(_ now: Situation) -> Bool {
        now.candidacy.isManualFailover(to: now.me)
    }

    /// Returns this member's timeline and the recorded one if its own is older, unknown, or a different timeline with
    /// the same ID.
    static func older(_ now: Situation) -> (own: Timeline?, recorded: Timeline)? {
        guard let recorded = now.cluster?.timeline, !now.settings.isStandbyCluster, !now.hasLedLast else { return nil }
        guard let own = now.timeline else { return (nil, recorded) }
        return own < recorded || now.hasTwinTimeline ? (own, recorded) : nil
    }
}
