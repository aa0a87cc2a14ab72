// Whole histories: the same seed tells the same story, and nothing forbidden happens in a few of them.

import PatroniPlatform
import TestSupport
import Testing

@testable import PatroniSimulation

/// Runs on a thread of its own: a history takes the thread's executor away.
func simulate(_ plan: SimulationPlan) async -> SimulationResult {
    await withCheckedContinuation { continuation in
        let code = DedicatedThread.start(name: "history", stackBytes: 16 << 20) {
            continuation.resume(returning: SimulationRun.run(plan, configurations: SimulatedConfigurationCache()))
        }
        precondition(code == 0, "no thread for a history")
    }
}

@Suite("Histories", .fewAtATime) struct HistoryTests {
    @Test("A seed tells the same story every time", arguments: [3, 38, 77] as [UInt64])
    func isDeterministic(seed: UInt64) async {
        let first = await simulate(SimulationPlan(seed: seed))
        let second = await simulate(SimulationPlan(seed: seed))
        #expect(first.statistics.traceHash == second.statistics.traceHash)
        #expect(first.statistics.events == second.statistics.events)
        #expect(first.statistics.haCycleCount > 100)
    }

    @Test("Different seeds tell different stories")
    func seedsDiffer() async {
        let first = await simulate(SimulationPlan(seed: 1, mode: .noFaults))
        let second = await simulate(SimulationPlan(seed: 2, mode: .noFaults))
        #expect(first.statistics.traceHash != second.statistics.traceHash)
    }

    @Test("Where nothing goes wrong, the first member leads and all others follow it")
    func calm() async {
        let result = await simulate(SimulationPlan(seed: 5, mode: .noFaults))
        #expect(result.violation == nil)
        // initdb's own beginning does not count as one.
        #expect(result.statistics.promotions == 0)
        #expect(result.statistics.baseBackups == result.plan.members.count - 1)
    }

    @Test("No seed of a small budget breaks a promise", arguments: [0, 1, 2, 3] as [UInt64])
    func budget(part: UInt64) async {
        for seed in (part * 10 + 1)...(part * 10 + 10) {
            let result = await simulate(SimulationPlan(seed: seed))
            guard let violation = result.violation else { continue }
            Issue.record("\(violation.explanation): patroni-simulator replay \(seed)")
        }
    }

    @Test("What once broke a promise does not any more", arguments: RegressionSeeds.runs)
    func mended(name: SimulationID) async {
        let violation = await simulate(SimulationPlan(seed: name.seed, mode: name.mode)).violation
        #expect(violation == nil, "\(violation?.explanation ?? ""): \(name.replayCommand)")
    }
}
