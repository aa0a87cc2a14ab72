// Conditions that resemble failures although PostgreSQL is working: rejected logins, and promotions with a lot of WAL
// to replay.

extension SimulationPlan {
    /// Randomly adds rejected logins and long WAL replays to the plan. It uses a separate random source, so that the
    /// other faults of existing seeds stay the same.
    mutating func addRandomLoginAndReplayFaults(latestStart: Duration) {
        var source = RandomSource(seed: seed &+ 0x1B87_3593_CC9E_2D51)
        func add(_ fault: Fault, atMost longest: Duration) {
            let start = source.duration(.seconds(30)...latestStart)
            let lasts = min(source.duration(.seconds(10)...longest), faultsEnd - start)
            faults.append(PlannedFault(fault: fault, start: start, duration: lasts))
        }
        if source.chance(20) {
            // All members share one password, so a wrong one often affects all of them.
            let isEverywhere = source.chance(50)
            let chosen = source.integer(below: members.count)
            for member in members.indices where isEverywhere || member == chosen {
                add(.refusedLogin(member), atMost: .seconds(200))
            }
        }
        if source.chance(10) {
            let span = source.duration(.seconds(5)...(.seconds(100)))
            for member in members.indices { add(.longReplay(member, span), atMost: .seconds(300)) }
        }
    }
}
