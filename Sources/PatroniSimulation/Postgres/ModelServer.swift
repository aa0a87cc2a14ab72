// One model server: its files, its process, its upstream and its standbys.

import PatroniClusterModel

/// A server's index in its fleet.
package struct ServerID: Sendable, Hashable, CustomStringConvertible {
    package let index: Int
    package init(_ index: Int) { self.index = index }
    package var description: String { "server \(index)" }
}

/// The model's assumptions about PostgreSQL, the network and the application.
package struct ModelSettings: Sendable {
    /// Bytes a second that the application writes to each server that accepts writes.
    package var writeRate: UInt64 = 4096
    /// How far writes run ahead of confirmations: each client waits for its own commit, and their number is limited.
    package var window: UInt64 = 64 * 1024
    /// Bytes a second at which a standby catches up.
    package var bandwidth: UInt64 = 50_000_000
    /// wal_retrieve_retry_interval.
    package var retryInterval: Duration = .seconds(5)
    /// wal_sender_timeout and wal_receiver_timeout.
    package var silenceLimit: Duration = .seconds(60)
    /// wal_keep_size.
    package var keptLog: UInt64 = 128 << 20
    package var version = 150_018
    /// The status of a replica without a received LSN includes the end of its `pg_wal`.
    package var scansLocalWAL = true

    package init() {}
}

/// The data directory's content, as far as decisions depend on it.
package struct ModelFiles: Sendable, Hashable {
    package var identifier: SystemIdentifier
    package var state: ControlState
    /// The latest checkpoint: where it begins, and its timeline.
    package var checkpoint: LSN
    package var checkpointTimeline: Timeline
    /// A standby is consistent only after it has replayed up to here.
    package var minimumRecoveryEnd = LSN.zero
    package var minimumRecoveryTimeline: Timeline?
    package var log: ModelLog
    package var replayed: LSN
    /// The highest timeline with a history file.
    package var knownTimeline: Timeline
    /// A copy with a backup label: only an ordinary start knows where its replay has to begin.
    package var hasBackupLabel = false
}

package enum ServerRole: Sendable, Hashable {
    case primary
    case standby(of: ServerID?)
}

/// The state of the server's process.
package enum ServerPhase: Sendable, Hashable {
    case stopped
    /// Crash recovery, or the time that any start takes.
    case starting(asPrimary: Bool, until: Int64)
    /// A standby that is not consistent yet: it streams, but accepts no connections.
    case recovering
    case standby
    case promoting(until: Int64)
    case primary
    /// New connections are refused; with `wasPrimary` the server writes a checkpoint first.
    case stopping(wasPrimary: Bool, until: Int64)
    /// The shutdown checkpoint is written, and all streaming standbys have to receive it.
    case waitingForSenders

    /// Whether the server accepts connections.
    package var isOpen: Bool {
        switch self {
        case .standby, .promoting, .primary: true
        case .stopped, .starting, .recovering, .stopping, .waitingForSenders: false
        }
    }

    var hasSenders: Bool {
        switch self {
        case .standby, .promoting, .primary, .waitingForSenders: true
        case .stopping(let wasPrimary, _): wasPrimary
        case .stopped, .starting, .recovering: false
        }
    }

    var hasReceiver: Bool {
        switch self {
        case .standby, .recovering: true
        case .stopped, .starting, .promoting, .primary, .stopping, .waitingForSenders: false
        }
    }
}

/// A standby's end of a connection.
struct ModelReceiver: Sendable {
    enum State: Sendable, Equatable {
        /// The first attempt is at this moment; others follow at regular intervals.
        case idle(firstTry: Int64)
        case connected(number: Int, lastHeard: Int64)
    }
    var state = State.idle(firstTry: 0)
    /// WAL that arrived while the server stood still: it is read as soon as the server runs again.
    var unread: ModelLog?
    /// Whether WAL has arrived since the server's start.
    var hasReceived = false

