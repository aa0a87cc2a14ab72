// Operational incidents: a cloned host, a reused address, a restored DCS, a restart with unreplayed WAL.

import PatroniSupport

extension HistoryPlan {
    private typealias Link = FaultChain.Link

    /// Adds one operational incident to the plan. The seed modulo 4 selects the kind of incident, so that any range of
    /// seeds covers the four kinds equally.
    mutating func drawIncident(busy: Duration) {
        var source = RandomSource(seed: seed &+ 0x7F4A_7C15_2B99_2DDF)
        drawSuccessors(isRequired: false, busy: busy)
        let links =
            switch seed % 4 {
            case 0: drawClone(&source)
            case 1: drawReusedAddresses(&source)
            case 2: Self.drawRestore(&source)
            default: drawUnreplayedWAL(&source)
            }
        incident = FaultChain(start: source.duration(.seconds(40)...busy), links: links)
        let extra = Duration.seconds(150)
        (faultsEnd, recoveryDeadline, length) = (faultsEnd + extra, recoveryDeadline + extra, length + extra)
    }

    private mutating func drawClone(_ source: inout RandomSource) -> [Link] {
        var spare = MemberPlan(isSpare: true)
        // The clock of a restored snapshot can be far behind.
        if source.chance(30) { spare.clock.wallOffset = .seconds(-3600) }
        members.append(spare)
        let offline = source.chance(50) ? .zero : source.duration(.seconds(1)...(.seconds(30)))
        return [Link(.clone(0, offline: offline), for: source.duration(.seconds(40)...(.seconds(120))))]
    }

    private mutating func drawReusedAddresses(_ source: inout RandomSource) -> [Link] {
        switch source.below(3) {
        case 0: (dynamicConfiguration["sealed_failover"], hasFencer) = ("always", true)
        case 1: dynamicConfiguration["failsafe_mode"] = true
        default: break
        }
        return [Link(.reusedAddresses(0), for: source.duration(.seconds(20)...(.seconds(90))))]
    }

    /// Generates a DCS restore. The leader or the synchronous standby changes between the DCS backup and the restore.
    private static func drawRestore(_ source: inout RandomSource) -> [Link] {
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
    private mutating func drawUnreplayedWAL(_ source: inout RandomSource) -> [Link] {
        (dynamicConfiguration["synchronous_mode"], isIdle) = ("quorum", false)
        let long = source.duration(.seconds(50)...(.seconds(100)))
        return [
            Link(.stalledReplay(1), for: long),
            Link(.oneWayPartition(from: 0, to: 2), after: .seconds(5), for: long),
            Link(.nodeCrash(0), after: source.duration(.milliseconds(100)...(.seconds(1))), for: long),
            Link(source.pick([.serverCrash(1), .nodeCrash(1)]), for: .seconds(1)),
        ]
    }
}
