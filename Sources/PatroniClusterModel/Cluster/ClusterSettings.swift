// The dynamic settings the rules depend on, checked and typed.

/// What the cluster has agreed on in its `config` key, defaults filled in, ranges enforced.
package struct ClusterSettings: Sendable, Hashable, Codable {
    /// How long the leader key lives without renewal. Default 30 s, at least 20 s.
    package var ttl: Duration = .seconds(30)
    /// The longest pause between two turns. Default 10 s, at least 1 s.
    package var loopWait: Duration = .seconds(10)
    /// How long one operation on the store or on PostgreSQL may take, retries included. Default 10 s, at least 3 s.
    package var retryTimeout: Duration = .seconds(10)
    /// A member this far behind does not take over. Default 1 MiB.
    package var maximumLagOnFailover = ByteCount(1_048_576)
    /// Members on an older timeline do not take over.
    package var checkTimeline = false
    /// How long a primary may take to start before another member takes over; zero: at once. Default 300 s.
    package var primaryStartTimeout: Duration = .seconds(300)
    /// How long a stop may take before it becomes immediate, synchronous mode only; nil: no limit.
    package var primaryStopTimeout: Duration?
    /// Maintenance mode: nothing is promoted, demoted, started or stopped on its own (HA-166).
    package var isPaused = false
    package var synchronousMode: SynchronousMode = .off
    package var isSynchronousModeStrict = false
    package var synchronousNodeCount = 1
    /// Synchronous standbys take over from a silent leader without waiting for its lease.
    package var allowsSealedFailover = true
    /// Standbys also do so where commits don't wait for them.
    package var sealsAlways = false
    /// Nil: the default of the replication mode (``takeoverSilence``).
    package var sealedFailoverSilence: Duration?
    /// A standby further behind is not synchronous; nil: however far.
    package var maximumLagOnSyncNode: ByteCount?
    package var isFailsafeModeEnabled = false
    /// How long a standby that still receives WAL holds back when the leader key is gone; zero: not at all.
    package var primaryRaceBackoff: Duration = .zero
    /// Where the standby cluster replicates from; nil: an ordinary cluster.
    package var standbyCluster: RemoteSource?
    /// How many rows of history are kept; 0: all.
    package var maximumHistoryRows = 0
    /// How long slots of absent members are kept. Default 1800 s.
    package var memberSlotsTTL: Duration = .seconds(1800)
    package var useSlots = true
    package var usePgRewind = false
    package var removeDataDirectoryOnRewindFailure = false
    package var removeDataDirectoryOnDivergedTimelines = false

    private enum CodingKeys: String, CodingKey {
        case ttl, loopWait, retryTimeout, maximumLagOnFailover, checkTimeline, primaryStartTimeout, primaryStopTimeout
        case isPaused, synchronousMode, isSynchronousModeStrict, synchronousNodeCount, allowsSealedFailover, sealsAlways
        case sealedFailoverSilence, maximumLagOnSyncNode, isFailsafeModeEnabled, primaryRaceBackoff, standbyCluster
        case maximumHistoryRows, memberSlotsTTL, useSlots, usePgRewind, removeDataDirectoryOnRewindFailure
        case removeDataDirectoryOnDivergedTimelines
    }

    package init() {}

    /// How long before the end of its lease a primary begins to stop.
    package var safetyMargin: Duration { min(.seconds(5), ttl / 4) }
    package var isStandbyCluster: Bool { standbyCluster != nil }
    /// Synchronous replication is ignored in a standby cluster (HA-193).
    package var isSynchronous: Bool { synchronousMode != .off && !isStandbyCluster }
    /// The leader chooses the synchronous standbys.
    package var managesSynchronousStandbys: Bool { isSynchronous }
}

/// `synchronous_mode` (CFG-214).
package enum SynchronousMode: String, Sendable, Hashable, Codable {
    case off
    case on
    case quorum
}
