// A simulated member: the state that outlives its agent.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

struct SimulatedMember {
    let index: Int
    /// The member whose configuration file this host has: another one on a clone.
    var configuredAs: Int
    var name: MemberName { Self.name(configuredAs) }
    let isSpare: Bool
    /// How often the host has been rebooted.
    var boots = 0
    /// Members of another cluster answer this member's requests to its peers.
    var reachesOtherCluster = false
    var clock: MemberClock
    var tags: JSONObject
    /// The copy of the dynamic configuration beside the data.
    var rememberedConfiguration: JSONObject?
    /// The promise not to follow an old leader, stored beside the data.
    var seal: Seal?
    /// Whether the cluster has had other members, stored beside the data.
    var hasHadOthers = false
    /// The lease that its last agent wrote down for the next one.
    var leaseNote: LeaseNote?
    /// Faults by which PostgreSQL refuses the agent's login.
    var reasonsToRefuse = 0
    /// The time that replay takes before the next promotion is complete.
    var replayTakes: Duration = .zero
    /// When the replay of the current promotion ends.
    var replayEnds: Moment?
    /// The running agent.
    var life: Incarnation?
    /// False after the operator has stopped the agent.
    var isWanted = true
    // Faults overlap, so they are counted.
    var reasonsToBeDown = 0
    var reasonsToBeFrozen = 0
    var reasonsOfServerToBeFrozen = 0
    /// Those faults that stop only the server's processes, and how many of them have ended because the processes were
    /// killed.
    var reasonsOfProcessesToBeFrozen = 0
    var killedWhileFrozen = 0
    var reasonsOfDiskToStall = 0
    /// PostgreSQL has been killed, but its processes still wait for the disk.
    var isPutDown = false
    /// The fencer's deadline.
    var safeUntil: Moment?
    /// The deadline was lifted in maintenance mode, and neither a new lease nor the fencer has come since.
    var isSpared = false
    /// The agent holds its PostgreSQL: the processes are stopped.
    var isHeld = false
    /// When the agent will hold its PostgreSQL, as the fencer knows.
    var heldFrom: Moment?
    /// A mutation: the postmaster has ended, but its sessions have not.
    var isHalfStruck = false
    /// Whether its last agent knew of maintenance mode.
    var wasPaused = false
    /// The number of the copy program that works in its data directory.
    var copy: Int?
    /// The life that started the copy program.
    var copier: Int?
    var lastRule = ""

    /// The disk stands still: operations on it never end.
    var isDiskStalled: Bool { reasonsOfDiskToStall > 0 }

    init(_ index: Int, _ plan: HistoryPlan.MemberPlan) {
        self.index = index
        configuredAs = index
        (isSpare, isWanted) = (plan.isSpare, !plan.isSpare)
        clock = plan.clock
        tags = plan.tags
    }

    static func name(_ index: Int) -> MemberName { names[index] }
    private static let names: [MemberName] = ["alpha", "beta", "gamma", "delta", "epsilon", "zeta", "eta"]
}

/// A member's clocks in relation to the world's.
struct MemberClock {
    /// Parts per million by which the clock runs too fast.
    var drift: Int64 = 0
    /// A monotonic clock starts with its machine, so the members' clocks are unrelated.
    var origin: Int64 = 0
    var wallOffset: Duration = .zero

    private static let start: Int64 = 1_000_000_000_000

    func local(_ moment: Moment) -> Moment {
        let passed = moment.nanoseconds - Self.start
        return Moment(nanoseconds: origin + passed + passed * drift / 1_000_000)
    }

    /// The first moment of the world at which this clock shows `moment` or more.
    func global(_ moment: Moment) -> Moment {
        // Limited, because no history lasts longer than a day.
        let wanted = min(moment.nanoseconds &- origin, 100_000_000_000_000)
        var passed = wanted
        while drift != 0, abs(wanted - (passed + passed * drift / 1_000_000)) > 1 {
            passed += wanted - (passed + passed * drift / 1_000_000)
        }
        while passed + passed * drift / 1_000_000 < wanted { passed += 1 }
        return Moment(nanoseconds: Self.start + passed)
    }

    func wall(_ moment: Moment) -> WallTime {
        let micros = (moment.nanoseconds - Self.start + wallOffset.inNanoseconds) / 1000
        return WallTime(microseconds: 1_790_000_000_000_000 + micros)
    }
}
