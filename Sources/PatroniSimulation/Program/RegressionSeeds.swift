// Regression seeds: simulation runs that once violated an invariant. Every test run includes them.

/// Identifies a simulation run by its seed and mode.
struct SimulationID: Sendable, Hashable {
    var seed: UInt64
    var mode = SimulationMode.mixed

    /// The simulator arguments that replay this simulation run.
    var replayArguments: String { "replay \(seed) --mode \(mode.rawValue)" }
    var replayCommand: String { "patroni-simulator \(replayArguments)" }
}

/// The seeds that once revealed a bug, each with a comment that describes the bug. After code changes a seed might no
/// longer reproduce its bug, but the seeds are cheap to run.
enum RegressionSeeds {
    static let runs: [SimulationID] = [
        // A replica wrote `/initialize` into a re-created, empty DCS, so the leader did not detect that the DCS had
        // lost its data.
        SimulationID(seed: 21_003_474, mode: .operationalIncidents),
        // Invariant 8 expected a rebooted standby leader to keep its lock.
        SimulationID(seed: 24_001_499, mode: .mixedInShorterTime),
        // Past bug: an agent requested a promotion after resuming from a freeze.
        SimulationID(seed: 38), SimulationID(seed: 3160),
        // Past bug: a primary kept running after its agent had stopped managing it.
        SimulationID(seed: 995), SimulationID(seed: 1096),
        // The host that was bootstrapping the cluster failed, and its `/initialize` key remained in the DCS.
        SimulationID(seed: 23517), SimulationID(seed: 25713),
        // Past bug: a newly started agent kept waiting for its unresponsive primary although another member was already
        // the leader.
        SimulationID(seed: 27010),
        // Past failure: PostgreSQL was frozen while its agent was exiting.
        SimulationID(seed: 16902),
        // Past bug: the agent did not retry after it had failed to stop PostgreSQL.
        SimulationID(seed: 34049), SimulationID(seed: 35623), SimulationID(seed: 44575), SimulationID(seed: 46001),
        // An agent that had been frozen renewed its lease and thereby took the leader lock again, although another
        // member had held the lock in the meantime.
        SimulationID(seed: 36728),
        // An operator's restart turned a clone of the primary into a second primary.
        SimulationID(seed: 76682), SimulationID(seed: 79974),
        // The simulator's check lost track of a manual failover that was waiting for the end of maintenance mode.
        SimulationID(seed: 83234),
        // Past bug: a leader released its lock while a promotion was in progress.
        SimulationID(seed: 97714),
        // A newly started agent did not detect that its server's timeline differed from the timeline with the same ID
        // in the cluster history.
        SimulationID(seed: 46271),
        // Two different timelines had the same ID and started at the same LSN, so that only their promotion times
        // distinguished them.
        SimulationID(seed: 3_000_008_424),
        // A replica streamed a newer timeline that was not a continuation of the replica's own WAL.
        SimulationID(seed: 3_000_000_414),
        // Past failure: a stopped replica had unreplayed WAL from a different promotion than the leader's.
        SimulationID(seed: 4_000_006_645),
        // pg_rewind would have kept WAL from another timeline that started at the same LSN.
        SimulationID(seed: 4_000_007_695),
        // Past bug: a standby cluster member waited for the operator to reinitialize it, although automatic
        // reinitialization was allowed.
        SimulationID(seed: 4_000_000_356),
        // Bugs in the model: a jump in LSNs was interpolated as a slope, and the first record of a timeline was treated
        // as data.
        SimulationID(seed: 4_000_005_376), SimulationID(seed: 4_000_001_453),
        // A former leader mistook its own timeline for a different timeline with the same ID in the cluster history.
        SimulationID(seed: 500_301, mode: .maintenanceMode),
        // A newly started agent stopped a running primary. That server then streamed a different timeline with the same
        // ID on top of its own WAL.
        SimulationID(seed: 175, mode: .failsafe),
        // Past bug: only part of a standby cluster's `/sync` key was applied.
        SimulationID(seed: 50_123, mode: .synchronous),
        // A standby completed a sealed failover although maintenance mode had started in the meantime.
        SimulationID(seed: 302_046, mode: .mixedInShorterTime),
        // A suspended primary was resumed when maintenance mode started, although another member had already taken
        // over.
        SimulationID(seed: 304_316, mode: .mixedInShorterTime),
        // The fencer was configured as if no member could take over, because all others had been down when the agent
        // started.
        SimulationID(seed: 303_455, mode: .mixedInShorterTime),
        // Past bug: a leader stopped sending heartbeats, and a replica had no way to detect why.
        SimulationID(seed: 302_634, mode: .mixedInShorterTime),
        // A late promotion created a second primary after the other members had stopped waiting for it.
        SimulationID(seed: 302_072, mode: .mixedInShorterTime),
        // Synchronous replication was disabled, but a primary whose agent was frozen had not applied that change.
        SimulationID(seed: 2005),
        // A suspended primary was resumed although its lease had expired, because its agent was frozen between the
        // check and the signal.
        SimulationID(seed: 301_389, mode: .mixedInShorterTime),
        SimulationID(seed: 302_926, mode: .mixedInShorterTime),
        // A new agent disarmed the fencer before it had stopped the previous agent's primary.
        SimulationID(seed: 419_916, mode: .mixedInShorterTime),
        // An operator failed over to a member that had not seen the newest timeline. That member failed before it
        // recorded its new timeline, and no member became the leader again.
        SimulationID(seed: 421_038, mode: .mixedInShorterTime),
        // A standby reported its LSN in an election but kept receiving WAL. The old leader's host resumed briefly and
        // had a commit acknowledged.
        SimulationID(seed: 433_801, mode: .mixedInShorterTime),
        // Past bug: a hung standby in a sealed failover reported no LSN, and the missing LSN was treated as the start
        // of the WAL.
        SimulationID(seed: 435_232, mode: .mixedInShorterTime),
        // Maintenance mode started while a cluster was becoming a standby cluster. Its leader released the lock and
        // started anyway.
        SimulationID(seed: 425_065, mode: .mixedInShorterTime),
        // Past bug in the model: a WAL receiver that received no WAL did not fetch history files, so a promotion could
        // reuse a timeline ID.
        SimulationID(seed: 427_828, mode: .mixedInShorterTime),
        // While the DCS was unreachable, a replica kept an upstream whose host had failed. It later streamed from the
        // server that restarted on that host.
        SimulationID(seed: 450_624, mode: .mixedInShorterTime),
        // Past bug: an operator's restart let a suspended primary accept writes again after its replicas had declared
        // it failed.
        SimulationID(seed: 460_702, mode: .mixedInShorterTime),
        // In maintenance mode, a primary that had been replaced took the leader lock back and stayed suspended while
        // holding it.
        SimulationID(seed: 453_169, mode: .mixedInShorterTime),
        // Past bug: an agent was frozen during its promotion and missed its completion. It later mistook another
        // timeline with the same ID for its own.
        SimulationID(seed: 466_270, mode: .mixedInShorterTime),
        // A bug in the model: a server with a pending immediate stop counted as a writer, because its disk was stalled.
        SimulationID(seed: 508_481, mode: .mixedInShorterTime),
        // Two independent promotions chose the same timeline ID, and a replica mixed the two timelines.
        SimulationID(seed: 508_017, mode: .mixedInShorterTime), SimulationID(seed: 522_381, mode: .mixedInShorterTime),
        SimulationID(seed: 525_019, mode: .mixedInShorterTime),
        // Both sites had started a timeline with the same ID, and the standby leader waited forever to be
        // reinitialized.
        SimulationID(seed: 634_349, mode: .mixedInShorterTime),
        // Past bug: the candidate of a manual failover crashed before it became the leader. It then lagged too much for
        // a retry, and no other member was eligible.
        SimulationID(seed: 743_631, mode: .mixedInShorterTime),
        // The member with more WAL was not listed in `/failsafe`, so each of the two members waited for the other to
        // take the leader lock.
        SimulationID(seed: 909_863, mode: .mixedInShorterTime),
        // Past bug: an operator reinitialized a member before its agent had noticed its own takeover, which deleted the
        // newest data.
        SimulationID(seed: 1_004_316, mode: .mixedInShorterTime),
        // A leader whose host had been frozen overwrote the timeline history with its older one, so that an outdated
        // member could become the leader again.
        SimulationID(seed: 1_309_749, mode: .mixedInShorterTime),
        // With sealed_failover disabled, voters kept following a leader whose host had been frozen beyond its lease.
        SimulationID(seed: 1_142_479, mode: .mixedInShorterTime),
        // Past bug: a timed-out write of the synchronous standby list took effect after the primary had started without
        // those standbys.
        SimulationID(seed: 1_556_997, mode: .mixedInShorterTime),
        // The leader of a promoted standby cluster had no agent. Its replicas kept receiving WAL, so in each election
        // every replica found another one ahead of it.
        SimulationID(seed: 1_576_984, mode: .mixedInShorterTime),
        // A frozen host resumed, and a late response to an old renewal made its lease appear valid. The primary kept
        // writing although its replicas' heartbeat promises had expired.
        SimulationID(seed: 45_646, mode: .mixedInShorterTime),
        // These seeds revealed four bugs in the model, which now works as follows. Maintenance mode reaches the fencer
        // and the watchdog before the next HA cycle. The fencer acts before the lease expires. A replica that is too
        // far behind is not a successor. A promotion lasts as long as its WAL replay.
        SimulationID(seed: 640_959, mode: .mixedInShorterTime),
        SimulationID(seed: 1_258_609, mode: .mixedInShorterTime),
        SimulationID(seed: 1_688_344, mode: .mixedInShorterTime), SimulationID(seed: 916, mode: .mixed),
        // A standby cluster was promoted while a member was being rewound to the other site, and that member followed
        // the leader without a timeline comparison.
        SimulationID(seed: 10_009_622, mode: .mixedInShorterTime),
        // A leader that resumed after a takeover wrote its name into the new leader's successor list.
        SimulationID(seed: 30, mode: .asyncSealedFailover),
        // In maintenance mode, a reinitialized standby leader released the leader lock, and then started as the leader.
        SimulationID(seed: 10_010_579, mode: .mixedInShorterTime),
        // A manual failover promoted a member outside /failsafe while the primary continued without the DCS.
        SimulationID(seed: 10_016_105, mode: .mixedInShorterTime),
        // Past bug: a replaced primary acquired the free leader lock after synchronous mode was disabled, and then
        // stayed suspended forever.
        SimulationID(seed: 10_057_824, mode: .mixedInShorterTime),
        // In maintenance mode, a promotion with a long replay outlasted its lease and completed while another member
        // was the leader.
        SimulationID(seed: 10_090_247, mode: .mixedInShorterTime),
        // Past bug: a restarted agent released the leader lock while a promotion requested by the previous agent
        // process was pending.
        SimulationID(seed: 10_133_307, mode: .mixedInShorterTime),
        // These seeds revealed two bugs in the invariant checks. The one HA cycle that a primary gets after maintenance
        // mode ends is not a new lease. A manual failover takes effect before its timeline is recorded.
        SimulationID(seed: 10_101_989, mode: .mixedInShorterTime),
        SimulationID(seed: 10_130_938, mode: .mixedInShorterTime),
        // A former leader waited indefinitely for a candidate that had already been promoted.
        SimulationID(seed: 80, mode: .commits),
        // A partitioned primary was not suspended while it waited for the candidate of a switchover.
        SimulationID(seed: 930, mode: .commits),
        // The leader failed after a restore of the DCS, and its successor did not correct the plans.
        SimulationID(seed: 1513, mode: .operations), SimulationID(seed: 2111, mode: .operations),
        // The agents exited because the restored DCS predated an upgrade whose plan a second upgrade had overwritten.
        SimulationID(seed: 1106, mode: .operations),
        // In maintenance mode, a failover candidate with pre-upgrade data won the leader lock and rewrote `/sync`.
        SimulationID(seed: 3181, mode: .operations),
        // The new system identifier reached a restored DCS that lacked the upgrade's plan, so the replicas exited.
        SimulationID(seed: 19507, mode: .operations),
        // After a standby cluster was promoted in maintenance mode, each streaming member waited for another one.
        SimulationID(seed: 30_001_605, mode: .synchronous),
        // After a power loss, a replica replaced the recovering leader, or every member waited for a snapshot.
        SimulationID(seed: 1, mode: .outages),
        // A leader that was rebuilt from an old backup replaced the only complete copy.
        SimulationID(seed: 6, mode: .outages),
        // The same, while that copy was still starting.
        SimulationID(seed: 126, mode: .outages),
        // The same, if `/failsafe` listed only the rebuilt leader.
        SimulationID(seed: 926, mode: .outages),
        // A standby leader that had missed the last promotion before the cluster's demotion reset `/history`.
        SimulationID(seed: 2_659_901_239_515, mode: .mixed),
        // A rebooted leader found a failsafe promise to its name. It never used the lock, which never expired.
        SimulationID(seed: 43_000_658, mode: .mixedInShorterTime),
        // An asynchronous promotion left the old `/sync` in place, and synchronous mode was enabled again before it ended.
        SimulationID(seed: 45_000_650, mode: .mixedInShorterTime),
        // After `promote-cluster` and maintenance mode, the other site's primary was taken for an unfenced former leader.
        SimulationID(seed: 46_002_268, mode: .mixedInShorterTime),
    ]

    /// Seeds that still violate an invariant because their bug is not fixed. The simulator prints these violations but
    /// exits successfully.
    static let knownFailures: Set<SimulationID> = []
}
