// One model server: its files, its process, its upstream and its replicas.

import PatroniClusterModel

/// A simulated server's index in `ModelPostgresServers.servers`.
package struct ServerID: Sendable, Hashable, CustomStringConvertible {
    package let index: Int
    package init(_ index: Int) { self.index = index }
    package var description: String { "server \(index)" }
}

/// The model's assumptions about PostgreSQL, the network and the application.
package struct ModelSettings: Sendable {
    /// The bytes per second that the application writes to each server that accepts writes.
    package var writeRate: UInt64 = 4096
    /// How many bytes of WAL the primary can write beyond what its standbys have confirmed. This is bounded because
    /// each client waits for its own commit, and the number of clients is limited.
    package var maximumUnconfirmedBytes: UInt64 = 64 * 1024
    /// The bytes per second at which a replica catches up.
    package var catchUpRate: UInt64 = 50_000_000
    /// wal_retrieve_retry_interval.
    package var walRetrieveRetryInterval: Duration = .seconds(5)
    /// wal_sender_timeout and wal_receiver_timeout.
    package var replicationTimeout: Duration = .seconds(60)
    /// wal_keep_size.
    package var walKeepSize: UInt64 = 128 << 20
    package var serverVersionNumber = 150_018
    /// Whether a restarted replica reports the end of its local WAL while it has no received LSN yet. Only an injected
    /// bug disables this.
    package var reportsEndOfLocalWAL = true

    package init() {}
}

/// The parts of a simulated data directory that the agent's decisions depend on.
package struct ModelDataDirectory: Sendable, Hashable {
    package var systemIdentifier: SystemIdentifier
    package var state: ControlState
    /// The start LSN of the latest checkpoint.
    package var checkpoint: LSN
    package var checkpointTimeline: Timeline
    /// A replica is consistent only after it has replayed up to this LSN.
    package var minimumRecoveryEnd = LSN.zero
    package var minimumRecoveryTimeline: Timeline?
    package var wal: ModelWAL
    package var replayed: LSN
    /// The highest timeline with a history file.
    package var newestTimelineWithHistoryFile: Timeline
    /// Whether the directory has a `backup_label` file. Such a directory needs a normal start and cannot be recovered
    /// in single-user mode.
    package var hasBackupLabel = false
    /// Stands for the agent's marker file. Until that replay has ended, the comparison reads the WAL instead of `pg_control`.
    var isReplayingAsFormerPrimary = false
}

package enum ServerRole: Sendable, Hashable {
    case primary
    case standby(of: ServerID?)
}

/// The state of the server's process.
package enum ServerPhase: Sendable, Hashable {
    case stopped
    /// The server is starting up or running crash recovery.
    case starting(asPrimary: Bool, until: Int64)
    /// A replica that is not consistent yet. It streams but accepts no connections.
    case recoveringUntilConsistent
    case standby
    case promoting(until: Int64)
    case primary
    /// New connections are refused. If `wasPrimary` is true, the server first writes a checkpoint.
    case stopping(wasPrimary: Bool, until: Int64)
    /// The shutdown checkpoint is written, and the server is waiting for all streaming replicas to receive it.
    case waitingForWALSendersToFinish

    /// Whether a server in this phase accepts connections, unless it is waiting for a snapshot.
    package var acceptsConnections: Bool {
        switch self {
        case .standby, .promoting, .primary: true
        case .stopped, .starting, .recoveringUntilConsistent, .stopping, .waitingForWALSendersToFinish: false
        }
    }

    var hasSenders: Bool {
        switch self {
        case .standby, .promoting, .primary, .waitingForWALSendersToFinish: true
        case .stopping(let wasPrimary, _): wasPrimary
        case .stopped, .starting, .recoveringUntilConsistent: false
        }
    }

    var hasReceiver: Bool {
        switch self {
        case .standby, .recoveringUntilConsistent: true
        case .stopped, .starting, .promoting, .primary, .stopping, .waitingForWALSendersToFinish: false
        }
    }
}

/// The replica's end of a replication connection.
struct ModelWALReceiver: Sendable {
    enum State: Sendable, Equatable {
        /// Not connected. The first attempt is at `firstTry`, and others follow at regular intervals.
        case idle(firstTry: Int64)
        case connected(number: Int, lastHeard: Int64)
    }
    var state = State.idle(firstTry: 0)
    /// WAL that arrived while the server was frozen. It is read as soon as the server resumes.
    var bufferedWAL: ModelWAL?
    /// Whether any WAL has arrived since the server started.
    var hasReceivedWALSinceStart = false

    var connectionNumber: Int? { if case .connected(let number, _) = state { number } else { nil } }
}

/// The upstream's end of a replication connection, which is a row of pg_stat_replication.
struct ModelWALSender: Sendable {
    var replicaIndex: Int
    var connectionNumber: Int
    var flushed: LSN
    var replayed: LSN
    var lastReply: Int64
    /// Whether the state is `streaming` rather than `catchup`.
    var isStreaming: Bool

