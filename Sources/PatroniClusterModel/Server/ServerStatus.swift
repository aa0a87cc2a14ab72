// The observed state of this member's PostgreSQL.

import PatroniSupport

/// The state of the data directory.
package enum DataDirectoryState: Sendable, Hashable, Codable {
    /// The directory is missing or empty, so it can receive a new cluster or replica.
    case empty
    /// The directory cannot be read. This is never treated as empty (HA-391).
    case inaccessible(String)
    /// There are files, but no system identifier could be read (HA-029).
    case systemIdentifierUnreadable(String)
    case initialized(ControlData)

    private enum CodingKeys: String, CodingKey {
        case empty, inaccessible, systemIdentifierUnreadable = "unreadable", initialized = "holds"
    }
}

/// The relevant output of `pg_controldata`.
package struct ControlData: Sendable, Hashable, Codable {
    package var systemIdentifier: SystemIdentifier
    package var state: ControlState
    /// Timeline of the latest checkpoint.
    package var timeline: Timeline?
    package var checkpoint: LSN?
    package var minimumRecoveryEnd: LSN?
    package var minimumRecoveryTimeline: Timeline?
    /// Whether pg_rewind can work, because `wal_log_hints` or data checksums are enabled.
    package var allowsRewind: Bool
    /// The start of the recovery from a base backup or a rewind, until that recovery has reached consistency.
    package var backupStart: LSN?

    private enum CodingKeys: String, CodingKey {
        case systemIdentifier, state, timeline, checkpoint, minimumRecoveryEnd, minimumRecoveryTimeline, allowsRewind
        case backupStart
    }

    package init(
        systemIdentifier: SystemIdentifier, state: ControlState, timeline: Timeline? = nil, checkpoint: LSN? = nil,
        minimumRecoveryEnd: LSN? = nil, minimumRecoveryTimeline: Timeline? = nil, allowsRewind: Bool = false
    ) {
        self.systemIdentifier = systemIdentifier
        self.state = state
        self.timeline = timeline
        self.checkpoint = checkpoint
        self.minimumRecoveryEnd = minimumRecoveryEnd
        self.minimumRecoveryTimeline = minimumRecoveryTimeline
        self.allowsRewind = allowsRewind
    }
}

extension ControlData {
    /// The newer of the checkpoint's timeline and the minimum recovery timeline. A promotion changes the minimum
    /// recovery timeline immediately, but the checkpoint's timeline only at the next checkpoint.
    package var newestTimeline: Timeline? { [timeline, minimumRecoveryTimeline].compactMap { $0 }.max() }
}

/// "Database cluster state" in pg_control.
package enum ControlState: String, Sendable, Hashable, Codable {
    case startingUp = "starting up"
    case shutDown = "shut down"
    case shutDownInRecovery = "shut down in recovery"
    case shuttingDown = "shutting down"
    case inCrashRecovery = "in crash recovery"
    case inArchiveRecovery = "in archive recovery"
    case inProduction = "in production"

    /// Whether the server stopped without a shutdown checkpoint or is still running.
    package var isUnclean: Bool { self != .shutDown && self != .shutDownInRecovery }
    /// The server last ran as a primary, cleanly stopped or not.
    package var wasPrimary: Bool {
        switch self {
        case .shutDown, .shuttingDown, .inProduction, .inCrashRecovery: true
        case .startingUp, .shutDownInRecovery, .inArchiveRecovery: false
        }
    }
}

/// The state of the server process.
package enum ServerStatus: Sendable, Hashable, Codable {
    /// No postmaster is running.
    case stopped
    /// A postmaster that does not accept connections yet.
    case starting
    /// The postmaster accepts connections and responded to the status query.
    case running(RunningServer)
    /// The postmaster did not respond in time. It might be overloaded or hung, or its disk might have failed.
    case unresponsive(String)

    private enum CodingKeys: String, CodingKey { case stopped, starting, running, unresponsive }

    package var running: RunningServer? { if case .running(let server) = self { server } else { nil } }
    package var hasPostmaster: Bool { self != .stopped }
    package var isPrimary: Bool { running?.isPrimary ?? false }
}

