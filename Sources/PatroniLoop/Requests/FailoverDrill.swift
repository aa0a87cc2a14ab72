// A failover drill, in which this primary behaves as if its host had failed until another member is the leader.

import Logging
import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class FailoverDrill {
    /// How long after the lease expires the drill waits for a replica to take over. This member then rejoins the
    /// cluster, so that the drill does not cause an outage.
    private static let takeoverTimeout: Duration = .seconds(15)

    /// The time by which the running drill ends at the latest, or nil if no drill is running.
    private var deadline: Moment?

    private let config: ActiveConfiguration
    private let postgres: PostgresStateCache
    private let jobs: JobStatus
    private let lease: LeaseStatus
    private let leaseKeeper: LeaseKeeper
    private let requests: RequestQueue
    private let postgresObserver: PostgresObserver
    private let board: StatusBoard
    private let flightRecord: FlightRecordKeeper
    private let dcs: any DCSClient
    private let postmaster: any PostmasterControl
    private let time: any TimeSource
    private let log: Logger

    init(
        config: ActiveConfiguration, postgres: PostgresStateCache, jobs: JobStatus, lease: LeaseStatus,
        leaseKeeper: LeaseKeeper, requests: RequestQueue, postgresObserver: PostgresObserver, board: StatusBoard,
        flightRecord: FlightRecordKeeper, dcs: any DCSClient, postmaster: any PostmasterControl,
        time: any TimeSource, log: Logger
    ) {
        self.config = config
        self.postgres = postgres
        self.jobs = jobs
        self.lease = lease
        self.leaseKeeper = leaseKeeper
        self.requests = requests
        self.postgresObserver = postgresObserver
        self.board = board
        self.flightRecord = flightRecord
        self.dcs = dcs
        self.postmaster = postmaster
        self.time = time
        self.log = log
    }

    private var me: MemberName { config.memberName }
    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    /// Stops PostgreSQL without a checkpoint. The leader lock is neither renewed nor released, and no member is notified, so the
    /// replicas must detect the failure themselves. Returns nil on success, or the reason for the failure.
    func start(isolation: isolated any Actor = #isolation) async -> String? {
        if settings.isPaused { return "the cluster is in maintenance mode, so automatic failover is disabled" }
        guard lease.isValid, postgres.status.isPrimary else { return "this member is not the primary" }
        if let running = jobs.current { return "task \"\(running.job.name)\" is in progress" }
        log.warning(
            """
            failover drill: stopping PostgreSQL to simulate a crash; this member will not respond until another \
            member is the leader
            """
        )
        flightRecord.record(.jobRequested(.demote(.immediateWithoutLock)))
        leaseKeeper.endLeaseWithoutReleasingLock()
        do throws(JobFailure) { try await postmaster.stop(.immediate, by: now + .seconds(1)) } catch {
            return "could not stop PostgreSQL: \(error)"
        }
        deadline = now + settings.ttl + Self.takeoverTimeout
        let state = await postgresObserver.query(startedAt: now)
        postgres.record(state, queriedAt: now)
        board.publishSnapshot()
        return nil
    }

    /// Blocks the HA loop until the running drill ends. Afterwards the member recovers as if it had crashed.
    func waitUntilFinished() async {
        guard let deadline else { return }
        while now < deadline, !requests.isShuttingDown {
            board.recordCycleStart(at: now)
            let leader = try? await dcs.readLatestCluster(by: now + .seconds(1)).leader?.name
            if let leader, leader != me { break }
            await time.sleep(until: now + .milliseconds(500))
        }
        self.deadline = nil
        log.warning("failover drill: this member is rejoining the cluster")
    }
}
