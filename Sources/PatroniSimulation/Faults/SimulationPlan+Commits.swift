// Situations in which acknowledged commits depend on the code that drives PostgreSQL.

import PatroniSupport

extension SimulationPlan {
    private typealias Link = FaultChain.Link

    /// Adds one such situation. The seed modulo 6 selects it, and half of all seeds get a switchover.
    mutating func addThreatToCommits(latestStart: Duration) {
        var source = RandomSource(seed: seed &+ 0x2545_F491_4F6C_DD1D)
        isApplicationIdle = false
        if seed % 6 >= 3 {
            dynamicConfiguration["synchronous_mode"] = source.chance(50) ? "quorum" : true
            dynamicConfiguration["synchronous_mode_strict"] = .bool(source.chance(50))
            dynamicConfiguration["synchronous_mode_strict_wildcard"] = .bool(source.chance(30))
        }
        let links =
            switch seed % 6 {
            case 3: Self.planAgentRestartWithWaitingCommits(&source)
            case 4: planRestartDuringDCSOutage(&source)
            case 5: Self.planRestoredStandby(&source)
            default: Self.planSwitchoverToSlowReplica(&source)
            }
        incidentFaultChain = FaultChain(start: source.duration(.seconds(40)...latestStart), links: links)
        let extra = Duration.seconds(150)
        (faultsEnd, recoveryDeadline, totalDuration) = (
            faultsEnd + extra, recoveryDeadline + extra, totalDuration + extra
        )
    }

    /// One or two replicas become slow before the request, or just as the primary stops. The candidate sometimes fails
    /// when the leader lock is released.
    private static func planSwitchoverToSlowReplica(_ source: inout RandomSource) -> [Link] {
        let span = source.duration(.seconds(1)...(.seconds(100)))
        let slow = source.pick([[1], [2], [1, 2]]).map { role in
            Link(.slowReception(role, bytesPerSecond: source.pick([0, 0, 500, 3000])), for: span)
        }
        var request = Link(.switchoverRequest(to: source.pick([nil, 1, 1, 2])), for: .seconds(1))
        var links: [Link]
        if source.chance(50) {
            request.startCondition = .afterPreviousFault(source.duration(.zero...(.seconds(10))))
            links = slow + [request]
        } else {
            links = [request] + slow
            links[1].startCondition = .afterEvent(.stopRequested(0), .zero)
        }
        if source.chance(30) {
            links.append(
                Link(startCondition: .afterEvent(.leaderLockReleased(0), .zero), fault: .nodeCrash(1), duration: span))
        }
        return links
    }

    private static func planAgentRestartWithWaitingCommits(_ source: inout RandomSource) -> [Link] {
        let long = source.duration(.seconds(40)...(.seconds(90)))
        return stallStandbys(for: long) + [
            Link(.agentCrash(0), after: .seconds(1), for: .milliseconds(100)), Link(.dcsPartition(0), for: long),
            Link(.nodeCrash(0), after: source.duration(.seconds(2)...(.seconds(15))), for: long),
        ]
    }

    private mutating func planRestartDuringDCSOutage(_ source: inout RandomSource) -> [Link] {
        dynamicConfiguration["failsafe_mode"] = true
        let long = source.duration(.seconds(60)...(.seconds(90)))
        return [
            Link(.dcsOutage(isForgiving: true), for: long),
            Link(.serverCrash(0), after: source.duration(.seconds(5)...(.seconds(25))), for: .seconds(1)),
            Link(.restartRequest(0), after: source.duration(.zero...(.seconds(5))), for: .seconds(1)),
        ] + Self.stallStandbys(for: long) + [Link(.nodeCrash(0), after: .seconds(25), for: long)]
    }

    /// The primary fails shortly before its standby returns with older data.
    private static func planRestoredStandby(_ source: inout RandomSource) -> [Link] {
        [
            Link(.restoredReplica(1), for: .seconds(20)),
            Link(
                .nodeCrash(0), after: source.duration(.seconds(18)...(.seconds(22))),
                for: source.duration(.seconds(40)...(.seconds(90)))),
        ]
    }

    private static func stallStandbys(for span: Duration) -> [Link] {
        [1, 2].map { Link(.slowReception($0, bytesPerSecond: 0), for: span) }
    }
}
