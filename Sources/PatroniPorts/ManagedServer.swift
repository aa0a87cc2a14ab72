// What the agent needs of its PostgreSQL. The real one is LocalDatabase; a simulator has its own.

import PatroniConfiguration
import PatroniCore

/// One member's PostgreSQL: looked at every turn, changed only by jobs.
///
/// Nothing here waits longer than its deadline, except the long tasks, which end at once when their task is cancelled.
///
/// Every change asks ``Permission/current`` right before it happens. Long tasks ask again: one that has started a primary too
/// late stops it. `ServerContract` in the tests holds all servers to that.
package protocol ManagedServer: UpgradableServer {
    /// The state of the data directory and the server. A standby on another timeline than `leaderTimeline` looks twice.
    func look(leaderTimeline: Timeline?, by deadline: Moment) async -> ServerLook
    /// The final check before an unresponsive primary is killed. Normally takes a fraction of the time until `deadline`.
    func checkLiveness(by deadline: Moment) async -> Liveness
    /// How the server is, for the REST API: asked on a connection of its own, so that no other work delays it.
    func read(leaderTimeline: Timeline?, by deadline: Moment) async -> ServerReading
    /// Does a new client's write get through? Nil: the server is no primary.
    func tryWriting(_ kind: WriteTrialKind, by deadline: Moment) async -> WriteReport?
    /// Yields when a turn may find something new: a watched postmaster has ended, or slots were made.
    var exits: AsyncStream<Void> { get }

    // Long tasks; each is the body of a ``Job``.
    func bootstrap(_ settings: BootstrapSettings) async throws(JobFailure)
    /// Moves the files of a failed bootstrap out of the way, never deleting them (HA-055).
    func setAsideFailedBootstrap() async
    /// Fills the data directory; without a source only by methods that need none.
    func clone(from source: Member?) async throws(JobFailure)
    /// Fills the data directory from the primary of another cluster (HA-057).
    func clone(from remote: RemoteSource) async throws(JobFailure)
    /// Is there a replica method that needs only a backup (HA-065)?
    func canCloneWithoutLeader() async -> Bool
    /// Before the stopped server's data are removed: names what it has committed and `leader` lacks, and keeps that WAL.
    func keepLoss(comparedWith leader: Upstream) async
    /// What this member has lost so far, the newest first.
    func losses(by deadline: Moment) async -> [LostTail]
    /// The same transaction by transaction, as far as their WAL was kept.
    func lostChanges(by deadline: Moment) async -> [LostChanges]
    func removeDataDirectory() async throws(JobFailure)
    func start(_ start: ServerStart, timeout: Duration) async throws(JobFailure)
    func stop(_ mode: StopMode, by deadline: Moment?) async throws(JobFailure)
    func checkpoint(by deadline: Moment) async throws(JobFailure)
    /// Ends when PostgreSQL accepts writes. Once PostgreSQL was `told`, the promotion can't be cancelled: afterwards the
    /// server is a primary, or it has been stopped. It begins the claimed timeline, or a newer one where the archive has
    /// more.
    func promote(_ claim: TimelineClaim, by deadline: Moment, told: @Sendable () async -> Void) async throws(JobFailure)
    func divergence(from leader: Member) async -> Divergence
    func rewind(from leader: Member) async -> RewindOutcome
    /// The same with the primary of the cluster that this standby cluster follows (HA-229).
    func divergence(from remote: RemoteSource) async -> Divergence
    func rewind(from remote: RemoteSource) async -> RewindOutcome

    /// Does the running standby follow `upstream`?
    func compare(with upstream: Upstream, by deadline: Moment) async -> UpstreamState
    func follow(_ upstream: Upstream, restart: Bool) async throws(JobFailure)
    /// Resumes replay that PostgreSQL itself has paused, because its settings are lower than the primary's (HA-137).
    func resumeReplay(by deadline: Moment) async
    /// Fills the data directory with a base backup of `leader`, whatever methods are configured (HA-159).
    func cloneByBaseBackup(of leader: Member) async throws(JobFailure)
    /// Makes a waiting WAL receiver try again now.
    func nudge() async
    /// Asks the upstream why this standby gets no WAL; nil when it would send, or when the reason can't be found out.
    func streamObstacle(from upstream: Upstream, by deadline: Moment) async -> StreamObstacle?

    /// Suspends PostgreSQL: it accepts and acknowledges nothing.
    func hold() async
    /// Resumes PostgreSQL, unless `end` has passed right before: a member that woke up late may not lead any more. Returns
    /// whether PostgreSQL runs again.
    func goOn(before end: Moment?) async -> Bool
    /// Whether a process of the suspended server is running, because another program has sent it SIGCONT.
    func hasRunningProcesses() async -> Bool
    /// Ends the WAL receiver. When this returns, no WAL is received or confirmed until the next order.
    func endReceiver(by deadline: Moment) async throws(JobFailure)
    /// Does this member's PostgreSQL show any sign of life, even by an error?
    func answers(_ member: Member, by deadline: Moment) async -> Bool

    /// The end of the WAL, once `pg_control` says that the server is shut down, which is before the postmaster has ended; nil
    /// until then (HA-013, HA-320).
    func shutdownCheckpoint(by deadline: Moment) async -> ShutdownCheckpoint?
    /// Takes logical slots over from the primary: stops, puts them in place, starts again (HA-271).
    func copySlots(_ names: [String], from leader: Member, following upstream: Upstream) async throws(JobFailure)
    /// Is archiving on, with a command?
    func isArchiving(by deadline: Moment) async -> Bool
    /// Archives the WAL segment that a clean shutdown has left unfinished (HA-407).
    func archiveShutdownSegment(by deadline: Moment) async throws(JobFailure)
    /// New settings from the file or the store: writes files, reloads, and tells what needs a restart.
    func apply(_ settings: PostgresSettings, cluster: ClusterSettings, force: Bool) async
    /// Creates and drops replication slots for the members of `cluster`.
    func arrangeSlots(_ wanted: SlotWishes, by deadline: Moment) async
    /// What synchronous replication is doing; nil on a standby and when the server doesn't answer.
    func synchronousStatus(by deadline: Moment) async -> SynchronousStatus?
    /// Sets `synchronous_standby_names`. When the server runs and there are names, returns only after commits have been seen
    /// to wait for them, and throws otherwise.
    func setSynchronousNames(_ names: SynchronousStandbyNames, by deadline: Moment) async throws(JobFailure)
    /// One of the server's parameters, with everything that sets it; nil: no answer, or no such parameter.
    func parameter(_ name: String, by deadline: Moment) async -> ParameterReading?

    /// The history of the current timeline, from the server's own file; nil on timeline 1 or when unreadable.
    func history(of timeline: Timeline, by deadline: Moment) async -> TimelineHistory?
}

