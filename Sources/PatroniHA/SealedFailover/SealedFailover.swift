// The leader is silent: then one of the standbys that it has listed can take over before the lease ends.

import PatroniClusterModel
import PatroniSupport

/// Why this can't lose a commit where commits wait for standbys (docs/model has the proof):
///
/// 1. A standby that seals receives nothing more from the leader until there is a newer `/sync`.
/// 2. When q + 1 of the standbys in `/sync` have sealed on one version, the others are too few to confirm a commit. Every
///    commit acknowledged before is on at least one of the q + 1.
/// 3. So the most advanced of them has every acknowledged commit. It replaces `/sync` on condition of that version. A leader
///    that still lives has written a newer one, and the condition fails.
///
/// Where commits don't wait, one seal is enough, and the loss is limited as in an election.
///
/// ``WriteAllowance`` explains why two members never accept writes at the same time.
enum SealedFailover {
    static let table = RuleTable(
        "sealed-failover", "Another member leads, and the standbys that may take over from it hear nothing more of it.",
        when: applies, outcome + sealing + mayLead + withoutSync + withSync)

    private static func applies(_ now: Situation) -> Bool {
        guard let cluster = now.cluster, let leader = now.leader, !now.holdsLeaderKey || now.facts.acquisition != nil,
            now.job == nil, now.running?.standby != nil
        else { return false }
        // A restored list can name replicas that lack acknowledged commits.
        guard now.observation.rollback == nil else { return false }
        if now.isSealed || now.did(.takeOver) { return true }
        guard now.observation.sealing.missed == leader else { return false }
        if now.settings.takeoverKey == .successors {
            return cluster.successors.isLed(by: leader) && cluster.successors.hasStandby(now.me)
                && cluster.sealingObstacle(now.settings) == nil
        }
        return leadsInSync(now) || successor(now) != nil || cluster.sealingObstacle(now.settings) == nil
    }

    private static func leadsInSync(_ now: Situation) -> Bool {
        now.settings.isSynchronous && now.settings.allowsSealedFailover && !now.isPaused
            && now.cluster?.sync.leader?.matches(now.me) == true
    }

    /// The member that has replaced the silent leader in /sync, while the leader key still names the old one.
    private static func successor(_ now: Situation) -> MemberName? {
        guard now.settings.isSynchronous, now.settings.allowsSealedFailover, !now.isPaused, let leader = now.leader,
            let successor = now.cluster?.sync.leader, !successor.matches(leader), !successor.matches(now.me)
        else { return nil }
        return successor
    }

    /// Rules for the store's answer to the takeover.
    private static let outcome: [Rule] = [
        Rule("won", "The list and the leader key are ours: become what they say.") { now in
            now.facts.acquisition == .held ? .act(.begin(.promote), because: .promotedBySeals) : nil
        },
        Rule("undecided", "The answer was lost; the next look shows whose the key is.") { now in
            guard case .unknown(let failure)? = now.facts.acquisition else { return nil }
            return .settled(.raceUndecided(failure), again: .milliseconds(200))
        },
        Rule("lost", "The list has changed since: the leader lives, or another standby was faster.") { now in
            now.facts.acquisition == nil ? nil : .settled(.lostRace, again: .milliseconds(100))
        },
        Rule("half-taken", "/sync names us already; this store changes the leader key after it, and that is to come.") {
            now in
            leadsInSync(now) ? .act(.takeOver, because: .leadsInSync) : nil
        },
    ]

    private static let sealing: [Rule] = [
        Rule(
            "replaced-by-another",
            "This store changes the leader key after /sync. A standby that asked the old leader meanwhile would wait for a dead machine, and"
                + " the new one's commits with it."
        ) { now in
            successor(now).map { .settled(.leavesTakeover(to: $0), again: .milliseconds(100)) }
        },
        Rule("leader-shows-itself", "It writes the list, so it lives, and decides itself whether it gives way.") {
            now in
            guard !now.isSealed, !now.observation.sealing.maySeal, let leader = now.leader else { return nil }
            return .settled(.leaderMissed(leader), again: .milliseconds(200))
        },
        Rule(
            "wait-for-the-others",
            "They have heard the same last heartbeat, and say in a moment that they miss the next."
        ) {
            now in
            guard !now.isSealed, !now.observation.sealing.isMissedByAll, !membersThatMayHear(now).isEmpty,
                let leader = now.leader
            else { return nil }
            return .settled(.leaderMissed(leader), again: .milliseconds(100))
        },
        Rule("ask-who-hears-it", "Sealing a leader that any member reaches would be the outage.") { now in
            let doubtful = membersThatMayHear(now)
            guard !now.isSealed, !doubtful.isEmpty, now.facts.hearing == nil, let leader = now.leader else {
                return nil
            }
            return .ask(.whoHears(leader, doubtful))
        },
        Rule("heard-by-another", "The leader lives, and it is our way to it that is broken.") { now in
            guard !now.isSealed, let leader = now.leader, let other = now.facts.hearing?.first else { return nil }
            return .settled(.leaderHeard(leader, by: other), again: .milliseconds(500))
        },
        Rule("not-synchronous", "Only the standbys that commits wait for know what was acknowledged.") { now in
            guard let leader = now.leader, now.takeoverList?.hasStandby(now.me) == false else { return nil }
            return .settled(.leaderMissed(leader), again: .milliseconds(500))
        },
        Rule("seal", "From now on nothing is received from it, and nothing confirmed to it.") { now in
            guard !now.isSealed, let leader = now.leader, let stamp = now.takeoverList?.stamp else { return nil }
            let seal = Seal(leader: leader, version: stamp)
            // The next look shows the final WAL position.
            return now.did(.seal(seal))
                ? .settled(.sealed(against: leader), again: .zero)
                : .act(.seal(seal), because: .sealed(against: leader))
        },
    ]

