// What this member knows about itself at one moment: the only source of health checks.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniSupport
import Synchronization

/// An immutable picture, published by the agent after every look and every turn. It says when the next turn is due, so
/// that a hung loop turns health checks negative by itself.
package struct StatusSnapshot: Sendable, Hashable {
    package var name: MemberName
    package var scope: String
    /// Patroni's version that this program stands for, for `patroni.version` and metrics.
    package var version: String
    /// This program's own version.
    package var program: ProgramVersion?

    // MARK: PostgreSQL

    /// What the agent believes the server is doing.
    package var state: MemberState
    /// The role as the agent knows it; SQL's answer counts more when there is one (API-055, API-068).
    package var role: MemberRole
    /// What the last look found.
    package var server: ServerStatus
    /// When ``server`` was looked at.
    package var serverSeen: Moment
    /// The last timeline shared with the cluster, when this member's next one has the cluster's number and is another.
    package var sharedTimeline: Timeline?
    package var walSenders: [WalSender]
    package var systemIdentifier: SystemIdentifier?
    package var pendingRestartReason: JSONObject?
    /// Why a slot that this member should have is missing or unusable, by slot name.
    package var slotProblems: [String: String] = [:]
    package var scheduledRestart: ScheduledRestart?
    package var conditions = ServerConditions()

    // MARK: the cluster

    /// The last view of the store; nil: there is none, or the store can't be reached (API-046).
    package var cluster: Cluster?
    package var settings: ClusterSettings
    /// Seconds since 1970 (API-081).
    package var dcsLastSeen: Int64
    /// What the last known `failsafe` key says; nil when it holds no map (API-064).
    package var failsafeMembers: [MemberName: String]?
    /// Until then a primary goes on without the store: this one, or one that asked this member (API-080).
    package var failsafeUntil: Moment?
    /// The primary that last asked this member, if that was another member.
    package var failsafeLeader: MemberName?

    // MARK: this member

    /// The effective tags, as published.
    package var tags: Tags
    /// This member is the leader until then: ttl after the start of the last successful renewal (API-052).
    package var leaderUntil: Moment?
    /// When the next turn of the loop is due at the latest (API-056).
    package var nextTurn: Moment
    package var hasWatchdogFailed: Bool
    /// Records waiting to be logged; shown when more than two (API-088).
    package var logQueueSize: Int
    package var logRecordsLost: Int
    package var sealing = SealingCounts()
    /// Members of a Citus cluster's other groups, at its coordinator (API-027).
    package var neighbours: [Member] = []
    /// What this member had alone when its data were last thrown away.
    package var loss: LostTail?
    /// Set if another agent has recently used this member's name.
    package var duplicateWarning: String?
    /// The last cluster with a leader that was read, however long ago.
    package var lastCluster: Cluster?

    /// Counts since the agent's start.
    package struct SealingCounts: Sendable, Hashable {
        /// This member took over from a silent leader.
        package var takeovers: Int64 = 0
        /// PostgreSQL was suspended, because neither enough standbys nor the store answered.
        package var holds: Int64 = 0
        package init() {}
    }

    package init(
        name: MemberName, scope: String, version: String, state: MemberState = .stopped,
        role: MemberRole = .uninitialized, server: ServerStatus = .stopped, serverSeen: Moment,
        sharedTimeline: Timeline? = nil, walSenders: [WalSender] = [], systemIdentifier: SystemIdentifier? = nil,
        pendingRestartReason: JSONObject? = nil, scheduledRestart: ScheduledRestart? = nil, cluster: Cluster? = nil,
        settings: ClusterSettings = ClusterSettings(), dcsLastSeen: Int64 = 0,
        failsafeMembers: [MemberName: String]? = [:], failsafeUntil: Moment? = nil, tags: Tags = Tags(),
        leaderUntil: Moment? = nil, nextTurn: Moment, hasWatchdogFailed: Bool = false, logQueueSize: Int = 0,
        logRecordsLost: Int = 0
    ) {
        self.name = name
        self.scope = scope
        self.version = version
        self.state = state
        self.role = role
        self.server = server
        self.serverSeen = serverSeen
        self.sharedTimeline = sharedTimeline
        self.walSenders = walSenders
        self.systemIdentifier = systemIdentifier
        self.pendingRestartReason = pendingRestartReason
        self.scheduledRestart = scheduledRestart
        self.cluster = cluster
        self.settings = settings
        self.dcsLastSeen = dcsLastSeen
        self.failsafeMembers = failsafeMembers
        self.failsafeUntil = failsafeUntil
        self.tags = tags
        self.leaderUntil = leaderUntil
        self.nextTurn = nextTurn
        self.hasWatchdogFailed = hasWatchdogFailed
        self.logQueueSize = logQueueSize
        self.logRecordsLost = logRecordsLost
    }

    package func isFailsafeActive(at now: Moment) -> Bool { failsafeUntil.map { now < $0 } ?? false }
    package func isLeader(at now: Moment) -> Bool { leaderUntil.map { now < $0 } ?? false }

    /// The loop runs, even if a silent store delays it: `ttl` allows for that. What a stuck loop once believed counts no
    /// more.
    package func isCurrent(at now: Moment) -> Bool { now < nextTurn + settings.ttl }
}

/// Passes the agent's snapshots to the REST API; neither waits for the other.
package final class StatusHolder: Sendable {
    private struct Board {
        var snapshot: StatusSnapshot
        var number = 0
    }

    private let board: Mutex<Board>
    /// The REST API, which answers from here. It needs the agent to exist first.
    private let service = Mutex<(any StatusService)?>(nil)

    package init(_ first: StatusSnapshot) { board = Mutex(Board(snapshot: first)) }

    package var current: StatusSnapshot { board.withLock { $0.snapshot } }
    /// Grows with every change, so that pages made from a snapshot can be kept until then.
    package var number: Int { board.withLock { $0.number } }

    package func use(_ service: any StatusService) { self.service.withLock { $0 = service } }

    /// The REST API takes over changed settings; the reason when it keeps its old ones.
    package func follow(_ settings: RestAPISettings) async -> String? {
        let service = service.withLock { $0 }
        return await service?.follow(settings)
    }

    package func publish(_ snapshot: StatusSnapshot) {
        board.withLock { board in
            board.snapshot = snapshot
            board.number += 1
        }
    }

    /// A turn has begun: the loop runs, even if this turn waits for the store before it has news.
    package func expectTurn(by moment: Moment) {
        board.withLock { board in
            board.snapshot.nextTurn = moment
            board.number += 1
        }
    }
}
