// Deliberate, plausible bugs that the simulator must detect.

import PatroniHA
import PatroniPorts

/// One deliberate bug: either removed decision rules, or a simulated component that violates its contract.
package struct Mutation: Sendable {
    let name: String
    /// The description of the bug for the table in docs/dev/simulator.md.
    let summary: String
    /// The kind of simulation run that reveals the bug.
    let mode: SimulationMode
    /// The bug is detected if one of these invariants is violated.
    let detectingInvariants: Set<Invariant>
    /// The number of seeds within which the bug must be detected.
    let seedLimit: Int
    let kind: Kind

    enum Kind: Sendable {
        /// The names of the removed rules, as `table/rule`.
        case withoutRules(Set<String>)
        case injectedBug(InjectedBug)
    }

    init(
        _ name: String, _ summary: String, _ mode: SimulationMode, _ detectingInvariants: Set<Invariant>,
        within seedLimit: Int,
        _ kind: Kind
    ) {
        self.name = name
        self.summary = summary
        self.mode = mode
        self.detectingInvariants = detectingInvariants
        self.seedLimit = seedLimit
        self.kind = kind
    }

    /// Returns the plan for a seed without the bug.
    func planWithoutBug(seed: UInt64) -> SimulationPlan {
        var plan = SimulationPlan(seed: seed, mode: mode)
        if let links = Self.targetedFaults[name] { plan.faultChain = FaultChain(start: .seconds(45), links: links) }
        return plan
    }

    /// Returns the plan for a seed with the bug.
    func planWithBug(seed: UInt64) -> SimulationPlan {
        var plan = planWithoutBug(seed: seed)
        switch kind {
        case .withoutRules(let names): plan.rules = plan.rules.map { $0.removingRules(named: names) }
        case .injectedBug(let spoil): plan.injectedBug = spoil
        }
        if plan.injectedBug == .rebootedLeaderLosesLock {
            plan.rules = plan.rules.map { $0.removingRules(named: ["leader-race/former-leader-is-recovering"]) }
        }
        return plan
    }

    /// The names in `withoutRules` that match no existing rule. This set must be empty, or the mutation would not
    /// inject its bug.
    var unknownRules: Set<String> {
        guard case .withoutRules(let names) = kind else { return [] }
        return names.subtracting(Rules.tables.flatMap { table in table.rules.map { "\(table.name)/\($0.name)" } })
    }
}

