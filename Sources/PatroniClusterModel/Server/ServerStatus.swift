// What this member's own PostgreSQL is doing, as one look found it.

import PatroniSupport

/// The data directory before anything is started.
package enum DataDirectory: Sendable, Hashable, Codable {
    /// Missing or without anything in it: a place for a new cluster or a new replica.
    case empty
    /// The directory can't be read: never the same as empty (HA-391).
    case inaccessible(String)
    /// There are files, but no system identifier could be read (HA-029).
    case unreadable(String)
    case holds(ControlData)

    private enum CodingKeys: String, CodingKey { case empty, inaccessible, unreadable, holds }
}

/// What `pg_controldata` says.
package struct ControlData: Sendable, Hashable, Codable {
    package var systemIdentifier: SystemIdentifier
    package var state: ControlState
    /// Timeline of the latest checkpoint.
    package var timeline: Timeline?
    package var checkpoint: LSN?
    package var minimumRecoveryEnd: LSN?
    package var minimumRecoveryTimeline: Timeline?
    /// wal_log_hints or data checksums are on: pg_rewind can work.
    package var allowsRewind: Bool

    private enum CodingKeys: String, CodingKey {
        case systemIdentifier, state, timeline, checkpoint, minimumRecoveryEnd, minimumRecoveryTimeline, allowsRewind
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
    /// A promotion shows in the checkpoint's timeline only after its first checkpoint, but at once in the other one.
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

    /// The server stopped without a final checkpoint, or still runs.
    package var isUnclean: Bool { self != .shutDown && self != .shutDownInRecovery }
    /// The server last ran as a primary, cleanly stopped or not.
    package var wasPrimary: Bool {
        switch self {
        case .shutDown, .shuttingDown, .inProduction, .inCrashRecovery: true
        case .startingUp, .shutDownInRecovery, .inArchiveRecovery: false
        }
    }
}

/// The server process and what it answers.
package enum ServerStatus: Sendable, Hashable, Codable {
    /// No postmaster.
    case stopped
    /// A postmaster that does not accept connections yet.
    case starting
    /// A postmaster that accepts connections and answered.
    case running(RunningServer)
    /// A postmaster that did not answer within its deadline: busy, hung or its disk is gone.
    case unresponsive(String)

    private enum CodingKeys: String, CodingKey { case stopped, starting, running, unresponsive }

    package var running: RunningServer? { if case .running(let server) = self { server } else { nil } }
    package var hasPostmaster: Bool { self != .stopped }
    package var isPrimary: Bool { running?.isPrimary ?? false }
}

/// An answering server.
package struct RunningServer: Sendable, Hashable, Codable {
    package enum Recovery: Sendable, Hashable, Codable {
        /// Not in recovery: a primary that accepts writes up to `position`.
        case primary(position: LSN)
        case standby(StandbyProgress)

        private enum CodingKeys: String, CodingKey { case primary, standby }
        private enum PrimaryCodingKeys: String, CodingKey { case position }
    }

    package var recovery: Recovery
    package var timeline: Timeline?
    /// As in `server_version_num`, e.g. 150018.
    package var version: Int
    package var postmasterStart: WallTime?
    /// PostgreSQL answers, but refuses this agent's login: the other values come from elsewhere.
    package var refusal: LoginRefusal?

    private enum CodingKeys: String, CodingKey { case recovery, timeline, version, postmasterStart, refusal }

    package init(recovery: Recovery, timeline: Timeline?, version: Int, postmasterStart: WallTime? = nil) {
        self.recovery = recovery
        self.timeline = timeline
        self.version = version
        self.postmasterStart = postmasterStart
    }

    package var isPrimary: Bool { if case .primary = recovery { true } else { false } }
    package var standby: StandbyProgress? { if case .standby(let progress) = recovery { progress } else { nil } }
    package var isStreaming: Bool { standby?.isStreaming ?? false }

    /// The position that counts in a leader race: written, or the larger of received and replayed.
    package var position: LSN {
        switch recovery {
        case .primary(let position): position
        case .standby(let progress): progress.position
        }
    }
}

/// How far a standby is.
package struct StandbyProgress: Sendable, Hashable, Codable {
    package var received: LSN?
    package var replayed: LSN
    /// `streaming`, `in archive recovery`, or nil when neither.
    package var replicationState: String?
    package var isStreaming: Bool { replicationState == "streaming" }
    /// Where the running server streams from, `host:port`; nil when it doesn't stream.
    package var upstream: Endpoint?
    package var isReplayPaused: Bool
    package var replayedTimestamp: WallTime?
    /// The newest position of the upstream the receiver heard of.
    package var latestUpstreamEnd: LSN?
    /// The end of the WAL in `pg_wal`, if that is beyond `replayed`. After a restart PostgreSQL reports no received LSN
    /// until it has replayed this WAL, although it has already confirmed it to the primary.
    package var endOfLocalWAL: LSN?

    private enum CodingKeys: String, CodingKey {
        case received, replayed, replicationState, upstream, isReplayPaused, replayedTimestamp, latestUpstreamEnd
        case endOfLocalWAL
    }

    package init(
        received: LSN?, replayed: LSN, replicationState: String? = nil, upstream: Endpoint? = nil,
        isReplayPaused: Bool = false, replayedTimestamp: WallTime? = nil, latestUpstreamEnd: LSN? = nil
    ) {
        self.received = received
        self.replayed = replayed
        self.replicationState = replicationState
        self.upstream = upstream
        self.isReplayPaused = isReplayPaused
        self.replayedTimestamp = replayedTimestamp
        self.latestUpstreamEnd = latestUpstreamEnd
    }

    package var position: LSN { max(received ?? .zero, replayed, endOfLocalWAL ?? .zero) }
}

/// How PostgreSQL is stopped.
package enum StopMode: String, Sendable, Hashable, Codable {
    case smart
    case fast
    /// Without a checkpoint: crash recovery follows.
    case immediate
}