/// Defaults for a server with one way to be copied, whose replay is never paused.
extension ManagedServer {
    package func parameter(_ name: String, by deadline: Moment) async -> ParameterReading? { nil }
    package func tryWriting(_ kind: WriteTrialKind, by deadline: Moment) async -> WriteReport? { nil }
    package func checkLiveness(by deadline: Moment) async -> Liveness { .noSign }
    package func resumeReplay(by deadline: Moment) async {}
    package func keepLoss(comparedWith leader: Upstream) async {}
    package func losses(by deadline: Moment) async -> [LostTail] { [] }
    package func lostChanges(by deadline: Moment) async -> [LostChanges] { [] }
    package func hold() async {}
    package func hasRunningProcesses() async -> Bool { false }
    package func goOn(before end: Moment?) async -> Bool { true }
    package func endReceiver(by deadline: Moment) async throws(JobFailure) { try await follow(.nobody, restart: false) }
    package func answers(_ member: Member, by deadline: Moment) async -> Bool { true }
    package func streamObstacle(from upstream: Upstream, by deadline: Moment) async -> StreamObstacle? { nil }
    package func cloneByBaseBackup(of leader: Member) async throws(JobFailure) { try await clone(from: leader) }
}

/// Defaults for a server without a remote cluster.
extension ManagedServer {
    package func clone(from remote: RemoteSource) async throws(JobFailure) {
        throw JobFailure("there is no remote cluster")
    }
    package func canCloneWithoutLeader() async -> Bool { false }
    package func divergence(from remote: RemoteSource) async -> Divergence { .unknown("there is no remote cluster") }
    package func rewind(from remote: RemoteSource) async -> RewindOutcome { .notNow("there is no remote cluster") }
    package func copySlots(
        _ names: [String], from leader: Member, following upstream: Upstream
    ) async throws(JobFailure) { throw JobFailure("logical slots can't be copied here") }
    package func isArchiving(by deadline: Moment) async -> Bool { false }
    package func archiveShutdownSegment(by deadline: Moment) async throws(JobFailure) {}
}

