// The validated, typed settings of the dynamic configuration that the rules depend on.

/// The settings from the `config` key, with defaults applied and ranges enforced.
package struct ClusterSettings: Sendable, Hashable, Codable {
    /// How long the leader lock is valid without renewal. The default is 30 s and the minimum is 20 s.
    package var ttl: Duration = .seconds(30)
    /// The maximum interval between two HA cycles. The default is 10 s and the minimum is 1 s.
    package var loopWait: Duration = .seconds(10)
    /// The timeout of one DCS or PostgreSQL operation, including retries. The default is 10 s and the minimum is 3 s.
    package var retryTimeout: Duration = .seconds(10)
    /// A replica with more lag than this is not promoted. The default is 1 MiB.
    package var maximumLagOnFailover = ByteCount(1_048_576)
    /// Whether a member on an older timeline than the cluster is excluded from promotion (`check_timeline`).
    package var checkTimeline = false
    /// Whether `check_timeline` is explicitly false, so that an older timeline is elected if there is no better member.
    package var allowsOlderTimeline = false
    /// How long a primary can take to start before a failover begins. Zero means immediate failover. The default is 300
    /// s.
    package var primaryStartTimeout: Duration = .seconds(300)
    /// How long a PostgreSQL shutdown can take before it is escalated to an immediate shutdown, or nil for no limit.
    /// The timeout applies only in synchronous mode.
    package var primaryStopTimeout: Duration?
    /// Maintenance mode, in which nothing is promoted, demoted, started or stopped automatically (HA-166).
    package var isPaused = false
    package var synchronousMode: SynchronousMode = .off
    package var isSynchronousModeStrict = false
    /// Whether strict mode accepts any replication client if no member is available (`synchronous_mode_strict_wildcard`).
    package var allowsWildcardInStrictMode = false
    package var synchronousNodeCount = 1
    package var crossSiteMode = CrossSiteMode.any
    /// Whether `synchronized_standby_slots` follows the synchronous standbys (NEXT-049).
    package var managesSynchronizedStandbySlots = false
    /// Whether synchronous standbys are allowed to take over from an unreachable leader before its lease expires.
    package var allowsSealedFailover = true
    /// Whether sealed failover is also allowed with asynchronous replication.
    package var allowsAsyncSealedFailover = false
    /// How long the leader must be unreachable before a sealed failover. Older flight records lack the value, so read
    /// ``effectiveSealedFailoverSilence``.
    package var sealedFailoverSilence: Duration? = Heartbeat.defaultSilence
    /// A replica with more lag than this is not made synchronous. Nil means no limit.
    package var maximumLagOnSyncNode: ByteCount?
    package var isFailsafeModeEnabled = false
    /// If a replica is still receiving WAL after the leader lock has disappeared, it waits this long before joining the
    /// leader race. Zero disables the delay.
    package var primaryRaceBackoff: Duration = .zero
    /// The replication source of a standby cluster, or nil for a regular cluster.
    package var standbyCluster: StandbyClusterSource?
    /// The number of timeline history rows to keep. Zero keeps all rows.
    package var maximumHistoryRows = 0
    /// How long the slots of absent members are retained. The default is 1800 s.
    package var memberSlotsTTL: Duration = .seconds(1800)
    /// The members that are not reported as missing.
    package var removedMembers: [MemberName]?
    /// The pods of the Helm chart. No other member is reported as missing.
    package var chartMembers: [MemberName]?
    package var useSlots = true
    package var usePgRewind = false
    package var removeDataDirectoryOnRewindFailure = false
    package var removeDataDirectoryOnDivergedTimelines = false

    private enum CodingKeys: String, CodingKey {
        case ttl, loopWait, retryTimeout, maximumLagOnFailover, checkTimeline, primaryStartTimeout, primaryStopTimeout
        case isPaused, synchronousMode, isSynchronousModeStrict, synchronousNodeCount, allowsSealedFailover,
            allowsAsyncSealedFailover = "sealsAlways"
        case sealedFailoverSilence, maximumLagOnSyncNode, isFailsafeModeEnabled, primaryRaceBackoff, standbyCluster
        case removedMembers, chartMembers
        case maximumHistoryRows, memberSlotsTTL, useSlots, usePgRewind, removeDataDirectoryOnRewindFailure
        case removeDataDirectoryOnDivergedTimelines, crossSiteMode, managesSynchronizedStandbySlots,
            allowsWildcardInStrictMode, allowsOlderTimeline
    }

    package init() {}

    /// How long before its lease expires a primary starts to shut down.
    package var shutdownMarginBeforeLeaseExpiry: Duration { min(.seconds(5), ttl / 4) }
    package var isStandbyCluster: Bool { standbyCluster != nil }
    /// Whether synchronous replication is in effect. Always false in a standby cluster, which ignores
    /// `synchronous_mode` (HA-193).
    package var isSynchronous: Bool { synchronousMode != .off && !isStandbyCluster }
    /// Whether commits wait for `*` if no member can be a synchronous standby. A site restriction takes precedence,
    /// because `*` also matches the replicas that it excludes.
    package var usesWildcardInStrictMode: Bool {
        allowsWildcardInStrictMode && crossSiteMode != .remoteOnly && crossSiteMode != .localOnly
    }
    /// Whether the leader's agent chooses the synchronous standbys.
    package var managesSynchronousStandbys: Bool { isSynchronous }
}

/// `synchronous_mode` (CFG-214).
package enum SynchronousMode: String, Sendable, Hashable, Codable {
    case off
    case on
    case quorum
}

extension ClusterSettings {
    /// `name` can also be the name of the member's replication slot.
    package func isRemoved(_ name: MemberName) -> Bool {
        removedMembers?.contains { $0.slotName == name.slotName } == true
    }

    /// Returns whether the member's absence is a problem. `name` can also be the name of its replication slot.
    package func expects(_ name: MemberName) -> Bool {
        !isRemoved(name) && chartMembers?.contains { $0.slotName == name.slotName } != false
    }
}
