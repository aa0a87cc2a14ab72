// The state of a simulated member that outlives its agent.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

struct SimulatedMember {
    let index: Int
    /// The index of the member whose configuration file this host uses. It equals `index`, except on a cloned host.
    var configurationOwnerIndex: Int
    var name: MemberName { Self.name(configurationOwnerIndex) }
    let isReservedForClone: Bool
    /// The number of times that the host has been rebooted.
    var rebootCount = 0
    /// The port of the REST API, which stands for the member's address.
    var apiPort = 8008
    /// Whether a fault redirects this member's peer requests to the members of a different cluster.
    var reachesOtherCluster = false
    var clock: MemberClock
    var tags: JSONObject
    /// The copy of the dynamic configuration in the data directory.
    var savedConfiguration: JSONObject?
    /// The member's seal, as stored in the data directory. A seal is a replica's promise to receive no more WAL from
    /// the old leader.
    var seal: Seal?
    /// Whether the cluster has ever had a member other than this one. The real agent stores this flag in the data
    /// directory.
    var hasHadOtherMembers = false
    /// The member whose agent has recorded that it exited without a failsafe promise.
    var exitWithoutPromise: MemberName?
    /// The last seen DCS state, as saved in the data directory.
    var lastSeenDCSState: String?
    /// Whether the data directory has the marker of an unconfirmed clone.
    var isUnconfirmedClone = false
    /// The copy of the data directory that a fault will restore.
    var backup: ModelDataDirectory?
    var stagedData: [ClusterOperation.Kind: ModelStagedData] = [:]
    /// The number of active faults that stall or slow down the WAL receiver.
    var receptionFaultCount = 0
    /// The lease that the previous agent process saved, so that a restarted agent can load it.
    var persistedLease: PersistedLease?
    /// The number of active faults that make PostgreSQL reject the agent's credentials.
    var loginFaultCount = 0
    /// How long WAL replay takes before the next promotion completes.
    var replayDuration: Duration = .zero
    /// How long crash recovery takes while a fault slows it down.
    var crashRecoveryDuration: Duration?
    /// Whether the fencer has suspended PostgreSQL, and the agent has not taken note of it yet.
    var wasSuspendedByFencer = false
    /// The faults that currently freeze the whole host, including the fencer.
    var hostFreezeCount = 0
    /// When the replay of the current promotion finishes.
    var replayEndTime: Moment?
    /// The running agent.
    var agentProcess: SimulatedAgentProcess?
    /// False after the operator has stopped the agent.
    var isAgentEnabled = true
    // The following properties count active faults instead of being Booleans, because faults can overlap.
    var agentDownCount = 0
    var agentFreezeCount = 0
    var serverFreezeCount = 0
    /// The number of active faults that freeze only the PostgreSQL processes. `freezesEndedByKillCount` counts the freezes
    /// that ended early because the processes were killed.
    var processFreezeCount = 0
    var freezesEndedByKillCount = 0
    var diskStallCount = 0
    /// Whether SIGKILL has been sent to PostgreSQL but its processes cannot exit yet because the disk is stalled.
    var isKillPending = false
    /// The time at which the fencer will kill this member's primary. The agent can postpone it.
    var fencerDeadline: Moment?
    /// Whether the fencer's deadline was removed because of maintenance mode. This is reset when the member gets a new
    /// lease or is fenced.
    var isFencingDisabledForMaintenance = false
    /// Whether the agent has suspended the PostgreSQL processes.
    var isSuspended = false
    /// When the agent is due to suspend PostgreSQL, as reported to the fencer.
    var suspensionDueAt: Moment?
    /// Whether the fencer has killed the postmaster but not its sessions. This happens only with a deliberately
    /// injected bug.
    var hasSessionsSurvivingFencing = false
    /// Whether the member's most recent agent process last saw the cluster in maintenance mode.
    var wasInMaintenanceMode = false
    /// The ID of the base backup that is running in the data directory.
    var baseBackupID: Int?
    /// The ID of the agent process that started the base backup.
    var baseBackupAgentProcessID: Int?
    var lastDecisionRuleName = ""

    /// Whether the disk is stalled, so that operations on it do not complete.
    var isDiskStalled: Bool { diskStallCount > 0 }

    init(_ index: Int, _ plan: SimulationPlan.MemberPlan) {
        self.index = index
        configurationOwnerIndex = index
        (isReservedForClone, isAgentEnabled) = (plan.isReservedForClone, !plan.isReservedForClone)
        clock = plan.clock
        tags = plan.tags
    }

    /// Removes the files that the agent keeps in the data directory.
    mutating func removeStateFiles() {
        (savedConfiguration, seal, lastSeenDCSState, persistedLease, isUnconfirmedClone) = (nil, nil, nil, nil, false)
        exitWithoutPromise = nil
    }

    static func name(_ index: Int) -> MemberName { names[index] }
    private static let names: [MemberName] = ["alpha", "beta", "gamma", "delta", "epsilon", "zeta", "eta"]
}

/// A member's clocks relative to the simulation's global time.
struct MemberClock {
    /// The clock's drift in parts per million. A positive value makes the clock run fast.
    var driftPartsPerMillion: Int64 = 0
    /// The monotonic clock's reading at the start of the simulation. It differs between members, because a monotonic
    /// clock counts from the host's boot.
    var initialMonotonicNanoseconds: Int64 = 0
    var wallOffset: Duration = .zero

    private static let simulationStartNanoseconds: Int64 = 1_000_000_000_000

    func localTime(atGlobal moment: Moment) -> Moment {
        let passed = moment.nanoseconds - Self.simulationStartNanoseconds
        return Moment(nanoseconds: initialMonotonicNanoseconds + passed + passed * driftPartsPerMillion / 1_000_000)
    }

    /// Returns the earliest global time at which this clock shows at least `moment`.
    func globalTime(atLocal moment: Moment) -> Moment {
        // Cap the value at about one day, because no simulation run lasts longer.
        let desired = min(moment.nanoseconds &- initialMonotonicNanoseconds, 100_000_000_000_000)
        var passed = desired
        while driftPartsPerMillion != 0, abs(desired - (passed + passed * driftPartsPerMillion / 1_000_000)) > 1 {
            passed += desired - (passed + passed * driftPartsPerMillion / 1_000_000)
        }
        while passed + passed * driftPartsPerMillion / 1_000_000 < desired { passed += 1 }
        return Moment(nanoseconds: Self.simulationStartNanoseconds + passed)
    }

    func wallTime(atGlobal moment: Moment) -> WallTime {
        let micros = (moment.nanoseconds - Self.simulationStartNanoseconds + wallOffset.inNanoseconds) / 1000
        return WallTime(microseconds: 1_790_000_000_000_000 + micros)
    }
}