/// The result of one look.
package struct ServerLook: Sendable {
    package var directory: DataDirectory
    package var status: ServerStatus
    /// Positions of this server's slots, for the status key.
    package var slots: [String: LSN]
    /// Logical slots that this standby has yet to copy.
    package var missingSlots: [String]
    /// Why a slot that this member should have is missing or unusable, by slot name.
    package var slotProblems: [String: String] = [:]
    /// GUC → {old_value, new_value} of settings that wait for a restart (CFG-277).
    package var pendingRestart: JSONObject
    /// Where the running server's timeline began, by its own history file; nil on timeline 1 and when it can't be read.
    package var beginning: TimelineHistory.Row?
    /// The address at which others reach the running server, while the configuration names another one for its next start.
    package var connectAddress: Endpoint?
    /// An agent that was killed has left a new database, and whether it counts is for the store to say.
    package var convertedDatabase: SystemIdentifier?
    /// A copy of the cluster from before a major upgrade is waiting for its deletion.
    package var hasRetiredCopy = false
    /// The postmaster received a promotion request, possibly from an earlier agent, and has not been seen as a primary since.
    package var hasPromotionRequest = false
    /// This agent or an earlier one has suspended the postmaster.
    package var isSuspended = false
    package var conditions = ServerConditions()

    package init(
        directory: DataDirectory, status: ServerStatus, slots: [String: LSN] = [:],
        missingSlots: [String] = [],
        pendingRestart: JSONObject = JSONObject(), beginning: TimelineHistory.Row? = nil,
        connectAddress: Endpoint? = nil, convertedDatabase: SystemIdentifier? = nil
    ) {
        self.connectAddress = connectAddress
        self.convertedDatabase = convertedDatabase
        self.directory = directory
        self.status = status
        self.beginning = beginning
        self.slots = slots
        self.missingSlots = missingSlots
        self.pendingRestart = pendingRestart
    }

    /// The server is a primary, or it doesn't answer and was one by its files.
    package var mayBeWritable: Bool {
        guard case .unresponsive = status, case .holds(let control) = directory else { return status.isPrimary }
        return control.state.wasPrimary
    }

    /// The server has been promoted, and its latest checkpoint is older than that.
    package var awaitsCheckpoint: Bool {
        guard case .holds(let control) = directory, let running = status.running, running.isPrimary,
            let timeline = running.timeline, let checkpointed = control.timeline
        else { return false }
        return checkpointed < timeline
    }
}

/// The role in which the server starts.
package enum ServerStart: Sendable {
    case primary
    case standby(Upstream)
}

/// The server to stream from, with its address.
package enum Upstream: Sendable, Equatable {
    case nobody
    case member(Member)
    case remote(RemoteSource)

    package init(member: Member?) { self = member.map(Upstream.member) ?? .nobody }
    package var member: Member? { if case .member(let member) = self { member } else { nil } }
}

/// Everything that decides which slots there should be.
package struct SlotWishes: Sendable {
    package var cluster: Cluster
    package var me: MemberName
    package var tags: Tags
    package var settings: ClusterSettings
    package var isLeader: Bool
    /// There is a leader, and if it is this member, it has been promoted (HA-280).
    package var mayCleanHorizons: Bool

    package init(
        cluster: Cluster, me: MemberName, tags: Tags, settings: ClusterSettings, isLeader: Bool, mayCleanHorizons: Bool
    ) {
        self.cluster = cluster
        self.me = me
        self.tags = tags
        self.settings = settings
        self.isLeader = isLeader
        self.mayCleanHorizons = mayCleanHorizons
    }
}

/// A long task failed; one line for the operator.
package struct JobFailure: Error, Sendable, Equatable, CustomStringConvertible {
    package var explanation: String
    package init(_ explanation: String) { self.explanation = explanation }
    package var description: String { explanation }
}