/// A deliberate bug in the agent's I/O, PostgreSQL or the DCS, as opposed to a removed decision rule.
enum InjectedBug: Sendable, Equatable {
    /// A leader lock request that receives no response is treated as granted.
    case timeoutTreatedAsSuccess
    /// A conditional write that receives no response is treated as rejected.
    case timeoutTreatedAsRejection
    /// A standby that is no longer synchronous stays in `/sync`.
    case keepsRemovedStandbyInSync
    /// PostgreSQL stops waiting for a synchronous standby before it is removed from `/sync`.
    case dropsStandbyBeforeSyncKey
    /// A replica is treated as caught up too early.
    case treatsReplicaAsCaughtUpTooEarly
    /// A new primary does not update `/sync`, which keeps the old primary's value.
    case keepsOldSyncKey
    /// A restarted primary does not wait for synchronous standbys.
    case restartsWithoutStandbyNames
    /// Commits are assumed to be synchronous as soon as PostgreSQL reports the standby names.
    case trustsStandbyNamesTooEarly
    /// The leader key is released while PostgreSQL still accepts writes.
    case releasesLockBeforeStop
    /// In failsafe mode, a member that does not respond is treated as consenting.
    case timeoutTreatedAsConsent
    /// In failsafe mode, a member allows the primary to keep running but still takes part in the leader race, because
    /// it does not record its consent.
    case forgetsFailsafePromise
    /// The promotion happens long after the leader key was checked.
    case promotesLate
    /// The fencer receives a deadline that is later than the expiry of the lease.
    case fencerDeadlineTooLate
    /// The fencer kills the postmaster but not its sessions.
    case fencerSparesSessions
    /// A start or promotion proceeds although it was cancelled or its lease has expired.
    case ignoresCancellation
    /// A member that lost the bootstrap race bootstraps a cluster anyway.
    case bootstrapsAfterLosingRace
    /// A member keeps using the observations from its election indefinitely. As leader, it then mistakes its own status
    /// reports for another leader's.
    case reusesStaleElectionObservations
    /// A request to release the leader lock times out but arrives later, and deletes a lock that the member has
    /// acquired since.
    case delayedLockReleaseDeletesNewLock
    /// A standby continues to receive WAL after it has sealed, that is, promised to receive no more WAL from the old
    /// leader.
    case receivesWALAfterSealing
    /// A sealed standby (one that promised to receive no more WAL from the old leader) reconnects to the old leader
    /// although `/sync` has not changed.
    case followsOldLeaderAfterSealing
    /// A primary that has lost contact with its replicas is never suspended, so it still accepts writes when they are
    /// allowed to take over.
    case neverSuspendsPrimary
    /// Replicas start a sealed failover using the latest version of `/sync`, instead of the version named in the
    /// leader's heartbeats.
    case sealsOnAnySyncVersion
    /// A leader stops waiting for an unreachable successor (a replica that is allowed to take over early) before the
    /// DCS has accepted the updated successor list.
    case dropsSuccessorWithoutDCSWrite
    /// A replica takes over although the leader has written a newer successor list since the replica stopped receiving
    /// WAL.
    case takesOverOnOutdatedSuccessorList
    /// The fencer's deadline is based only on the lease, although replicas can take over earlier when heartbeats stop.
    case fencerIgnoresHeartbeatPromises
    /// A new agent mistakes a running server for a stopped one.
    case missesRunningServer
    /// A leader trusts the single DCS server that responds to it, regardless of the quorum.
    case trustsSingleDCSServer
    /// Any server that responds at a member's address is treated as that member.
    case trustsAnyAddress
    /// A restarted replica reports its replayed LSN, although it has more WAL on disk.
    case votesWithReplayedLSN
    /// The first commits of a new primary wait for `*`, which also matches a replica in the same site.
    case promotesWithWildcard
    /// A stopping primary terminates its WAL senders after 5 s, and every replica counts as having the shutdown checkpoint.
    case handsOverWithoutCheckpoint
    /// A new agent rewrites the configuration of a running server without `synchronous_standby_names`.
    case forgetsStandbyNamesAtAgentStart
    /// A primary that starts during a DCS outage waits for no standby.
    case startsAsynchronouslyWithoutDCS
    /// Each process has an `operation` key of its own.
    case keepsClaimsPrivate
    /// A member does not read a restore plan that another member executes.
    case ignoresPlansOfOtherMembers
    /// The key versions of the plans are not compared with those that a member has seen before.
    case ignoresPlanVersions
    /// A replica that is waiting for a snapshot is reported as starting until it has streamed.
    case reportsSnapshotWaitOnlyIfStreaming
    /// A new clone is not reported as such if `/sync` lists no standby.
    case trustsRebuiltLeader
    /// A member that has never reached the DCS counts as a candidate.
    case waitsForMemberWithoutDCS
    /// A shutdown is escalated when the lease ends, although no process can commit.
    case crashesSlowShutdown
    /// A rebooted leader does not renew its lock, and the election does not wait for its crash recovery.
    case rebootedLeaderLosesLock
    /// The status message promises a promotion although too few quorum standbys are left.
    case promisesWithoutQuorum
}

extension Mutation {
    package static let all: [Mutation] =
        leaderRaceMutations + leadershipMutations + synchronousReplicationMutations + sealedFailoverMutations
        + asyncSealedFailoverMutations + maintenanceModeMutations + rejoinMutations + dcsServerMutations
        + incidentMutations + commitMutations + operationMutations + outageMutations

    /// The names of the mutations that the simulator does not detect. Either another safeguard masks the bug, or no
    /// known run has the required timing. They do not count towards the simulator's coverage.
    package static let undetected: Set<String> = [
        "acts-unasked",
        // This mutation is masked by the cancellation checks in the agent's jobs and by the final step of each
        // election.
        "keeps-old-sync-key",
    ]

    /// The mutations that the simulator must detect.
    package static let detectable = all.filter { !undetected.contains($0.name) }

    private static let leaderRaceMutations: [Mutation] = [
        Mutation(
            "race-without-positions", "An election doesn't compare positions.", .quorum, [.noLostCommits],
            within: 2000,
            .withoutRules(["leader-race/peer-is-ahead", "leader-race/peer-is-preferred", "leader-race/too-few-votes"])),
        Mutation(
            "race-without-quorum", "Fewer voters than needed are enough.", .quorum, [.noLostCommits], within: 2000,
            .withoutRules(["leader-race/too-few-votes"])),
        Mutation(
            "race-without-sync-key", "Any member may lead, synchronous or not.", .synchronous, [.noLostCommits],
            within: 500, .withoutRules(["leader-race/not-synchronous", "leader-race/too-few-votes"])),
        Mutation(
            "race-without-timelines", "An older timeline than the recorded one will do.", .asynchronous,
            [.noTimelineForks],
            within: 2000, .withoutRules(["leader-race/too-far-behind", "leader-race/older-primary"])),
        Mutation(
            "creates-anyway", "The loser of the race to create the cluster creates it all the same.", .asynchronous,
            [.consistentDCSKeys, .clusterRecovers], within: 500, .injectedBug(.bootstrapsAfterLosingRace)),
    ]

