// Rules for sealed failover, in which a listed standby takes over from an unreachable leader before the lease expires.

import PatroniClusterModel
import PatroniSupport

/// With synchronous replication, sealed failover cannot lose a commit (docs/model has the proof):
///
/// 1. A standby that has sealed receives no more WAL from the leader until `/sync` has a newer version.
///
/// 2. When q + 1 of the standbys in `/sync` have sealed on one version, the others are too few to confirm a commit.
///    Every commit acknowledged earlier is on at least one of the q + 1.
///
/// 3. The most advanced of them therefore has every acknowledged commit. It replaces `/sync` with a write that is
///    conditional on that version. A leader that is still alive has written a newer version, so the write fails.
///
/// With asynchronous replication, one seal is enough, and data loss is limited as in a regular election.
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

    /// Returns the member that has replaced the unreachable leader in `/sync` while the old leader still holds the
    /// leader lock.
    private static func successor(_ now: Situation) -> MemberName? {
        guard now.settings.isSynchronous, now.settings.allowsSealedFailover, !now.isPaused, let leader = now.leader,
            let successor = now.cluster?.sync.leader, !successor.matches(leader), !successor.matches(now.me)
        else { return nil }
        return successor
    }

    /// Rules for the result of the takeover request.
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
            // The next observation shows the final LSN.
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

    /// Rules for asynchronous replication, where the most advanced reachable replica takes over.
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

    /// Returns the other members that have not reported the leader as unreachable and might still be able to reach it.
    private static func membersThatMayHear(_ now: Situation) -> [MemberName] {
        guard let cluster = now.cluster, let leader = now.leader else { return [] }
        return cluster.members.filter { member in
            member.name != now.me && member.name != leader && member.sealing?.missed != leader
        }.map(\.name)
    }

    /// Returns the other standbys that have sealed on the same version.
    private static func sealed(_ now: Situation) -> [Member] {
        guard let cluster = now.cluster, let version = cluster.sync.version else { return [] }
        return cluster.members.filter { member in
            member.name != now.me && member.hasSealed(on: version) && cluster.sync.hasStandby(member.name)
        }
    }

    /// Whether the other member is a better candidate than this one.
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

    /// Whether this member has sealed against `leader`. If the DCS is unreachable, the seal is assumed to still apply.
    func hasPromisedToLeave(_ leader: MemberName) -> Bool {
        guard let seal = observation.sealing.seal, seal.leader == leader else { return false }
        return cluster.map(seal.binds) ?? true
    }

    /// Whether this member has sealed against the leader on the current version of the active takeover list.
    var isSealed: Bool {
        guard let seal = observation.sealing.seal else { return false }
        return observation.sealing.isSealed && seal.leader == leader && seal.version == takeoverList?.stamp
    }
}
