// The plan that a seed determines: the cluster, its settings, and all faults and operator commands.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

/// The plan of one simulation run. The plan is generated before the run starts, so that it can be printed beforehand
/// and minimized afterwards.
struct SimulationPlan {
    struct MemberPlan {
        var clock = MemberClock()
        var tags = JSONObject()
        var site: Site?
        /// Whether the host is powered off until it boots from a copy of another member's disk.
        var isReservedForClone = false
    }

    var seed: UInt64
    var mode: SimulationMode
    var members: [MemberPlan]
    /// The initial dynamic configuration (`bootstrap.dcs`).
    var dynamicConfiguration: JSONObject
    /// Whether each member has a fencer, a separate process that kills the postmaster shortly before the leader's lease
    /// expires.
    var hasFencer: Bool
    var faults: [PlannedFault]
    var commands: [PlannedCommand]
    /// A sequence of faults in which each fault starts relative to the previous one.
    var faultChain: FaultChain?
    /// A sequence of faults that begins with a hung DCS server.
    var dcsFaultChain: FaultChain?
    /// A cloned host, a reused address, a restored DCS, a restart with unreplayed WAL or the loss of the primary's site.
    var incidentFaultChain: FaultChain?
    /// Whether the outage in `incidentFaultChain` is the only event of the run, so that its outcome is predictable.
    var hasOnlyOutage = false
    /// The faults that start at a step of a cluster operation.
    var operationFaultChains: [FaultChain] = []
    /// Whether a cloned host keeps running after the original host has lost the leader lock.
    var keepsClonedHostRunning = false
    /// Whether the application writes nothing, so that the leader has no new LSN to publish.
    var isApplicationIdle = false
    /// The site of each DCS server. Empty unless the members have sites.
    var dcsServerSites: [Site] = []
    /// Whether there is a second site to replicate from.
    var hasRemoteSite = false
    /// Whether all durations are typical values instead of random ones.
    var usesTypicalDurations = false
    /// If nil, the durations of PostgreSQL's steps are random and mostly short.
    var slowness: Slowness?
    /// Whether all agents start simultaneously.
    var startsAgentsSimultaneously = false
    /// Whether every agent process has a new address, as in a pod. A status request to an earlier address times out.
    var changesAddresses = false
    /// The time at which all faults have ended, relative to the start of the run.
    var faultsEnd: Duration
    /// The time by which the cluster must be healthy again, relative to the start of the run.
    var recoveryDeadline: Duration
    /// The total length of the simulation run. The cluster must stay healthy from `recoveryDeadline` until the end,
    /// which tests the long quiet periods of real clusters.
    var totalDuration: Duration
    /// The simulation run ends early once the cluster has been healthy for this long. If nil, it runs to its full
    /// length.
    var healthyTimeBeforeEarlyExit: Duration?
    /// The decision rules that the agents use. Mutation tests remove rules to check that the simulator detects the
    /// resulting bug.
    var rules = Rules.tables
    /// A deliberate bug in the agent's I/O, PostgreSQL or the DCS, as opposed to a removed decision rule.
    var injectedBug: InjectedBug?

    func end(from begin: Moment) -> Moment { begin + totalDuration }

    /// How long a cluster is allowed to take to recover: one `ttl` for the last lease to expire, a long crash recovery,
    /// a base backup or a rewind, and a few HA cycles in between.
    static let recoveryTimeLimit: Duration = .seconds(240)
}

/// The kind of simulation run to generate.
enum SimulationMode: String, CaseIterable {
    /// All kinds of faults, chosen by the seed.
    case mixed
    /// Like `mixed`, but with the same number of faults in less simulated time. This suits testing many seeds, because
    /// quiet minutes cost as much to simulate as busy ones.
    case mixedInShorterTime = "brief"
    case asynchronous
    case synchronous
    case quorum
    case failsafe
    case maintenanceMode = "pause"
    /// The cluster is a standby cluster of another site for part or all of the run.
    case standbyCluster = "standby"
    /// Sealed failover is enabled, so replicas can take over before the leader lock expires. Faults are timed to hit
    /// that takeover.
    case sealedFailover = "sealing"
    /// Like `sealedFailover`, but with asynchronous replication (`sealed_failover: always`).
    case asyncSealedFailover = "successors"
    /// Like `mixedInShorterTime`, but each run also has one operational incident, such as a cloned host or a restored
    /// DCS.
    case operationalIncidents = "incidents"
    /// Like `mixedInShorterTime`, but the members and DCS servers are in sites, which fail as a whole.
    case sites
    /// Like `mixedInShorterTime`, but each run also has a situation in which commits depend on the code around the
    /// rules, such as a switchover to a slow replica.
    case commits
    /// Two or three cluster operations overlap, and faults occur at their steps.
    case operations
    /// All nodes reboot or the leader loses its disk, with slow crash recovery and standbys that lack a snapshot.
    case outages
    /// Like `mixedInShorterTime`, but on a large database, often with two members, and with faults that all members share.
    case slow
    /// There are no faults.
    case noFaults = "calm"
}