    private static let leadershipMutations: [Mutation] = [
        Mutation(
            "writes-on-without-store", "A primary whose lease ends goes on while the store is silent.", .asynchronous,
            [.oneWriter], within: 500, .withoutRules(["store-silent/lease-ends", "store-silent/free-the-hands"])),
        Mutation(
            "second-primary-lives", "A primary beside the leader is not stopped.", .asynchronous,
            [.oneWriter, .clusterRecovers],
            within: 500,
            .withoutRules(["following/second-primary", "keeping-the-leader-key/demote", "leader-race/lost-as-primary"])),
        Mutation(
            "silence-is-success", "A renewal without an answer counts as granted.", .asynchronous, [.oneWriter],
            within: 2000, .injectedBug(.timeoutTreatedAsSuccess)),
        Mutation(
            "key-before-stop", "The key is released before PostgreSQL has stopped.", .asynchronous, [.oneWriter],
            within: 500, .injectedBug(.releasesLockBeforeStop)),
        Mutation(
            "silence-is-consent", "In failsafe mode silence counts as consent.", .failsafe, [.oneWriter], within: 500,
            .injectedBug(.timeoutTreatedAsConsent)),
        Mutation(
            "forgets-its-promise", "In failsafe mode a member agrees, and races all the same.", .failsafe, [.oneWriter],
            within: 500, .injectedBug(.forgetsFailsafePromise)),
        Mutation(
            "stray-release", "An abandoned release frees a key that was won since.",
            .asynchronous, [.oneWriter], within: 2000, .injectedBug(.delayedLockReleaseDeletesNewLock)),
        Mutation(
            "promotes-late", "The promotion happens long after the key was checked.", .asynchronous,
            [.oneWriter, .noMixedWAL],
            within: 2000, .injectedBug(.promotesLate)),
        Mutation(
            "guard-armed-late", "The fencer learns a deadline that is later than the end of the lease.", .asynchronous,
            [.oneWriter], within: 2000, .injectedBug(.fencerDeadlineTooLate)),
        Mutation(
            "spares-sessions", "The fencer ends the postmaster only, and sessions go on writing.", .asynchronous,
            [.oneWriter], within: 2000, .injectedBug(.fencerSparesSessions)),
        Mutation(
            "misses-found-server", "A new agent takes the server that it finds running for stopped.", .asynchronous,
            [.oneWriter], within: 2000, .injectedBug(.missesRunningServer)),
        Mutation(
            "acts-unasked", "A start that was called off, or whose lease is over, goes on.", .asynchronous,
            [.oneWriter, .noMixedWAL],
            within: 5000, .injectedBug(.ignoresCancellation)),
    ]

    private static let synchronousReplicationMutations: [Mutation] = [
        Mutation(
            "forgets-to-shrink", "A standby that commits no longer wait for stays in /sync.", .synchronous,
            [.noLostCommits],
            within: 500, .injectedBug(.keepsRemovedStandbyInSync)),
        Mutation(
            "names-before-key", "PostgreSQL stops waiting for a standby before /sync says so.", .synchronous,
            [.noLostCommits], within: 5000, .injectedBug(.dropsStandbyBeforeSyncKey)),
        Mutation(
            "confirmed-too-early", "A standby gets into /sync before it has caught up.", .synchronous,
            [.noLostCommits], within: 2000, .injectedBug(.treatsReplicaAsCaughtUpTooEarly)),
        Mutation(
            "keeps-old-sync-key", "The new primary leaves /sync as its predecessor wrote it.", .synchronous,
            [.noLostCommits, .consistentDCSKeys], within: 2000, .injectedBug(.keepsOldSyncKey)),
        Mutation(
            "restarts-without-names", "A primary that comes back waits for no standby.", .synchronous, [.noLostCommits],
            within: 2000, .injectedBug(.restartsWithoutStandbyNames)),
        Mutation(
            "believes-names", "Commits are believed to wait as soon as PostgreSQL shows the names.", .synchronous,
            [.noLostCommits], within: 2000, .injectedBug(.trustsStandbyNamesTooEarly)),
        Mutation(
            "any-site-after-promotion",
            "Any replica can confirm the first commits of a new primary, despite remote_only.", .sites,
            [.commitsSurviveSiteLoss], within: 200, .injectedBug(.promotesWithWildcard)),
        Mutation(
            "silence-is-refusal", "A write of /sync without an answer counts as refused.", .synchronous,
            [.noLostCommits, .consistentDCSKeys], within: 5000, .injectedBug(.timeoutTreatedAsRejection)),
    ]

