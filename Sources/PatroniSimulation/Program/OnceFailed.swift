// Regression seeds: histories that once violated an invariant. Every test run includes them.

/// Identifies a history by its seed and mode.
struct HistoryName: Sendable, Hashable {
    var seed: UInt64
    var mode = Mode.mixed

    /// The simulator arguments that replay this history.
    var words: String { "replay \(seed) --mode \(mode.rawValue)" }
    var replay: String { "patroni-simulator \(words)" }
}

/// The comment above each seed describes the bug that it revealed. Later changes alter a history, so a seed might no
/// longer reproduce its bug, but running it is cheap.
enum OnceFailed {
    static let histories: [HistoryName] = [
        // A replica wrote `initialize` into an empty DCS, which hid the rollback from the leader.
        HistoryName(seed: 21_003_474, mode: .incidents),
        // Invariant 8 expected a rebooted standby leader to keep its lock.
        HistoryName(seed: 24_001_499, mode: .brief),
        // An agent that had been frozen requested a promotion.
        HistoryName(seed: 38), HistoryName(seed: 3160),
        // A primary whose agent had stopped managing it kept running.
        HistoryName(seed: 995), HistoryName(seed: 1096),
        // The host that was bootstrapping the cluster failed, and its claim remained in the DCS.
        HistoryName(seed: 23517), HistoryName(seed: 25713),
        // A newly started agent waited for its unresponsive primary while there was already a new leader.
        HistoryName(seed: 27010),
        // A server was frozen while its agent exited.
        HistoryName(seed: 16902),
        // A failed stop was not retried.
        HistoryName(seed: 34049), HistoryName(seed: 35623), HistoryName(seed: 44575), HistoryName(seed: 46001),
        // A renewal after a freeze took the leader lock, which another member had held in the meantime.
        HistoryName(seed: 36728),
        // An operator's restart turned a clone of the primary into a second primary.
        HistoryName(seed: 76682), HistoryName(seed: 79974),
        // The simulator's check lost track of a manual failover that was waiting for the end of maintenance mode.
        HistoryName(seed: 83234),
        // A leader released its lock while a promotion was in progress.
        HistoryName(seed: 97714),
        // A newly started agent did not detect that its timeline differed from the recorded one with the same ID.
        HistoryName(seed: 46271),
        // As above, with timelines that started at the same LSN, so that only the promotion time distinguishes them.
        HistoryName(seed: 3_000_008_424),
        // A replica streamed a newer timeline that did not continue its own.
        HistoryName(seed: 3_000_000_414),
        // WAL that a stopped server had received but not replayed came from another promotion.
        HistoryName(seed: 4_000_006_645),
        // pg_rewind would have kept WAL from another timeline that started at the same LSN.
        HistoryName(seed: 4_000_007_695),
        // A member of a standby cluster that needed reinitializing waited for the operator, who had already allowed it.
        HistoryName(seed: 4_000_000_356),
        // Bugs in the model: a jump in LSNs was interpolated as a slope, and the first record of a timeline was treated
        // as data.
        HistoryName(seed: 4_000_005_376), HistoryName(seed: 4_000_001_453),
        // A former leader mistook its own timeline for the recorded one with the same ID.
        HistoryName(seed: 500_301, mode: .pause),
        // A primary that an agent found running was stopped, and it then streamed another timeline with the same ID
        // over its own.
        HistoryName(seed: 175, mode: .failsafe),
        // Only part of a standby cluster's `/sync` was adopted.
        HistoryName(seed: 50_123, mode: .synchronous),
        // A sealed standby took over although maintenance mode had started in the meantime.
        HistoryName(seed: 302_046, mode: .brief),
        // A suspended primary was resumed when maintenance mode started, although another member had already taken
        // over.
        HistoryName(seed: 304_316, mode: .brief),
        // The fencer was configured as if no member could take over, because all others had been down when the agent
        // started.
        HistoryName(seed: 303_455, mode: .brief),
        // A leader stopped its heartbeats for a reason that a replica could not observe.
        HistoryName(seed: 302_634, mode: .brief),
        // A late promotion created a second primary after the other members had stopped waiting for it.
        HistoryName(seed: 302_072, mode: .brief),
        // Synchronous replication was disabled, but a primary whose agent was frozen had not applied that change.
        HistoryName(seed: 2005),
        // A suspended primary was resumed although its lease had expired, because its agent was frozen between the
        // check and the signal.
        HistoryName(seed: 301_389, mode: .brief),
        HistoryName(seed: 302_926, mode: .brief),
        // A new agent disarmed the fencer before it had stopped the previous agent's primary.
        HistoryName(seed: 419_916, mode: .brief),
        // An operator chose a member that had not seen the newest timeline. It failed before recording its own, and no
        // member became the leader again.
        HistoryName(seed: 421_038, mode: .brief),
        // A voter reported its LSN but kept receiving WAL. The old leader's host resumed briefly and had a commit
        // acknowledged.
        HistoryName(seed: 433_801, mode: .brief),
        // A standby that had sealed and then hung reported no LSN, which was treated as the start of the WAL.
        HistoryName(seed: 435_232, mode: .brief),
        // Maintenance mode started while a cluster was becoming a standby cluster. Its leader released the lock and
        // started anyway.
        HistoryName(seed: 425_065, mode: .brief),
        // A bug in the model: a WAL receiver fetches history files even if it receives no WAL, so no promotion reuses a
        // timeline ID.
        HistoryName(seed: 427_828, mode: .brief),
        // While the DCS was unreachable, a replica kept an upstream whose host had failed, and it later streamed from
        // the server that started there.
        HistoryName(seed: 450_624, mode: .brief),
        // A suspended primary that its replicas had declared failed was restarted by the operator and accepted writes
        // again.
        HistoryName(seed: 460_702, mode: .brief),
        // In maintenance mode, a primary that had been replaced took the leader lock back and stayed suspended while
        // holding it.
        HistoryName(seed: 453_169, mode: .brief),
        // An agent was frozen during its promotion and never observed itself as a primary. It mistook another timeline
        // with the same ID for its own.
        HistoryName(seed: 466_270, mode: .brief),
        // A bug in the model: a server with a pending immediate stop counted as a writer, because its disk was stalled.
        HistoryName(seed: 508_481, mode: .brief),
        // Two independent promotions chose the same timeline ID, and a replica mixed the two timelines.
        HistoryName(seed: 508_017, mode: .brief), HistoryName(seed: 522_381, mode: .brief),
        HistoryName(seed: 525_019, mode: .brief),
        // Both sites had started a timeline with the same ID, and the standby leader waited forever to be
        // reinitialized.
        HistoryName(seed: 634_349, mode: .brief),
        // An operator's candidate crashed before it became the leader. It was too far behind to try again, and no other
        // member was allowed to take over.
        HistoryName(seed: 743_631, mode: .brief),
        // The member with more WAL was not in `/failsafe`, so each of the two members left the leader lock to the
        // other.
        HistoryName(seed: 909_863, mode: .brief),
        // An operator reinitialized a member that had just taken over and had not noticed yet, which deleted the newest
        // data.
        HistoryName(seed: 1_004_316, mode: .brief),
        // A leader whose host had been frozen overwrote the timeline history with its older one, so that an outdated
        // member could become the leader again.
        HistoryName(seed: 1_309_749, mode: .brief),
        // With sealed_failover disabled, voters kept following a leader whose host had been frozen beyond its lease.
        HistoryName(seed: 1_142_479, mode: .brief),
        // A write of the synchronous standby list that had received no response took effect after the primary had been
        // started without those standbys.
        HistoryName(seed: 1_556_997, mode: .brief),
        // The leader of a promoted standby cluster had no agent, and its replicas kept receiving WAL, so each found the
        // others ahead.
        HistoryName(seed: 1_576_984, mode: .brief),
        // A host resumed, and the response to an old renewal revived its lease. The primary kept writing without its
        // replicas' promises.
        HistoryName(seed: 45_646, mode: .brief),
        // Bugs in the model: maintenance mode applies to the guards before the next HA cycle, the fencer acts early, a
        // replica that is too far behind is not a successor, and a promotion lasts as long as its replay.
        HistoryName(seed: 640_959, mode: .brief), HistoryName(seed: 1_258_609, mode: .brief),
        HistoryName(seed: 1_688_344, mode: .brief), HistoryName(seed: 916, mode: .mixed),
        // A standby cluster was promoted while a member was being rewound to the other site, and that member followed
        // the leader without a timeline comparison.
        HistoryName(seed: 10_009_622, mode: .brief),
        // A leader that resumed after a takeover wrote its name into the new leader's successor list.
        HistoryName(seed: 30, mode: .successors),
        // A manual failover promoted a member outside /failsafe while the primary continued without the DCS.
        HistoryName(seed: 10_016_105, mode: .brief),
        // A primary that had been replaced in /sync took the free leader lock after synchronous mode had ended, and it
        // stayed suspended forever.
        HistoryName(seed: 10_057_824, mode: .brief),
        // In maintenance mode, a promotion with a long replay outlasted its lease and completed while another member
        // was the leader.
        HistoryName(seed: 10_090_247, mode: .brief),
        // A new agent released the leader lock of a replica whose promotion the previous agent had already requested.
        HistoryName(seed: 10_133_307, mode: .brief),
        // Bugs in the checks: the HA cycle that a primary gets at the end of maintenance mode is not a new lease, and a
        // manual failover counts before its timeline is recorded.
        HistoryName(seed: 10_101_989, mode: .brief), HistoryName(seed: 10_130_938, mode: .brief),
    ]

    /// Known failures without a fix. Runs report them but do not fail because of them.
    static let open: Set<HistoryName> = []
}