/// The status of a server that responds to queries.
package struct RunningServer: Sendable, Hashable, Codable {
    package enum RecoveryState: Sendable, Hashable, Codable {
        /// The server is a primary, and `position` is its current write LSN.
        case primary(position: LSN)
        case standby(StandbyProgress)

        private enum CodingKeys: String, CodingKey { case primary, standby }
        private enum PrimaryCodingKeys: String, CodingKey { case position }
    }

    package var recovery: RecoveryState
    package var timeline: Timeline?
    /// The version in the format of `server_version_num`, such as 150018.
    package var version: Int
    package var postmasterStartTime: WallTime?
    /// Why PostgreSQL rejects the agent's connection, or nil if the agent can connect. If set, the status query could
    /// not run, so the other properties come from other sources.
    package var loginRefusal: LoginRefusal?

    private enum CodingKeys: String, CodingKey {
        case recovery, timeline, version, postmasterStartTime = "postmasterStart", loginRefusal = "refusal"
    }

    package init(recovery: RecoveryState, timeline: Timeline?, version: Int, postmasterStartTime: WallTime? = nil) {
        self.recovery = recovery
        self.timeline = timeline
        self.version = version
        self.postmasterStartTime = postmasterStartTime
    }

    package var isPrimary: Bool { if case .primary = recovery { true } else { false } }
    package var standby: StandbyProgress? { if case .standby(let progress) = recovery { progress } else { nil } }
    package var isStreaming: Bool { standby?.isStreaming ?? false }

    /// The LSN used in a leader race: the write LSN, or the larger of the received and replayed LSN.
    package var position: LSN {
        switch recovery {
        case .primary(let position): position
        case .standby(let progress): progress.position
        }
    }
}

/// The replication progress of a replica.
package struct StandbyProgress: Sendable, Hashable, Codable {
    package var received: LSN?
    package var replayed: LSN
    /// `streaming`, `in archive recovery`, or nil if neither applies.
    package var replicationState: String?
    package var isStreaming: Bool { replicationState == "streaming" }
    /// The server that the replica streams from, or nil if it is not streaming.
    package var upstream: Endpoint?
    package var isReplayPaused: Bool
    package var replayedTimestamp: WallTime?
    /// The upstream server's latest LSN, as reported to this replica's WAL receiver.
    package var latestUpstreamLSN: LSN?
    /// The end of the WAL in `pg_wal`, if it is beyond `replayed`. The replica might already have acknowledged this WAL
    /// to the primary. After a restart, however, PostgreSQL reports no received LSN until this WAL is replayed.
    package var endOfLocalWAL: LSN?
    /// The last complete record in `pg_wal`. It is nil if the replay has reached ``position``, or if WAL is still arriving.
    package var lastRecord: LastWALRecord?
    /// How far a former primary had written its WAL, including an incomplete last record. It can have published that LSN.
    package var endOfWrittenWAL: LSN?
    /// Whether the replay is waiting for a conflicting query to end.
    package var isReplayBlocked: Bool?

    private enum CodingKeys: String, CodingKey {
        case received, replayed, replicationState, upstream, isReplayPaused, replayedTimestamp, latestUpstreamLSN =
            "latestUpstreamEnd"
        case endOfLocalWAL, isReplayBlocked, lastRecord, endOfWrittenWAL
    }

    package init(
        received: LSN?, replayed: LSN, replicationState: String? = nil, upstream: Endpoint? = nil,
        isReplayPaused: Bool = false, replayedTimestamp: WallTime? = nil, latestUpstreamLSN: LSN? = nil
    ) {
        self.received = received
        self.replayed = replayed
        self.replicationState = replicationState
        self.upstream = upstream
        self.isReplayPaused = isReplayPaused
        self.replayedTimestamp = replayedTimestamp
        self.latestUpstreamLSN = latestUpstreamLSN
    }

    package var position: LSN { max(received ?? .zero, replayed, endOfLocalWAL ?? .zero) }
}

/// The PostgreSQL shutdown mode.
package enum StopMode: String, Sendable, Hashable, Codable {
    case smart
    case fast
    /// Shut down without a checkpoint. The next start performs crash recovery.
    case immediate
}