    private static let sealedFailoverMutations: [Mutation] = [
        Mutation(
            "seal-leaks", "A standby that has sealed goes on receiving and confirming.", .quorum, [.noLostCommits],
            within: 5000, .injectedBug(.receivesWALAfterSealing)),
        Mutation(
            "seal-breaks", "A standby that has sealed follows the old leader again without a newer /sync.", .quorum,
            [.noLostCommits], within: 5000, .injectedBug(.followsOldLeaderAfterSealing)),
        Mutation(
            "one-seal-too-few", "One standby takes over alone where two are needed.", .quorum, [.noLostCommits],
            within: 5000, .withoutRules(["sealed-failover/too-few-seals"])),
        Mutation(
            "not-the-most-advanced", "Any standby that has sealed takes over, also one that has less than another.",
            .quorum, [.noLostCommits], within: 5000,
            .withoutRules([
                "sealed-failover/peer-is-ahead", "sealed-failover/peer-is-preferred", "sealed-failover/too-few-seals",
            ])),
        Mutation(
            "never-holds", "A primary that hears neither its standbys nor the store goes on accepting writes.", .quorum,
            [.oneWriter], within: 2000, .injectedBug(.neverSuspendsPrimary)),
        Mutation(
            "seals-on-anything", "Standbys seal on a version of /sync on which the leader doesn't count on them.",
            .sealedFailover, [.oneWriter], within: 2000, .injectedBug(.sealsOnAnySyncVersion)),
    ]

    private static let maintenanceModeMutations: [Mutation] = [
        Mutation(
            "promotes-in-pause", "Maintenance mode does not keep members from leading.", .maintenanceMode,
            [.maintenanceModeRespected],
            within: 500, .withoutRules(["leader-race/paused-standby", "holding-the-lock/paused-standby"])),
        Mutation(
            "starts-in-pause", "What the operator stopped in maintenance mode is started.", .maintenanceMode,
            [.maintenanceModeRespected],
            within: 500, .withoutRules(["recovery/paused", "recovery/paused-leader"])),
        Mutation(
            "demotes-in-pause", "A primary steps down in maintenance mode.", .maintenanceMode,
            [.maintenanceModeRespected],
            within: 500,
            .withoutRules(["store-silent/paused", "keeping-the-leader-key/paused"])),
    ]

    private static let rejoinMutations: [Mutation] = [
        Mutation(
            "no-comparison", "A former primary follows without a look at where the WAL parts.", .asynchronous,
            [.clusterRecovers], within: 200, .withoutRules(["recovery/compare", "following/compare"])),
        Mutation(
            "no-rewind", "What has diverged is started as it is.", .asynchronous, [.clusterRecovers], within: 200,
            .withoutRules([
                "recovery/rewind", "recovery/rewind-later", "recovery/rewind-checkpoint", "following/rewind",
                "following/rewind-later", "following/rewind-checkpoint",
            ])),
        Mutation(
            "silent-primary-stays", "A primary that doesn't answer keeps the key.", .asynchronous,
            [.frozenLeaderStepsDown],
            within: 2000, .withoutRules(["not-answering/give-way", "not-answering/give-way-after-ttl"])),
        Mutation(
            "race-never-ends", "A standby leader takes what it has reported itself for another leader's.",
            .standbyCluster,
            [.standbyLeaderGetsPromoted], within: 200, .injectedBug(.reusesStaleElectionObservations)),
    ]

    /// Mutations of sealed failover with asynchronous replication.
    private static let asyncSealedFailoverMutations: [Mutation] = [
        Mutation(
            "drops-successors-alone", "A leader goes on without a silent successor that the store still lists.",
            .asyncSealedFailover, [.oneWriter], within: 2000, .injectedBug(.dropsSuccessorWithoutDCSWrite)),
        Mutation(
            "succeeds-on-any-list", "A successor takes over although the leader has written a newer list.",
            .asyncSealedFailover,
            [.oneWriter], within: 2000, .injectedBug(.takesOverOnOutdatedSuccessorList)),
        Mutation(
            "fences-by-lease-alone", "The fencer lets a primary without an agent outlive its successors' promises.",
            .asyncSealedFailover, [.oneWriter], within: 2000, .injectedBug(.fencerIgnoresHeartbeatPromises)),
        Mutation(
            "successor-far-behind", "A successor takes over whatever it lacks.", .asyncSealedFailover,
            [.boundedDataLoss],
            within: 2000, .withoutRules(["sealed-failover/too-far-behind"])),
    ]

    /// Mutations in the handling of individual DCS servers.
    private static let dcsServerMutations: [Mutation] = [
        Mutation(
            "hears-one-server",
            "A leader takes a renewal for good that one server of the store has answered, whatever the majority says.",
            .asynchronous, [.oneWriter], within: 2000, .injectedBug(.trustsSingleDCSServer))
    ]
}