    /// Records feedback from the replica.
    mutating func recordFeedback(_ heard: LSN, _ replayed: LSN, at now: Int64) {
        lastReply = now
        flushed = max(flushed, heard)
        self.replayed = max(self.replayed, min(replayed, heard))
    }
}

struct ModelSlot: Sendable {
    var name: String
    /// The server that streams through this slot.
    var consumerServerIndex: Int?
    var restartLSN: LSN
}

package struct ModelServer: Sendable {
    package let name: MemberName
    package let endpoint: Endpoint
    package internal(set) var files: ModelDataDirectory?
    /// Whether the directory contains an incomplete base backup.
    package internal(set) var hasIncompleteBaseBackup = false
    package internal(set) var phase = ServerPhase.stopped
    /// Whether the server is frozen, either by SIGSTOP or because its whole host is frozen. A frozen server does
    /// nothing and does not respond.
    package internal(set) var isFrozen = false
    /// Whether the disk is stalled, so that nothing can be written.
    package internal(set) var isDiskStalled = false
    /// The bytes per second that the WAL receiver can write, or nil for no limit. At zero it also sends no feedback.
    var receptionRate: UInt64?
    /// The LSN that the replica reports as replayed while replay is stalled.
    var replayStalledAt: LSN?
    /// Whether the replica has replayed no complete snapshot of the running transactions since its start. It streams
    /// and can be promoted, but accepts no connections.
    package internal(set) var isAwaitingSnapshot = false
    /// The timeline ID that the agent reserved for the promotion in progress.
    var claimedTimeline: Timeline?
    package internal(set) var upstream: ServerID?
    /// A stop request that arrived while the server was frozen or its disk was stalled. It takes effect when the server
    /// can run again.
    var pendingStop: StopMode?
    /// The ID of the promotion that made this server a primary, or nil if its WAL came from another server.
    var ownPromotionID: ModelPromotionID?
    /// When the postmaster was started.
    package internal(set) var startedAt: Int64 = 0
    /// The number of starts, which distinguishes one run of the server from the next.
    package internal(set) var startCount = 0

    /// The configured synchronous_standby_names, which queries report immediately. Commits start using the new value
    /// shortly afterwards.
    var synchronousStandbyNames: String?
    var syncRule = ModelSyncRule.noStandbys
    var pendingSyncRule: (rule: ModelSyncRule, at: Int64)?
    /// Whether commits wait for synchronous standbys at all. Only the checkpointer changes this, when it rereads the
    /// configuration at `checkpointerReloadAt`.
    var commitsWaitForStandbys = false
    var checkpointerReloadAt: Int64?

    /// Whether the commits that this server acknowledges must survive a failover. It is set when the server becomes the
    /// leader in synchronous mode.
    var hasDurabilityGuarantee = false

    var receiver = ModelWALReceiver()
    var senders: [ModelWALSender] = []
    var slots: [ModelSlot] = []
    var oldestRetainedLSN = LSN.zero
    var lsnHistory: ModelLSNHistory

    init(name: MemberName, endpoint: Endpoint) {
        self.name = name
        self.endpoint = endpoint
        lsnHistory = ModelLSNHistory(at: 0, .zero)
    }

    package var walEnd: LSN { files?.wal.end ?? .zero }
    /// The newest timeline that the server has seen.
    var newestTimeline: Timeline { files.map { max($0.newestTimelineWithHistoryFile, $0.wal.timeline) } ?? Timeline(1) }
    package var hasPostmaster: Bool { phase != .stopped }
    package var acceptsConnections: Bool { phase.acceptsConnections && !isAwaitingSnapshot }
    /// Whether the server can write to its disk.
    var canWriteToDisk: Bool { !isFrozen && !isDiskStalled }

    // These methods mutate the server in place, because LSNs change at every step and copying a server is expensive.

    mutating func appendWAL(upTo end: LSN, at now: Int64) {
        files?.wal.extend(to: end)
        lsnHistory.record(at: now, end)
    }

    mutating func receive(_ log: ModelWAL, upTo end: LSN) {
        files?.wal.copyWAL(from: log, upTo: end)
        receiver.hasReceivedWALSinceStart = true
    }

    /// Replays the received WAL. Returns false if nothing can be replayed.
    mutating func replay() -> Bool {
        guard canWriteToDisk, let replayed = files?.replayed else { return false }
        let end = walEnd
        guard end >= replayed else { return false }
        files?.replayed = end
        return true
    }
}

/// An operation that PostgreSQL would reject.
package struct ModelFailure: Error, Sendable, Equatable, CustomStringConvertible {
    package var explanation: String
    init(_ explanation: String) { self.explanation = explanation }
    package var description: String { explanation }
}
