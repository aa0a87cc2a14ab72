// Operational incidents: a cloned host, a reused address, a restored DCS, a restart with unreplayed WAL.

import PatroniSupport

extension SimulationPlan {
    private typealias Link = FaultChain.Link

    /// Adds one operational incident to the plan. The seed modulo 4 selects the kind of incident, so that any range of
    /// seeds covers the four kinds equally.
    mutating func addOperationalIncident(latestStart: Duration) {
        var source = RandomSource(seed: seed &+ 0x7F4A_7C15_2B99_2DDF)
        randomlyEnableAsyncSealedFailover(isRequired: false, latestStart: latestStart)
        let links =
            switch seed % 4 {
            case 0: planClonedHost(&source)
            case 1: planReusedAddresses(&source)
            case 2: Self.planDCSRestore(&source)
            default: planFailoverWithUnreplayedWAL(&source)
            }
        incidentFaultChain = FaultChain(start: source.duration(.seconds(40)...latestStart), links: links)
        let extra = Duration.seconds(150)
        (faultsEnd, recoveryDeadline, totalDuration) = (
            faultsEnd + extra, recoveryDeadline + extra, totalDuration + extra
        )
    }

    private mutating func planClonedHost(_ source: inout RandomSource) -> [Link] {
        var spare = MemberPlan(isReservedForClone: true)
        // A host restored from a snapshot can have a wall clock that is far behind.
        if source.chance(30) { spare.clock.wallOffset = .seconds(-3600) }
        members.append(spare)
        let offline = source.chance(50) ? .zero : source.duration(.seconds(1)...(.seconds(30)))
        return [Link(.clonedHost(0, offline: offline), for: source.duration(.seconds(40)...(.seconds(120))))]
    }

    private mutating func planReusedAddresses(_ source: inout RandomSource) -> [Link] {
        switch source.integer(below: 3) {
        case 0: (dynamicConfiguration["sealed_failover"], hasFencer) = ("always", true)
        case 1: dynamicConfiguration["failsafe_mode"] = true
        default: break
        }
        return [Link(.otherClusterAtPeerAddresses(0), for: source.duration(.seconds(20)...(.seconds(90))))]
    }

    /// Generates a DCS restore. The leader or the synchronous standby changes between the DCS backup and the restore.
    private static func planDCSRestore(_ source: inout RandomSource) -> [Link] {
        let restore = DCSRestore(
            isEmpty: source.chance(20),
            outage: source.chance(50) ? .zero : source.duration(.seconds(1)...(.seconds(50))),
            leaderFailsAfter: source.chance(60) ? source.duration(.zero...(.seconds(40))) : nil)
        return [
            Link(.dcsRestore(restore), for: .seconds(60)),
            Link(source.pick([.nodeCrash(0), .nodeCrash(1)]), after: .seconds(2), for: .seconds(45)),
        ]
    }

    /// Generates a quorum failover in which one replica has received the last commits but replayed little. The other
    /// replica lacks those commits but has replayed more.
    private mutating func planFailoverWithUnreplayedWAL(_ source: inout RandomSource) -> [Link] {
        (dynamicConfiguration["synchronous_mode"], isApplicationIdle) = ("quorum", false)
        let long = source.duration(.seconds(50)...(.seconds(100)))
        return [
            Link(.stalledReplay(1), for: long),
            Link(.oneWayPartition(from: 0, to: 2), after: .seconds(5), for: long),
            Link(.nodeCrash(0), after: source.duration(.milliseconds(100)...(.seconds(1))), for: long),
            Link(source.pick([.serverCrash(1), .nodeCrash(1)]), for: .seconds(1)),
        ]
    }
}
