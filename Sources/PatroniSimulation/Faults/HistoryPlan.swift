// The plan that a seed determines: the cluster, its settings, and all faults and operator commands.

import PatroniHA
import PatroniSupport

/// The plan is generated before the history starts, so that it can be printed beforehand and minimized afterwards.
struct HistoryPlan {
    struct MemberPlan {
        var clock = MemberClock()
        var tags = JSONObject()
        /// Whether the host is powered off until it boots from a copy of another member's disk.
        var isSpare = false
    }

    var seed: UInt64
    var mode: HistoryMode
    var members: [MemberPlan]
    /// The initial dynamic configuration (`bootstrap.dcs`).
    var dynamicConfiguration: JSONObject
    /// Whether a separate process kills the postmaster at the lease's safe deadline.
    var hasFencer: Bool
    var faults: [PlannedFault]
    var commands: [PlannedCommand]
    /// Faults that depend on each other.
    var chain: FaultChain?
    /// Faults of the DCS servers that depend on each other.
    var dcsChain: FaultChain?
    /// A cloned host, a reused address, a restored DCS or a restart with unreplayed WAL.
    var incident: FaultChain?
    /// Whether a clone keeps running after the original has lost the leader lock.
    var keepsClone = false
    /// Whether the application writes nothing, so that the leader has no new LSN to publish.
    var isIdle = false
    /// Whether there is a second site to replicate from.
    var hasRemote = false
    /// Whether all durations are typical values instead of random ones.
    var usesTypicalValues = false
    /// Whether all agents start simultaneously.
    var startsTogether = false
    /// The time from which there are no faults.
    var faultsEnd: Duration
    /// The time from which the cluster must be healthy.
    var recoveryDeadline: Duration
    /// The length of the history. The cluster must stay healthy until its end, as real clusters are most of the time.
    var length: Duration
    /// The history ends early once the cluster has been healthy for this long. If nil, it runs to its full length.
    var earlyExitAfter: Duration?
    /// The agents' decision rules. Tests remove some of them.
    var rules = Rules.tables
    /// A deliberate bug outside the rules.
    var injectedBug: InjectedBug?

    func end(from begin: Moment) -> Moment { begin + length }

    /// How long a cluster is allowed to take to recover: one `ttl` for the last lease to expire, a long crash recovery,
    /// a base backup or a rewind, and a few HA cycles in between.
    static let recoveryTimeLimit: Duration = .seconds(240)
}

/// The kind of history to generate.
enum HistoryMode: String, CaseIterable {
    /// All kinds of faults, chosen by the seed.
    case mixed
    /// The same number of faults in less time. It suits long runs, because quiet minutes cost as much to simulate as
    /// busy ones.
    case brief
    case asynchronous
    case synchronous
    case quorum
    case failsafe
    case pause
    /// The cluster replicates from another site for a while, or from the beginning.
    case standby
    /// Replicas can take over without waiting for the lease, and faults occur at that moment.
    case sealing
    /// Like `sealing`, but with asynchronous replication (`sealed_failover: always`).
    case successors
    /// Brief histories that each have one operational incident in addition to their other faults.
    case incidents
    /// There are no faults.
    case calm
}

/// A fault with its start and duration.
struct PlannedFault {
    var fault: Fault
    /// The start time, relative to the beginning of the history.
    var start: Duration
    var duration: Duration
    /// If set, the fault starts at the first occurrence of this event after `start`.
    var trigger: TriggerEvent?
}

struct PlannedCommand {
    var command: OperatorCommand
    var at: Duration
}

/// The faults that a history can contain. The integer values are member indexes.
enum Fault: Hashable {
    case agentCrash(Int)
    case agentFreeze(Int)
    case serverCrash(Int)
    case serverFreeze(Int)
    case nodeCrash(Int)
    case nodeFreeze(Int)
    case isolation(Int)
    case oneWayPartition(from: Int, to: Int)
    case dcsPartition(Int)
    /// The member's requests reach the DCS, but the responses are lost.
    case noResponsesFromDCS(Int)
    case peerPartition(Int)
    /// The other members receive this member's messages, but none of theirs arrives.
    case noMessagesFromPeers(Int)
    case slowNetwork(Int, Duration)
    case lostRequests(Int, percent: Int)
    case lostResponses(Int, percent: Int)
    /// The member's conditional writes take this much longer than its other requests.
    case delayedWrites(Int, Duration)
    /// If `isForgiving` is true, every session gets its full TTL again when the outage ends, as in etcd.
    case dcsOutage(isForgiving: Bool)
    case slowDCS(Duration)
    /// One DCS server responds without a quorum. It is the server that either the leader or a replica uses. `led` is
    /// true if it was the leader of the DCS cluster.
    case hungDCSServer(ofLeader: Bool, led: Bool)
    case stalledDisk(Int)
    /// PostgreSQL is running but rejects the agent's credentials.
    case refusedLogin(Int)
    /// A promotion replays WAL for this long before PostgreSQL accepts writes.
    case longReplay(Int, Duration)
    /// A copy of the member's host boots, and reaches the DCS after `offline`.
    case clone(Int, offline: Duration)
    /// The member is isolated, and members of another cluster respond at the addresses of its peers.
    case reusedAddresses(Int)
    /// A backup of the DCS is taken when the fault begins, and restored after an outage when it ends.
    case dcsRestore(DCSRestore)
    /// The replica receives WAL but does not replay it, also after a restart.
    case stalledReplay(Int)
    /// No member can reach the other site.
    case remotePartition
}

/// The commands that a simulated operator can issue.
enum OperatorCommand: Hashable {
    case switchover(to: Int?)
    case failover(to: Int)
    case restart(Int)
    case reinitialize(Int, force: Bool)
    case pause
    case resume
    case configure(JSONObject)
    case tag(Int, JSONObject)
    /// The agent is stopped gracefully and restarted after a delay.
    case stopAgent(Int, startAfter: Duration)
    /// The standby cluster becomes independent.
    case promoteCluster
    /// The cluster becomes a standby of the other site, or of an archive.
    case demoteCluster(toRemote: Bool)
}