    var connection: Int? { if case .connected(let number, _) = state { number } else { nil } }
}

/// The upstream's end of a connection: a row of pg_stat_replication.
struct ModelSender: Sendable {
    var standby: Int
    var number: Int
    var flushed: LSN
    var replayed: LSN
    var lastReply: Int64
    /// `streaming` rather than `catchup`.
    var isStreaming: Bool

    /// Takes in a reply of the standby.
    mutating func hear(_ heard: LSN, _ replayed: LSN, at now: Int64) {
        lastReply = now
        flushed = max(flushed, heard)
        self.replayed = max(self.replayed, min(replayed, heard))
    }
}

struct ModelSlot: Sendable {
    var name: String
    /// The server that streams through it.
    var owner: Int?
    var restart: LSN
}

package struct ModelServer: Sendable {
    package let name: MemberName
    package let endpoint: Endpoint
    package internal(set) var files: ModelFiles?
    /// The directory holds an unfinished copy.
    package internal(set) var hasDebris = false
    package internal(set) var phase = ServerPhase.stopped
    /// SIGSTOP, or a machine that stands still: the server does nothing and doesn't answer.
    package internal(set) var isFrozen = false
    /// Nothing can be written.
    package internal(set) var isDiskStalled = false
    /// While replay is stalled: the LSN that the replica reports as replayed.
    var replayStalledAt: LSN?
    /// The new timeline of the current promotion.
    var claimed: Timeline?
    package internal(set) var upstream: ServerID?
    /// A stop order that takes effect when the server runs again.
    var ordered: StopMode?
    /// The branch that this server writes as a primary; nil: another server has written its WAL.
    var ownWriter: ModelWriter?
    /// When the postmaster was started.
    package internal(set) var started: Int64 = 0
    /// Grows with every start, to tell one run of the server from the next.
    package internal(set) var starts = 0

    /// The configured names, which reports show as in force; the rule itself follows a moment later.
    var names: String?
    var rule = ModelSyncRule.nobody
    var coming: (rule: ModelSyncRule, at: Int64)?
    /// Whether commits wait at all. Only the checkpointer changes it, when it reads the configuration at this moment.
    var commitsWait = false
    var checkpointerReads: Int64?

    /// The cluster's present or former synchronous leader: the commits that it acknowledges are promised.
    var isSynchronous = false

    var receiver = ModelReceiver()
    var senders: [ModelSender] = []
    var slots: [ModelSlot] = []
    var keptFrom = LSN.zero
    var track: ModelTrack

    init(name: MemberName, endpoint: Endpoint) {
        self.name = name
        self.endpoint = endpoint
        track = ModelTrack(at: 0, .zero)
    }

    package var end: LSN { files?.log.end ?? .zero }
    /// The newest timeline that the server has heard of.
    var newestTimeline: Timeline { files.map { max($0.knownTimeline, $0.log.timeline) } ?? Timeline(1) }
    package var hasPostmaster: Bool { phase != .stopped }
    /// Whether the server can write to its disk.
    var isWorking: Bool { !isFrozen && !isDiskStalled }

    // These methods change the server in place: WAL positions change with every step, and copying a server is
    // expensive.

    mutating func append(upTo end: LSN, at now: Int64) {
        files?.log.extend(to: end)
        track.note(at: now, end)
    }

    mutating func take(_ log: ModelLog, upTo end: LSN) {
        files?.log.take(log, upTo: end)
        receiver.hasReceived = true
    }

    /// False when nothing can be replayed.
    mutating func replay() -> Bool {
        guard isWorking, let replayed = files?.replayed else { return false }
        let end = end
        guard end >= replayed else { return false }
        files?.replayed = end
        return true
    }
}

/// An operation that PostgreSQL would refuse.
package struct ModelFailure: Error, Sendable, Equatable, CustomStringConvertible {
    package var explanation: String
    init(_ explanation: String) { self.explanation = explanation }
    package var description: String { explanation }
}