/// A fault with its start and duration.
struct PlannedFault {
    var fault: Fault
    /// The start time, relative to the beginning of the simulation run.
    var start: Duration
    var duration: Duration
    /// If set, the fault starts at the first occurrence of this event after `start`.
    var trigger: TriggerEvent?
}

struct PlannedCommand {
    var command: OperatorCommand
    var at: Duration
}

/// The faults that a simulation run can contain. The integer values are member indexes.
enum Fault: Hashable {
    case agentCrash(Int)
    case agentFreeze(Int)
    case serverCrash(Int)
    case serverFreeze(Int)
    case nodeCrash(Int)
    case nodeFreeze(Int)
    case networkIsolation(Int)
    case oneWayPartition(from: Int, to: Int)
    case dcsPartition(Int)
    /// The member's requests reach the DCS, but the responses are lost.
    case noResponsesFromDCS(Int)
    case peerPartition(Int)
    /// The other members receive this member's messages, but this member receives no messages from them.
    case noMessagesFromPeers(Int)
    case slowNetwork(Int, Duration)
    case lostRequests(Int, percent: Int)
    case lostResponses(Int, percent: Int)
    /// The member's conditional writes take this much longer than its other requests.
    case delayedDCSWrites(Int, Duration)
    /// If `isForgiving` is true, every session gets its full TTL again when the outage ends, as in etcd.
    case dcsOutage(isForgiving: Bool)
    case slowDCS(Duration)
    /// The DCS renews sessions, serves reads and deletes keys, but rejects all other writes, like an etcd over its quota.
    case fullDCS
    /// One DCS server keeps responding although it has lost quorum. `ofLeader` selects the DCS server that the Patroni
    /// leader uses, as opposed to a replica's. `led` is true if the hung server was the leader of the DCS cluster.
    case hungDCSServer(ofLeader: Bool, led: Bool)
    case stalledDisk(Int)
    /// PostgreSQL is running but rejects the agent's credentials.
    case refusedLogin(Int)
    /// A promotion replays WAL for this long before PostgreSQL accepts writes.
    case longReplay(Int, Duration)
    /// A clone of the member's host boots from a copy of its disk. The clone cannot reach the DCS for the first
    /// `offline` period.
    case clonedHost(Int, offline: Duration)
    /// The member is isolated, and members of another cluster respond at the addresses of its peers.
    case otherClusterAtPeerAddresses(Int)
    /// A backup of the DCS is taken when the fault begins. When the fault ends, the DCS has an outage and is restored
    /// from that backup.
    case dcsRestore(DCSRestore)
    /// The replica receives WAL but does not replay it, even after a restart.
    case stalledReplay(Int)
    /// The replica receives this many bytes of WAL per second. Zero stalls its WAL receiver.
    case slowReception(Int, bytesPerSecond: UInt64)
    /// The replica's data directory is copied when the fault begins, and restored from that copy when the fault ends.
    case restoredReplica(Int)
    /// The primary runs a transaction with more than 64 subtransactions across a checkpoint.
    case batch(Int)
    /// The member's crash recovery takes this long.
    case slowCrashRecovery(Int, Duration)
    /// A base backup of the member is stored in the repository, from which members can be rebuilt without a leader.
    case backupToRepository(Int)
    /// The node crashes and returns with an empty disk.
    case lostDisk(Int)
    /// An operator requests a switchover to the member, at a moment that other faults determine.
    case switchoverRequest(to: Int?)
    /// An operator restarts the member's PostgreSQL, at a moment that other faults determine.
    case restartRequest(Int)
    /// No member can reach the other site.
    case remoteSitePartition
    /// All nodes and DCS servers in this member's site lose power.
    case siteLoss(Int)
    /// This member's site is separated from all other sites.
    case sitePartition(Int)
    /// The commands that are driving cluster operations are killed or frozen.
    case commandCrash, commandFreeze
    /// An operator cancels the restore or major upgrade, at a moment that other faults determine.
    case abortRequest
    /// Like ``dcsRestore(_:)``, but without an outage, and even if an operation has stopped the primary.
    case dcsRollback
}

/// The commands that a simulated operator can issue.
enum OperatorCommand: Hashable {
    case switchover(to: Int?)
    case switchoverToSite(Site)
    case failover(to: Int)
    case restart(Int)
    case reinitialize(Int, force: Bool)
    case pause
    case resume
    case configure(JSONObject)
    case setTags(Int, JSONObject)
    /// The agent is stopped gracefully and restarted after a delay.
    case stopAgent(Int, startAfter: Duration)
    /// Runs `promote-cluster`, which turns the standby cluster into a primary cluster.
    case promoteCluster
    /// The cluster becomes a standby of the other site, or of an archive.
    case demoteCluster(toRemote: Bool)
    /// Runs the command for a cluster operation on a member's host.
    case operation(ClusterOperation.Kind, on: Int)
}
