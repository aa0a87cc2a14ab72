// Everything this member knows at one moment. Built by the shell, read by the rules, nothing else goes in.

import PatroniClusterModel
import PatroniSupport

/// The store, the server and the settings as seen before anything is decided.
package struct Observation: Sendable, Hashable, Codable {
    package var now: Moment
    package var wallTime: WallTime
    package var me: MemberName
    package var tags: Tags
    package var settings: ClusterSettings
    package var store: StoreView
    /// The last view that had a leader: member keys expire together with the leader key, and a race among the remaining
    /// members would leave some out (HA-383).
    package var lastClusterWithLeader: Cluster?
    package var directory: DataDirectory
    package var server: ServerStatus
    /// Where the running server's timeline began, by its own history file; nil on timeline 1 and when it can't be read.
    package var ownBeginning: TimelineHistory.Row?
    /// The long task that is under way, if any. There is never more than one.
    package var job: JobUnderway?
    package var lease: Lease
    /// This member has a `bootstrap` section and may create the cluster (CFG-122).
    package var mayBootstrap: Bool
    /// A configured replica method needs no running member, only a backup (HA-065).
    package var mayCloneWithoutLeader: Bool
    /// Permanent logical slots that this standby has yet to copy from the primary (HA-273).
    package var missingSlots: [String]
    /// Why the upstream has sent nothing to this standby for a while, as far as is known.
    package var streamObstacle: StreamObstacle?
    /// Why the watchdog that is required for leading can't be used; nil: it can, or none is required.
    package var watchdogProblem: String?
    /// The operating system asked the agent to end.
    package var isShuttingDown: Bool
    package var failsafe: FailsafeView
    package var sealing = SealingView()
    /// Set while another agent has this member's name, or might have.
    package var nameConflict: NameConflict?
    /// Set from a restore of the DCS until a leader has rewritten its keys.
    package var rollback: DCSRollback?
    /// True if the running postmaster received a promotion request and has not been seen as a primary since.
    package var hasPromotionRequest: Bool?
    /// Since when the agent has kept PostgreSQL suspended.
    package var suspendedSince: Moment?

    private enum CodingKeys: String, CodingKey {
        case now, wallTime, me, tags, settings, store, lastClusterWithLeader, directory, server, ownBeginning, job
        case lease, mayBootstrap, mayCloneWithoutLeader, missingSlots, streamObstacle, watchdogProblem, isShuttingDown
        case failsafe, sealing, nameConflict, rollback, hasPromotionRequest, suspendedSince
    }

    package init(
        now: Moment, wallTime: WallTime, me: MemberName, tags: Tags = Tags(),
        settings: ClusterSettings = ClusterSettings(), store: StoreView, lastClusterWithLeader: Cluster? = nil,
        directory: DataDirectory, server: ServerStatus, ownBeginning: TimelineHistory.Row? = nil,
        job: JobUnderway? = nil,
        lease: Lease = .none,
        mayBootstrap: Bool = true, mayCloneWithoutLeader: Bool = false, missingSlots: [String] = [],
        isShuttingDown: Bool = false, failsafe: FailsafeView = FailsafeView()
    ) {
        self.now = now
        self.wallTime = wallTime
        self.me = me
        self.tags = tags
        self.settings = settings
        self.store = store
        self.lastClusterWithLeader = lastClusterWithLeader
        self.directory = directory
        self.server = server
        self.ownBeginning = ownBeginning
        self.job = job
        self.lease = lease
        self.mayBootstrap = mayBootstrap
        self.mayCloneWithoutLeader = mayCloneWithoutLeader
        self.missingSlots = missingSlots
        self.isShuttingDown = isShuttingDown
        self.failsafe = failsafe
    }
}

/// What the store said this turn.
package enum StoreView: Sendable, Hashable, Codable {
    /// Indirect: a turn hands its observation on dozens of times, and a whole cluster is a lot to copy.
    indirect case cluster(Cluster)
    /// The store gave no answer, which says nothing about the leader.
    case silent(StoreFailure)

    private enum CodingKeys: String, CodingKey { case cluster, silent }
}

/// Until when this member may believe that it holds the leader key. Counted from before the renewal was sent, so it
/// always ends before the store's own count does (HA-382).
package enum Lease: Sendable, Hashable, Codable {
    case none
    case held(until: Moment)

    private enum CodingKeys: String, CodingKey { case none, held }
    private enum HeldCodingKeys: String, CodingKey { case until }

    package func isValid(at now: Moment) -> Bool {
        if case .held(let until) = self { now < until } else { false }
    }
}

/// A long task that runs beside the turns.
package struct JobUnderway: Sendable, Hashable, Codable {
    package var job: Job
    package var since: Moment
    /// The task can't be undone any more (a promotion that PostgreSQL has been told of).
    package var isPastReturn: Bool

    private enum CodingKeys: String, CodingKey { case job, since, isPastReturn }

    package init(job: Job, since: Moment, isPastReturn: Bool = false) {
        self.job = job
        self.since = since
        self.isPastReturn = isPastReturn
    }
}

/// What was found out or done in this turn, on the rules' demand.
package struct Facts: Sendable, Hashable {
    /// The members' own reports of their positions.
    package var peers: [PeerStatus]?
    /// The members that were asked and still hear the leader.
    package var hearing: [MemberName]?
    /// Whether the running standby has the right upstream.
    package var upstream: UpstreamState?
    /// The result of the final check of an unresponsive primary.
    package var liveness: Liveness?
    package var renewal: LeaderKeyOutcome?
    package var acquisition: LeaderKeyOutcome?
    /// Whether the other members agree that this primary goes on without the store.
    package var failsafe: FailsafeAnswers?
    /// Whether this member got the initialize key.
    package var claim: WriteOutcome?
    /// What was done this turn, in order.
    package var performed: [Action] = []

    package init() {}
}

/// How the recovery settings of the running standby compare with what they should be.
package enum UpstreamState: String, Sendable, Hashable, Codable {
    case asWanted
    /// A reload brings them in force.
    case needsReload
    case needsRestart
}
