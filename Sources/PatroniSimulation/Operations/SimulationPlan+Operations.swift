// Pairs of cluster operations, with a crash, an abort, a failover or a DCS rollback at one of their steps.

import PatroniClusterModel
import PatroniSupport

extension SimulationPlan {
    private typealias Link = FaultChain.Link

    /// Replaces most of the plan's faults, so that the operations get far enough to be disturbed. The seed modulo 25
    /// selects the two kinds, so that any range of seeds covers all ordered pairs equally.
    mutating func addOperations() {
        var source = RandomSource(seed: seed &+ 0x2B99_2DDF_A232_49D6)
        let (kinds, start) = (ClusterOperation.Kind.allCases, source.duration(.seconds(35)...(.seconds(50))))
        (faults, commands) = (source.chance(30) ? Array(faults.prefix(2)) : [], source.chance(30) ? commands : [])
        (faultChain, dcsFaultChain) = (nil, nil)
        var (pair, at) = ([kinds[Int(seed % 5)], kinds[Int(seed / 5 % 5)]], start)
        // Most faults are found in the steps of a plan.
        if !pair.contains(.restore), !pair.contains(.upgrade) { pair.append(source.pick([.restore, .upgrade])) }
        for kind in pair {
            commands.append(PlannedCommand(command: .operation(kind, on: source.integer(below: members.count)), at: at))
            at += source.duration(.zero...(source.chance(40) ? .milliseconds(20) : .seconds(30)))
        }
        operationFaultChains = [FaultChain(start: start, links: Self.planDCSRollback(&source))].filter { _ in
            source.chance(35)
        }
        for _ in 0...source.integer(below: 3) {
            operationFaultChains.append(
                FaultChain(start: start, links: [Self.atStep(Self.randomFault(&source), &source)]))
        }
        faultsEnd = max(faultsEnd, .seconds(190))
        // An operation can start just before the faults end.
        recoveryDeadline = faultsEnd + Self.recoveryTimeLimit + .seconds(90)
        (totalDuration, healthyTimeBeforeEarlyExit) = (recoveryDeadline + .seconds(60), .seconds(30))
    }

    private static func atStep(_ fault: Fault, _ source: inout RandomSource) -> Link {
        Link(
            startCondition: .afterEvent(
                .operationStep(1 + source.integer(below: 20)),
                source.chance(60) ? .zero : source.duration(.zero...(.seconds(2)))),
            fault: fault, duration: source.duration(.seconds(1)...(.seconds(source.chance(50) ? 10 : 70))))
    }

    private static func randomFault(_ source: inout RandomSource) -> Fault {
        let member = source.chance(80) ? 0 : 1
        return source.pick([
            .commandCrash, .commandFreeze, .abortRequest, .abortRequest, .switchoverRequest(to: nil),
            .nodeCrash(member),
            .nodeCrash(member), .agentCrash(member), .agentCrash(member), .agentFreeze(member), .serverCrash(member),
            .nodeFreeze(member), .networkIsolation(member), .noResponsesFromDCS(member), .dcsOutage(isForgiving: false),
            .delayedDCSWrites(member, .seconds(12)),
        ])
    }

    /// A backup of the DCS is taken at one step, and restored later. Sometimes the operation is aborted in between.
    private static func planDCSRollback(_ source: inout RandomSource) -> [Link] {
        let abort = Link(.abortRequest, after: source.duration(.zero...(.seconds(1))), for: .milliseconds(1))
        return [atStep(.dcsRollback, &source)] + (source.chance(40) ? [abort] : [])
    }
}
