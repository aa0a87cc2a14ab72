// The seal: a standby's durable commitment to accept no more WAL from an unresponsive leader.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class SealKeeper {
    /// This standby's most recent seal, which is its commitment to accept no more WAL from the leader. While the seal
    /// applies, the standby responds to that leader's heartbeats with `sealed` instead of promising not to take over.
    private(set) var current: Seal?
    /// When sealing finished: the seal was saved to disk and the WAL receiver had exited.
    private var completedAt: Moment?

    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let postgres: PostgresStateCache
    private let leaderMonitor: LeaderMonitor
    private let takeoverLists: TakeoverLists
    private let replication: any ReplicationControl
    private let host: any AgentHost
    private let time: any TimeSource
    private let log: Logger

    init(
        config: ActiveConfiguration, cluster: ClusterCache, postgres: PostgresStateCache, leaderMonitor: LeaderMonitor,
        takeoverLists: TakeoverLists, replication: any ReplicationControl, host: any AgentHost, time: any TimeSource,
        log: Logger
    ) {
        self.config = config
        self.cluster = cluster
        self.postgres = postgres
        self.leaderMonitor = leaderMonitor
        self.takeoverLists = takeoverLists
        self.replication = replication
        self.host = host
        self.time = time
        self.log = log
    }

    private var me: MemberName { config.memberName }
    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    /// Whether sealing has finished and PostgreSQL has been queried since. Only a query that began after the WAL
    /// receiver exited returns the final LSN.
    private var isSealed: Bool { completedAt.map { $0 <= postgres.observedAt } ?? false }

    /// The input for the rules of sealed failover.
    var snapshotForRules: SealedFailoverView {
        let allowances = takeoverLists.writeDeadlines
        var view = SealedFailoverView()
        view.unreachableLeader = leaderMonitor.unresponsiveLeader
        view.haveAllStandbysHadTimeToDetectFailure = leaderMonitor.isLeaderUnresponsiveForAllStandbys
        view.maySeal = cluster.current.map { leaderMonitor.allowsSeal(on: $0.takeoverList(settings)) } ?? false
        view.leaderLSN = view.unreachableLeader == nil ? postgres.polledPrimaryLSN : leaderMonitor.leaderLSN
        view.seal = current
        view.isSealed = isSealed
        view.isReplacedAsLeader = allowances.isReplacedAsLeader(me)
        view.replacementLeader =
            allowances.forSuccessorsKey.isReplacedAsLeader(me) ? allowances.forSuccessorsKey.takeoverList.leader : nil
        return view
    }

    /// The sealing status to publish in the member key. In synchronous mode it is published even without sealed
    /// failover, because a standby must also disconnect from an unresponsive leader before its vote counts in an
    /// election. The status is nil before PostgreSQL 13, where disconnecting requires a restart.
    var publishedState: SealedFailoverStatus? {
        guard settings.isSynchronous || settings.takeoverListKey != nil,
            postgres.status.running?.version ?? 130_000 >= 130_000
        else { return nil }
        let seal = current.flatMap { isSealed && cluster.current.map($0.applies) == true ? $0 : nil }
        var status = leaderMonitor.status
        status.sealedTakeoverListVersion = seal?.takeoverListVersion
        return status
    }

    /// Loads the seal that a previous agent process saved. A seal remains in force across agent restarts.
    func load() async throws(FileError) {
        guard let seal = try await host.loadSeal(of: me, in: config.local.postgres.dataDirectory) else { return }
        (current, completedAt) = (seal, nil)
    }

    /// Seals this standby against the leader in three steps: stop accepting the leader's heartbeats, save the seal to
    /// disk, and stop the WAL receiver.
    func seal(_ seal: Seal) async {
        // Check the conditions again, because a heartbeat might have arrived since the rules decided to seal.
        guard let list = cluster.current?.takeoverList(settings),
            list.versionQualifiedByKey == seal.takeoverListVersion,
            leaderMonitor.allowsSeal(on: list), leaderMonitor.lastHeartbeatSender == seal.leader
        else { return }
        if current == seal, completedAt != nil { return }
        (current, completedAt) = (seal, nil)
        let directory = config.local.postgres.dataDirectory
        if let problem = await host.save(seal, of: me, in: directory, by: now + .seconds(1), time: time) {
            return log.error(
                "this member cannot take part in sealed failover: could not write \"patroni.seal\": \(problem)")
        }
        do throws(JobFailure) { try await replication.stopWALReceiver(by: now + .seconds(1)) } catch {
            return log.error(
                "this member cannot take part in sealed failover: could not stop the WAL receiver: \(error)")
        }
        completedAt = now
    }
}
