// The plan that a seed stands for: the cluster, its settings, and all faults and commands.

import PatroniHA
import PatroniSupport

/// Drawn from the seed before the history begins, so that it can be printed beforehand and shortened afterwards.
struct HistoryPlan {
    struct MemberPlan {
        var clock = MemberClock()
        var tags = JSONObject()
        /// A host that is powered off until it boots from a copy of another member's disk.
        var isSpare = false
    }

    var seed: UInt64
    var mode: Mode
    var members: [MemberPlan]
    /// `bootstrap.dcs`.
    var dynamic: JSONObject
    /// A separate process kills the postmaster at the lease's safe deadline.
    var hasFencer: Bool
    var faults: [PlannedFault]
    var commands: [PlannedCommand]
    /// Faults that depend on each other.
    var chain: FaultChain?
    /// Faults of the store's own servers that depend on each other.
    var storeChain: FaultChain?
    /// A cloned host, a reused address, a restored DCS or a restart with unreplayed WAL.
    var incident: FaultChain?
    /// A clone keeps running after the original has lost the leader lock.
    var keepsClone = false
    /// The application writes nothing, so the leader has no new position for the store.
    var isIdle = false
    /// There is another site to replicate from.
    var hasRemote = false
    /// All durations are typical ones, without randomness.
    var isSteady = false
    /// All agents start at the same moment.
    var startsTogether = false
    /// From this moment on there are no faults.
    var healed: Duration
    /// From this moment on the cluster must be healthy.
    var judged: Duration
    /// The end of the history. Until then the cluster must stay healthy, as real ones are for most of their time.
    var length: Duration
    /// The history ends early after the cluster has been healthy for so long; nil: it runs to its end.
    var enough: Duration?
    /// The agents' rules; tests remove some of them.
    var rules = Rules.tables
    /// A deliberate mistake outside the rules.
    var spoil: Spoil?

    func end(from begin: Moment) -> Moment { begin + length }

    /// How long a cluster may take to heal: a `ttl` until the last lease has ended, a long crash recovery, a copy of the
    /// data or a rewind, and a few turns between them.
    static let healingBound: Duration = .seconds(240)
}

/// The subject of the histories.
enum Mode: String, CaseIterable {
    /// All kinds of faults, chosen by the seed.
    case mixed
    /// The same number of faults in less time: for long runs, because quiet minutes cost as much as the others.
    case brief
    case asynchronous
    case synchronous
    case quorum
    case failsafe
    case pause
    /// The cluster replicates from another site for a while, or from the beginning.
    case standby
    /// Standbys may take over without waiting for the lease, and faults strike at that moment.
    case sealing
    /// The same where commits don't wait for standbys (`sealed_failover: always`).
    case successors
    /// Brief histories that each have one operational incident in addition to their other faults.
    case incidents
    /// There are no faults.
    case calm
}

/// A fault with its start and duration.
struct PlannedFault {
    var fault: Fault
    /// Counted from the beginning of the history.
    var start: Duration
    var lasts: Duration
    /// After `start`, the fault waits for this event.
    var ambush: Happening?
}

struct PlannedCommand {
    var command: OperatorCommand
    var at: Duration
}

/// The faults that a history can have.
enum Fault: Hashable {
    case agentCrash(Int)
    case agentFreeze(Int)
    case serverCrash(Int)
    case serverFreeze(Int)
    case nodeCrash(Int)
    case nodeFreeze(Int)
    case isolation(Int)
    case oneWay(from: Int, to: Int)
    case storeCut(Int)
    /// The member's requests reach the store, but the answers are lost.
    case deafToStore(Int)
    case peersCut(Int)
    /// The other members receive its messages, but none of theirs arrives.
    case deafToPeers(Int)
    case slowNetwork(Int, Duration)
    case lostRequests(Int, percent: Int)
    case lostAnswers(Int, percent: Int)
    /// The member's conditional writes take this much longer than its other requests.
    case strayWrites(Int, Duration)
    /// `isForgiving`: at the end every session gets its full time again, as in etcd.
    case storeOutage(isForgiving: Bool)
    case slowStore(Duration)
    /// One of the store's servers answers for itself alone: the one that the leader uses, or one that a follower uses.
    /// `led`: it was the leader of the store's servers.
    case hungStoreServer(ofLeader: Bool, led: Bool)
    case stalledDisk(Int)
    /// PostgreSQL runs, but refuses the agent's login.
    case refusedLogin(Int)
    /// A promotion's replay takes this long before PostgreSQL accepts writes.
    case longReplay(Int, Duration)
    /// A copy of the member's host boots, and reaches the DCS after `offline`.
    case clone(Int, offline: Duration)
    /// The member is isolated, and members of another cluster answer at the addresses of its peers.
    case reusedAddresses(Int)
    /// A backup of the DCS is taken when the fault begins, and restored after an outage when it ends.
    case storeRestore(StoreRestore)
    /// The replica receives WAL but does not replay it, also after a restart.
    case stalledReplay(Int)
    /// No member reaches the other site.
    case remoteCut
}

/// An operator's commands.
enum OperatorCommand: Hashable {
    case switchover(to: Int?)
    case failover(to: Int)
    case restart(Int)
    case reinitialize(Int, force: Bool)
    case pause
    case resume
    case configure(JSONObject)
    case tag(Int, JSONObject)
    /// The agent is stopped in order, and started again after a while.
    case stopAgent(Int, startAfter: Duration)
    /// The standby cluster becomes independent.
    case promoteCluster
    /// The cluster becomes a standby of the other site, or of an archive.
    case demoteCluster(toRemote: Bool)
}