    private static let mayLead: [Rule] = [
        Rule("maintenance", "It has begun since we sealed: from now on no standby takes over by itself.") { now in
            guard now.isPaused, let leader = now.leader else { return nil }
            return .settled(.leaderMissed(leader), again: .seconds(1))
        },
        Rule("too-few-seals", "The standbys that have not sealed could still confirm a commit.") { now in
            guard let quorum = now.takeoverList?.quorum else { return nil }
            let count = sealed(now).count + 1
            return count > quorum ? nil : .settled(.tooFewSeals(count, needed: quorum + 1), again: .milliseconds(200))
        },
        Rule("not-allowed", "A member tagged nofailover is never promoted, whatever it knows (HA-089).") { now in
            now.mayLead ? nil : .settled(.notAllowedToLead, again: .seconds(1))
        },
        Rule("without-watchdog", "A watchdog is required, and this member has none that works (HA-091).") { now in
            now.watchdogProblem.map { .settled(.withoutWatchdog($0), again: .seconds(1)) }
        },
        Rule("backing-off", "Our own promotion was just called off; let others have their turn (HA-085).") { now in
            guard let until = now.memory.noRaceUntil, now.observation.now < until else { return nil }
            return .settled(.backingOff, again: min(.seconds(1), until - now.observation.now))
        },
        Rule("older-timeline", "Another member led a newer timeline: this WAL is the past (HA-097).") { now in
            guard let (own, recorded) = LeaderRace.older(now) else { return nil }
            return .settled(.olderTimeline(own: own, recorded: recorded), again: .seconds(1))
        },
    ]

    /// Commits don't wait for standbys: the most advanced one that can be reached takes over.
    private static let withoutSync: [Rule] = [
        Rule(
            "too-far-behind", "More than maximum_lag_on_failover is missing: losing that much is the operator's choice."
        ) {
            now in
            let lag = now.position.lag(behind: now.cluster?.status.position ?? .zero)
            guard now.takeoverList?.key == .successors, lag > now.settings.maximumLagOnFailover else { return nil }
            return .settled(.tooFarBehind(lag), again: .seconds(1))
        },
        Rule("compare-with-the-others", "As in an election: no other member is a primary, ahead, or preferred.") {
            now in
            guard now.takeoverList?.key == .successors else { return nil }
            return RaceComparison.withPeers.lazy.compactMap { $0.decide(now) }.first
        },
        Rule("succeed", "No standby that answers has more: replace the leader in the key successors.") { now in
            now.takeoverList?.key == .successors ? .act(.takeOver, because: .mostAdvancedSuccessor) : nil
        },
    ]

    private static let withSync: [Rule] = [
        Rule(
            "another-is-ahead", "Of the standbys that have sealed the most advanced one takes over, and of equals one."
        ) {
            now in
            sealed(now).first { isBefore($0, now) }
                .map { .settled(.leavesTakeover(to: $0.name), again: .milliseconds(200)) }
        },
        Rule("take-over", "Nothing that was acknowledged is missing here: replace the leader in /sync.") { now in
            guard let sync = now.cluster?.sync else { return nil }
            let members = (sealed(now).map(\.name) + [now.me]).sorted()
            return .act(.takeOver, because: .enoughSeals(members, needed: sync.quorum + 1))
        },
    ]

    /// Other members that have not reported that they miss the leader; they may still hear it.
    private static func membersThatMayHear(_ now: Situation) -> [MemberName] {
        guard let cluster = now.cluster, let leader = now.leader else { return [] }
        return cluster.members.filter { member in
            member.name != now.me && member.name != leader && member.sealing?.missed != leader
        }.map(\.name)
    }

    /// Other standbys that have sealed on the same version.
    private static func sealed(_ now: Situation) -> [Member] {
        guard let cluster = now.cluster, let version = cluster.sync.version else { return [] }
        return cluster.members.filter { member in
            member.name != now.me && member.hasSealed(on: version) && cluster.sync.hasStandby(member.name)
        }
    }

    /// Should the other member take over, and not this one?
    private static func isBefore(_ other: Member, _ now: Situation) -> Bool {
        let (theirs, own) = (other.timeline ?? Timeline(1), now.timeline ?? Timeline(1))
        if theirs != own { return theirs > own }
        let position = other.position ?? .zero
        if position != now.position { return position > now.position }
        guard other.mayLead else { return false }
        let (priority, ours) = (other.tags.failoverPriority, now.observation.tags.failoverPriority)
        return priority == ours ? other.name < now.me : priority > ours
    }
}

extension Situation {
    var takeoverList: TakeoverList? { cluster?.takeoverList(settings) }

    /// This member has sealed against `leader`. Without the store the seal is taken to be in force.
    func hasPromisedToLeave(_ leader: MemberName) -> Bool {
        guard let seal = observation.sealing.seal, seal.leader == leader else { return false }
        return cluster.map(seal.binds) ?? true
    }

    /// This member has promised to receive nothing from the leader, on the current version of the list that counts.
    var isSealed: Bool {
        guard let seal = observation.sealing.seal else { return false }
        return observation.sealing.isSealed && seal.leader == leader && seal.version == takeoverList?.stamp
    }
}
