// Histories that once violated an invariant. Every test run includes them.

/// One history among all.
struct HistoryName: Sendable, Hashable {
    var seed: UInt64
    var mode = Mode.mixed

    /// The simulator's arguments that show this history.
    var words: String { "replay \(seed) --mode \(mode.rawValue)" }
    var replay: String { "patroni-simulator \(words)" }
}

/// The comment above each seed names the fault that it once showed. Later changes alter a history, so a seed may no longer lead
/// to its old fault; running it costs little.
enum OnceFailed {
    static let histories: [HistoryName] = [
        // A replica wrote `initialize` into an empty DCS, and so hid the rollback from the leader.
        HistoryName(seed: 21_003_474, mode: .incidents),
        // Invariant 8 expected a rebooted standby leader to keep its lock.
        HistoryName(seed: 24_001_499, mode: .brief),
        // An agent that had slept ordered a promotion.
        HistoryName(seed: 38), HistoryName(seed: 3160),
        // A primary without orders from its agent kept running.
        HistoryName(seed: 995), HistoryName(seed: 1096),
        // The machine that created the cluster died, and its claim stayed in the store.
        HistoryName(seed: 23517), HistoryName(seed: 25713),
        // A newly started agent waited for its primary, which didn't answer, beside the new leader.
        HistoryName(seed: 27010),
        // A server stood still while its agent ended.
        HistoryName(seed: 16902),
        // A failed stop was not tried again.
        HistoryName(seed: 34049), HistoryName(seed: 35623), HistoryName(seed: 44575), HistoryName(seed: 46001),
        // A renewal after a sleep took the leader key, which another member had held meanwhile.
        HistoryName(seed: 36728),
        // An operator's restart made a second primary of a copy of the first.
        HistoryName(seed: 76682), HistoryName(seed: 79974),
        // The simulator's check forgot an operator's failover that waited for the end of maintenance mode.
        HistoryName(seed: 83234),
        // A leader released its key while a promotion was on its way.
        HistoryName(seed: 97714),
        // A newly started agent did not notice that its timeline was not the recorded one with the same number.
        HistoryName(seed: 46271),
        // The same with timelines that began at the same position: only the time of the promotion distinguishes them.
        HistoryName(seed: 3_000_008_424),
        // A standby streamed a newer timeline that did not continue its own.
        HistoryName(seed: 3_000_000_414),
        // WAL that a stopped server had received but not replayed came from another promotion.
        HistoryName(seed: 4_000_006_645),
        // pg_rewind would have kept WAL of another timeline that began at the same position.
        HistoryName(seed: 4_000_007_695),
        // A member of a standby cluster that needed a new copy waited for the operator, who had already allowed it.
        HistoryName(seed: 4_000_000_356),
        // Faults of the model: a jump in WAL positions looked like a slope, and a timeline's first record like data.
        HistoryName(seed: 4_000_005_376), HistoryName(seed: 4_000_001_453),
        // A former leader took its own timeline for the recorded one with the same number.
        HistoryName(seed: 500_301, mode: .pause),
        // A primary that an agent found running was stopped, and streamed another timeline with the same number over its own.
        HistoryName(seed: 175, mode: .failsafe),
        // Only a part of a standby cluster's `/sync` was taken over.
        HistoryName(seed: 50_123, mode: .synchronous),
        // A standby that had sealed took over although maintenance mode had begun since.
        HistoryName(seed: 302_046, mode: .brief),
        // A held primary was released when maintenance mode began, though another member had taken over before.
        HistoryName(seed: 304_316, mode: .brief),
        // The fencer was told that no member could take over, because all others had been away when the agent started.
        HistoryName(seed: 303_455, mode: .brief),
        // A leader stopped its heartbeats for a reason that a standby could not see.
        HistoryName(seed: 302_634, mode: .brief),
        // A late promotion made a second primary after the other members had stopped waiting for it.
        HistoryName(seed: 302_072, mode: .brief),
        // Commits no longer had to wait for standbys, but a primary whose agent stood still did not know that.
        HistoryName(seed: 2005),
        // A held primary was released though its lease had ended: its agent had slept between the check and the order.
        HistoryName(seed: 301_389, mode: .brief),
        HistoryName(seed: 302_926, mode: .brief),
        // A new agent released the fencer before it had stopped its predecessor's primary.
        HistoryName(seed: 419_916, mode: .brief),
        // An operator chose a member that had not seen the newest timeline; it died before it had recorded its own, and no member
        // led again.
        HistoryName(seed: 421_038, mode: .brief),
        // A voter reported its position but continued to receive: the old leader's machine woke up for a moment and got a commit
        // acknowledged.
        HistoryName(seed: 433_801, mode: .brief),
        // A standby that had sealed and then hung reported no position, which was taken for the beginning of the WAL.
        HistoryName(seed: 435_232, mode: .brief),
        // Maintenance mode began while a cluster became a standby cluster: its leader released the key and started all the same.
        HistoryName(seed: 425_065, mode: .brief),
        // A fault of the model: a receiver fetches history files even when it gets no WAL, so no promotion uses a number twice.
        HistoryName(seed: 427_828, mode: .brief),
        // Without the store a standby kept its upstream, whose machine was dead, and later streamed from the server that started
        // there.
        HistoryName(seed: 450_624, mode: .brief),
        // A held primary that its standbys had given up was restarted by its operator and accepted writes again.
        HistoryName(seed: 460_702, mode: .brief),
        // In maintenance mode a primary that had been replaced took the leader key back, and stood still with it.
        HistoryName(seed: 453_169, mode: .brief),
        // An agent stood still during its promotion and never saw itself as a primary; it took another timeline with the same
        // number for its own.
        HistoryName(seed: 466_270, mode: .brief),
        // A fault of the model: a server with an immediate stop order counted as a writer, because its disk stood still.
        HistoryName(seed: 508_481, mode: .brief),
        // Two promotions that did not know of each other chose the same number; a standby mixed the two timelines.
        HistoryName(seed: 508_017, mode: .brief), HistoryName(seed: 522_381, mode: .brief),
        HistoryName(seed: 525_019, mode: .brief),
        // Both sites had begun a timeline with the same number, and the standby cluster's leader waited for a copy for ever.
        HistoryName(seed: 634_349, mode: .brief),
        // An operator's candidate crashed before it led; it was too far behind to try again, and no other member was allowed to
        // lead.
        HistoryName(seed: 743_631, mode: .brief),
        // The member with more WAL was not in `/failsafe`: it left the leader key to the other, which left it to the first.
        HistoryName(seed: 909_863, mode: .brief),
        // An operator had a member copied anew that had just taken over and did not know it yet: the newest data were removed.
        HistoryName(seed: 1_004_316, mode: .brief),
        // A leader whose machine had slept overwrote the history with its older one, so that an outdated member could lead again.
        HistoryName(seed: 1_309_749, mode: .brief),
        // With sealed_failover off, voters stayed with a leader whose machine had slept past its lease.
        HistoryName(seed: 1_142_479, mode: .brief),
        // A list of synchronous standbys whose write had got no answer took effect after the primary had been started without
        // them.
        HistoryName(seed: 1_556_997, mode: .brief),
        // A promoted standby cluster's leader had no agent, and its standbys continued to receive: each found the others ahead.
        HistoryName(seed: 1_576_984, mode: .brief),
        // A machine woke up, and the answer to an old renewal revived its lease: the primary wrote on without its standbys' promises.
        HistoryName(seed: 45_646, mode: .brief),
        // Faults of the model: maintenance mode applies to the guards before the agent's next turn; the fencer strikes early; a
        // standby that lacks too much is no successor; a promotion lasts as long as its replay.
        HistoryName(seed: 640_959, mode: .brief), HistoryName(seed: 1_258_609, mode: .brief),
        HistoryName(seed: 1_688_344, mode: .brief), HistoryName(seed: 916, mode: .mixed),
        // A standby cluster was promoted while a member was rewound to the other site, and that member followed uncompared.
        HistoryName(seed: 10_009_622, mode: .brief),
        // A leader that woke up after a takeover wrote its name into the new leader's successors.
        HistoryName(seed: 30, mode: .successors),
        // A manual failover promoted a member outside /failsafe, beside a primary that went on without the store.
        HistoryName(seed: 10_016_105, mode: .brief),
        // A primary that was replaced in /sync took the free leader key after synchronous mode had ended, and stood still for ever.
        HistoryName(seed: 10_057_824, mode: .brief),
        // In maintenance mode a promotion with a long replay outlasted its lease, and ended beside the next leader.
        HistoryName(seed: 10_090_247, mode: .brief),
        // A new agent released the leader key of a standby that the agent before it had told to promote.
        HistoryName(seed: 10_133_307, mode: .brief),
        // Faults of the checks: the turn that a primary gets at the end of maintenance mode is no new lease; a manual failover
        // counts before its timeline is recorded.
        HistoryName(seed: 10_101_989, mode: .brief), HistoryName(seed: 10_130_938, mode: .brief),
    ]

    /// Known failures without a fix. Runs report them, but they don't fail unrelated changes.
    static let open: Set<HistoryName> = []
}
