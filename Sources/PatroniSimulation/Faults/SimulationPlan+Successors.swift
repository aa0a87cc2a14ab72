// Generates simulation runs with `sealed_failover: always`, which enables fast failover for asynchronous replicas too.

import PatroniSupport

extension SimulationPlan {
    /// The first seed for which a run in `brief` mode can get `sealed_failover: always`. Lower seeds must stay
    /// unchanged, because some of them are regression seeds.
    static let firstSeedWithAsyncSealedFailover: UInt64 = 10_000_000

    /// Sets `sealed_failover: always` in half of the simulation runs, using a separate random source. Runs with
    /// synchronous replication get the setting too, because operators can switch the replication mode.
    mutating func randomlyEnableAsyncSealedFailover(isRequired: Bool, latestStart: Duration) {
        var source = RandomSource(seed: seed &+ 0x5BE0_CD19_137E_2179)
        guard isRequired || dynamicConfiguration["sealed_failover"] == nil && source.chance(50) else { return }
        dynamicConfiguration["sealed_failover"] = "always"
        if source.chance(40) { dynamicConfiguration["sealed_failover_silence"] = source.pick([2, 2, 3, 10]) }
        if source.chance(80) { hasFencer = true }
        if source.chance(25) { dynamicConfiguration["maximum_lag_on_failover"] = 10_000 }
        if source.chance(isRequired ? 70 : 30) {
            let silence =
                dynamicConfiguration["sealed_failover_silence"]?.int.map { Duration.seconds($0) } ?? .seconds(5)
            faultChain = FaultChain.randomForAsyncSealedFailover(
                using: &source, silenceTimeout: silence, latestStart: latestStart)
        }
        for _ in 0..<source.integer(below: 3) {
            let change: JSONObject = source.pick([
                ["sealed_failover": true], ["sealed_failover": "always"], ["sealed_failover_silence": 2],
                ["sealed_failover_silence": 8], ["synchronous_mode": true], ["synchronous_mode": false],
            ])
            // The change often comes just before the faults, so that the leader and the replicas use different
            // settings.
            let near = faultChain.map { $0.start - source.duration(.zero...(.seconds(1))) }
            let at = source.chance(50) ? near : nil
            commands.append(
                PlannedCommand(command: .configure(change), at: at ?? source.duration(.seconds(40)...latestStart)))
        }
        commands.sort { $0.at < $1.at }
    }
}

extension FaultChain {
    /// Generates faults that occur while the replicas are declaring an unresponsive leader failed.
    fileprivate static func randomForAsyncSealedFailover(
        using source: inout RandomSource, silenceTimeout: Duration, latestStart: Duration
    )
        -> FaultChain
    {
        let long = source.duration(.seconds(30)...(.seconds(100)))
        let about = source.duration((silenceTimeout - .seconds(1))...(silenceTimeout + .milliseconds(1500)))
        let links: [Link] =
            switch source.integer(below: 6) {
            // The primary becomes reachable again just as the other members declare it failed.
            case 0: [Link(source.pick([.networkIsolation(0), .nodeFreeze(0), .peerPartition(0)]), for: about)]
            // In this fault chain, the primary's agent fails and cannot suspend writes. The node is then isolated, so
            // the replicas cannot detect that PostgreSQL is still running.
            case 1:
                [
                    Link(source.pick([.agentFreeze(0), .agentCrash(0)]), for: source.pick([about, long])),
                    Link(.networkIsolation(0), after: source.duration(.zero...silenceTimeout), for: long),
                ]
            // The replica's takeover is slow, and the primary's write of the successor list reaches the DCS first.
            case 2:
                [
                    Link(.slowNetwork(1, source.duration(.milliseconds(100)...(.seconds(1)))), for: long),
                    Link(.networkIsolation(0), for: about), Link(.peerPartition(0), for: long),
                ]
            // In this fault chain, a replica's takeover write is delayed and reaches the DCS after another member has
            // been elected.
            case 3:
                [
                    Link(.delayedDCSWrites(1, source.duration(.seconds(5)...(.seconds(30)))), for: long),
                    Link(.peerPartition(2), for: silenceTimeout + .seconds(5)),
                    Link(.nodeCrash(0), after: silenceTimeout, for: long),
                ]
            // The replicas fall behind, and then the primary's host fails.
            case 4:
                [
                    Link(.serverFreeze(1), for: .seconds(25)),
                    Link(.serverFreeze(2), after: .seconds(5), for: .seconds(20)),
                    Link(.nodeCrash(0), after: source.duration(.seconds(15)...(.seconds(20))), for: long),
                ]
            // A replica that is listed as a successor becomes unreachable while the leader cannot write to the DCS.
            default:
                [
                    Link(.dcsPartition(0), for: source.duration(.seconds(2)...(.seconds(15)))),
                    Link(.oneWayPartition(from: 0, to: 1), for: long), Link(.peerPartition(1), for: long),
                ]
            }
        return FaultChain(start: source.duration(.seconds(40)...latestStart), links: links)
    }
}
