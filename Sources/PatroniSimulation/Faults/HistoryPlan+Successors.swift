// Histories with `sealed_failover: always`.

import PatroniSupport

extension HistoryPlan {
    /// Brief histories below this seed stay as they are: some are among those that once failed.
    static let firstWithSuccessors: UInt64 = 10_000_000

    /// Drawn for half of the histories, from a separate random source. Those that are synchronous get the setting, too, as
    /// operators switch the mode.
    mutating func drawSuccessors(asked: Bool, busy: Duration) {
        var source = RandomSource(seed: seed &+ 0x5BE0_CD19_137E_2179)
        guard asked || dynamic["sealed_failover"] == nil && source.chance(50) else { return }
        dynamic["sealed_failover"] = "always"
        if source.chance(40) { dynamic["sealed_failover_silence"] = source.pick([2, 2, 3, 10]) }
        if source.chance(80) { hasFencer = true }
        if source.chance(25) { dynamic["maximum_lag_on_failover"] = 10_000 }
        if source.chance(asked ? 70 : 30) {
            let silence = dynamic["sealed_failover_silence"]?.int.map { Duration.seconds($0) } ?? .seconds(5)
            chain = FaultChain.drawSuccession(&source, silence: silence, busy: busy)
        }
        for _ in 0..<source.below(3) {
            let change: JSONObject = source.pick([
                ["sealed_failover": true], ["sealed_failover": "always"], ["sealed_failover_silence": 2],
                ["sealed_failover_silence": 8], ["synchronous_mode": true], ["synchronous_mode": false],
            ])
            // Often just before the faults: leader and standbys then go by different settings.
            let near = chain.map { $0.start - source.duration(.zero...(.seconds(1))) }
            let at = source.chance(50) ? near : nil
            commands.append(PlannedCommand(command: .configure(change), at: at ?? source.duration(.seconds(40)...busy)))
        }
        commands.sort { $0.at < $1.at }
    }
}

extension FaultChain {
    /// Faults that strike while standbys give a silent leader up.
    fileprivate static func drawSuccession(_ source: inout RandomSource, silence: Duration, busy: Duration)
        -> FaultChain
    {
        let long = source.duration(.seconds(30)...(.seconds(100)))
        let about = source.duration((silence - .seconds(1))...(silence + .milliseconds(1500)))
        let links: [Link] =
            switch source.below(6) {
            // The primary is back just when the others have given it up.
            case 0: [Link(source.pick([.isolation(0), .nodeFreeze(0), .peersCut(0)]), for: about)]
            // The agent can't hold the writes, and no standby can see that PostgreSQL lives.
            case 1:
                [
                    Link(source.pick([.agentFreeze(0), .agentCrash(0)]), for: source.pick([about, long])),
                    Link(.isolation(0), after: source.duration(.zero...silence), for: long),
                ]
            // The takeover is slow, and the primary's own write of the list is quicker.
            case 2:
                [
                    Link(.slowNetwork(1, source.duration(.milliseconds(100)...(.seconds(1)))), for: long),
                    Link(.isolation(0), for: about), Link(.peersCut(0), for: long),
                ]
            // The takeover arrives when another member has been elected.
            case 3:
                [
                    Link(.strayWrites(1, source.duration(.seconds(5)...(.seconds(30)))), for: long),
                    Link(.peersCut(2), for: silence + .seconds(5)), Link(.nodeCrash(0), after: silence, for: long),
                ]
            // The standbys fall behind, and then the primary's machine dies.
            case 4:
                [
                    Link(.serverFreeze(1), for: .seconds(25)),
                    Link(.serverFreeze(2), after: .seconds(5), for: .seconds(20)),
                    Link(.nodeCrash(0), after: source.duration(.seconds(15)...(.seconds(20))), for: long),
                ]
            // A successor falls silent while the store can't be told.
            default:
                [
                    Link(.storeCut(0), for: source.duration(.seconds(2)...(.seconds(15)))),
                    Link(.oneWay(from: 0, to: 1), for: long), Link(.peersCut(1), for: long),
                ]
            }
        return FaultChain(start: source.duration(.seconds(40)...busy), links: links)
    }
}
