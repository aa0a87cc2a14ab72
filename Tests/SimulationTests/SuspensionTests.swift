// Whole clusters in which the primary is suspended, or a promotion outlives its agent.

import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import TestSupport
import Testing

@testable import PatroniSimulation

@Suite("Suspensions and orphaned promotions", .fewAtATime) struct SuspensionHistoryTests {
    /// Alpha is the leader when the first fault begins.
    private func plan(_ settings: JSONObject, members: Int = 3, _ faults: [(Fault, at: Int, lasts: Int)])
        -> SimulationPlan
    {
        var plan = SimulationPlan(seed: 1, mode: .noFaults)
        plan.members = Array(repeating: SimulationPlan.MemberPlan(), count: members)
        plan.dynamicConfiguration = [
            "ttl": 30, "loop_wait": 10, "retry_timeout": 10, "postgresql": ["use_pg_rewind": true],
        ]
        plan.dynamicConfiguration.apply(patch: settings)
        (plan.hasFencer, plan.usesTypicalDurations, plan.startsAgentsSimultaneously) = (true, true, false)
        (plan.totalDuration, plan.faultsEnd, plan.recoveryDeadline) = (.seconds(300), .seconds(800), .seconds(801))
        plan.faults = faults.map { PlannedFault(fault: $0.0, start: .seconds($0.at), duration: .seconds($0.lasts)) }
        return plan
    }

    /// The events of one member from the first fault on.
    private func events(of member: Int, in plan: SimulationPlan) async -> [String] {
        await withCheckedContinuation { continuation in
            let code = DedicatedThread.start(name: "history", stackBytes: 16 << 20) {
                var (lines, hasBegun) = ([String](), false)
                let result = SimulationRun.run(plan, configurations: SimulatedConfigurationCache()) { _, actor, text in
                    if case .fault = actor { hasBegun = true }
                    if hasBegun, case .member(member) = actor { lines.append(text) }
                }
                continuation.resume(returning: lines + [result.violation?.explanation ?? "no violation"])
            }
            precondition(code == 0, "no thread for a history")
        }
    }

    private func expect(
        _ lines: [String], has wanted: [String], lacks unwanted: [String], at place: SourceLocation = #_sourceLocation
    ) {
        let story = lines.joined(separator: "\n")
        for text in wanted + ["no violation"] {
            #expect(story.contains(text), "no \"\(text)\" in \(story)", sourceLocation: place)
        }
        for text in unwanted { #expect(!story.contains(text), "\"\(text)\" in \(story)", sourceLocation: place) }
    }

    private static let resumed = ["PostgreSQL is made to stand still", "PostgreSQL goes on"]
    private static let ended = ["PostgreSQL is stopped", "the fencer kills"]

    @Test(arguments: [62, 64, 65, 68])
    func `the agent does not mistake its own suspension for a hang`(start: Int) async {
        let faults: [(Fault, at: Int, lasts: Int)] = [
            (.dcsOutage(isForgiving: false), start, 14), (.agentFreeze(1), start, 40),
        ]
        expect(
            await events(of: 0, in: plan(["sealed_failover": "always"], faults)), has: Self.resumed, lacks: Self.ended)
    }

    @Test(arguments: [["synchronous_mode": true], ["sealed_failover": "always"]] as [JSONObject])
    func `in failsafe mode the primary resumes after a standby's agent has restarted`(mode: JSONObject) async {
        var settings: JSONObject = ["failsafe_mode": true, "ttl": 20, "loop_wait": 3, "retry_timeout": 4]
        settings.apply(patch: mode)
        let plan = plan(settings, members: 2, [(.dcsOutage(isForgiving: true), 60, 150), (.agentCrash(1), 80, 1)])
        expect(await events(of: 0, in: plan), has: Self.resumed, lacks: Self.ended)
    }

    @Test(arguments: [["synchronous_mode": true], ["sealed_failover": "always"]] as [JSONObject], [61, 64, 68])
    func `a frozen primary is killed after five seconds, whenever the next cycle is due`(mode: JSONObject, start: Int)
        async
    {
        let (short, long) = (plan(mode, [(.serverFreeze(0), start, 5)]), plan(mode, [(.serverFreeze(0), start, 7)]))
        expect(await events(of: 0, in: short), has: [], lacks: Self.ended + ["give-way"])
        expect(await events(of: 0, in: long), has: ["give-way"], lacks: [])
    }

    @Test(arguments: [4, 25])
    func `the fencer honours sealed_failover_silence in synchronous mode`(frozen: Int) async {
        let plan = plan(["synchronous_mode": true, "sealed_failover_silence": 15], [(.nodeFreeze(0), 61, frozen)])
        let isFenced = frozen > 15
        expect(
            await events(of: 0, in: plan), has: isFenced ? ["the fencer suspends"] : [],
            lacks: isFenced ? [] : Self.ended)
    }

    private static let modes: [JSONObject] = [[:], ["synchronous_mode": true], ["sealed_failover": "always"]]

    @Test(arguments: modes, [35, 600])
    func `a primary continues after all hosts have paused`(mode: JSONObject, seconds: Int) async {
        var plan = plan(mode, (0..<3).map { (.nodeFreeze($0), 61, seconds) })
        plan.totalDuration = .seconds(seconds + 150)
        expect(
            await events(of: 0, in: plan), has: ["the fencer suspends", "PostgreSQL goes on"], lacks: Self.ended)
    }

    @Test(arguments: [40, 100])
    func `a suspended primary that has been replaced is never resumed`(frozen: Int) async {
        let lines = await events(of: 0, in: plan([:], [(.agentFreeze(0), 61, frozen)]))
        expect(lines, has: ["the fencer suspends", "starts as a standby"], lacks: ["PostgreSQL goes on"])
    }

    @Test func `failing heartbeats are logged once`() async {
        let lines = await events(of: 0, in: plan(["synchronous_mode": true], [(.agentFreeze(2), 60, 10)]))
        #expect(lines.count { $0.contains("could not send heartbeats to member \"gamma\"") } == 1)
        #expect(lines.count { $0.contains("member \"gamma\" is accepting heartbeats again") } == 1)
    }

    private static let sealedFailoverModes: [JSONObject] = [
        ["synchronous_mode": true], ["synchronous_mode": "quorum", "synchronous_mode_strict": true],
        ["sealed_failover": "always", "sealed_failover_silence": 2],
    ]

    /// Some isolations end just before the standby retries a DCS request, so its report precedes the next heartbeat.
    @Test(arguments: sealedFailoverModes, [4100, 4400, 4700, 7400])
    func `a standby that returns from its own isolation does not demote the primary`(
        mode: JSONObject, milliseconds: Int
    ) async {
        var plan = plan(mode, members: 2, [])
        plan.dynamicConfiguration.apply(patch: ["retry_timeout": 3])
        plan.totalDuration = .seconds(75)
        plan.faults = [
            PlannedFault(fault: .networkIsolation(1), start: .seconds(60), duration: .milliseconds(milliseconds))
        ]
        expect(await events(of: 0, in: plan), has: ["the leader with the lock"], lacks: Self.ended)
    }

    @Test(arguments: sealedFailoverModes, [2, 3])
    func `a primary that reaches only the DCS continues`(mode: JSONObject, members: Int) async {
        let lines = await events(of: 0, in: plan(mode, members: members, [(.peerPartition(0), 60, 40)]))
        expect(lines, has: ["the leader with the lock"], lacks: Self.ended)
    }

    @Test(arguments: sealedFailoverModes)
    func `a primary continues if no member reaches any other`(mode: JSONObject) async {
        let lines = await events(of: 0, in: plan(mode, (0..<3).map { (.peerPartition($0), 60, 20) }))
        expect(lines, has: ["the leader with the lock"], lacks: Self.ended)
    }

    @Test(arguments: modes, [20, 22, 24, 35, 100])
    func `a primary in failsafe mode continues after all hosts have paused`(mode: JSONObject, seconds: Int) async {
        var plan = plan(
            mode, [(.dcsOutage(isForgiving: true), 60, 200)] + (0..<3).map { (.nodeFreeze($0), 100, seconds) })
        plan.dynamicConfiguration.apply(patch: ["failsafe_mode": true])
        expect(await events(of: 0, in: plan), has: ["failsafe/accepted"], lacks: Self.ended)
    }

    @Test(arguments: [72, 75, 78, 81])
    func `a standby that has accepted failsafe mode does not seal`(start: Int) async {
        let settings: JSONObject = ["failsafe_mode": true, "synchronous_mode": true]
        let plan = plan(settings, members: 2, [(.dcsPartition(0), 60, 100), (.nodeFreeze(0), start, 7)])
        expect(await events(of: 1, in: plan), has: [], lacks: ["sealed-failover/seal"])
        expect(await events(of: 0, in: plan), has: ["failsafe/accepted"], lacks: Self.ended)
    }

    @Test(arguments: sealedFailoverModes, [(Fault.agentCrash(1), 25), (.nodeFreeze(0), 7), (.peerPartition(0), 40)])
    func `a primary continues while the DCS is full`(mode: JSONObject, fault: (Fault, seconds: Int)) async {
        let plan = plan(mode, members: 2, [(.fullDCS, 60, 150), (fault.0, 80, fault.seconds)])
        expect(await events(of: 0, in: plan), has: ["the leader with the lock"], lacks: Self.ended)
    }

    @Test(arguments: sealedFailoverModes)
    func `a standby does not seal while the DCS rejects its report`(mode: JSONObject) async {
        let plan = plan(mode, [(.fullDCS, 61, 150), (.nodeFreeze(0), 61, 7)])
        expect(await events(of: 1, in: plan), has: ["sealed-failover"], lacks: ["sealed-failover/seal"])
        expect(await events(of: 0, in: plan), has: ["the leader with the lock"], lacks: Self.ended)
    }

    @Test(arguments: sealedFailoverModes)
    func `sealed failover works again when the DCS has room`(mode: JSONObject) async {
        let plan = plan(mode, [(.fullDCS, 60, 40), (.nodeCrash(0), 120, 60)])
        let lines = await events(of: 1, in: plan) + events(of: 2, in: plan)
        expect(lines, has: ["sealed-failover/won"], lacks: [])
    }

    @Test func `a stopped replica does not prevent the resumption in failsafe mode`() async {
        let faults: [(Fault, at: Int, lasts: Int)] = [
            (.dcsOutage(isForgiving: true), 60, 200), (.serverCrash(2), 70, 1), (.nodeFreeze(0), 100, 35),
        ]
        expect(
            await events(of: 0, in: plan(["failsafe_mode": true], faults)), has: ["PostgreSQL goes on"],
            lacks: Self.ended)
    }

    /// Beta is promoted during the suspension, and has stepped down again when alpha's agent returns.
    @Test func `failsafe mode does not resume a primary that has been replaced`() async {
        let faults: [(Fault, at: Int, lasts: Int)] = [
            (.agentFreeze(0), 60, 50), (.dcsOutage(isForgiving: true), 95, 100), (.agentCrash(1), 96, 1),
            (.serverCrash(1), 96, 1),
        ]
        let lines = await events(of: 0, in: plan(["failsafe_mode": true], members: 2, faults))
        expect(lines, has: ["the fencer suspends"], lacks: ["PostgreSQL goes on"])
    }

    /// Beta is promoted at about 61 s and replays for a minute. Its agent dies at 70 s.
    private func orphanedPromotion(hasFencer: Bool, agentReturnsAfter delay: Int) -> SimulationPlan {
        var plan = plan(
            [:], [(.longReplay(1, .seconds(60)), 50, 18), (.agentCrash(1), 70, delay), (.dcsPartition(1), 70, 80)])
        plan.commands = [PlannedCommand(command: .switchover(to: 1), at: .seconds(60))]
        plan.hasFencer = hasFencer
        return plan
    }

    @Test(arguments: [true, false])
    func `a promotion ends with the lease if its agent has died`(hasFencer: Bool) async {
        let lines = await events(of: 1, in: orphanedPromotion(hasFencer: hasFencer, agentReturnsAfter: 80))
        expect(lines, has: ["to replay", "the fencer kills"], lacks: ["is a primary on timeline"])
    }

    @Test func `a new agent without the DCS revokes the promotion`() async {
        var plan = orphanedPromotion(hasFencer: false, agentReturnsAfter: 1)
        plan.dynamicConfiguration.apply(patch: ["retry_timeout": 3, "sealed_failover": "always"])
        expect(await events(of: 1, in: plan), has: ["inherited-promotion/stop"], lacks: ["is a primary on timeline"])
    }

    @Test func `the model completes a long replay without its agent`() async {
        var plan = orphanedPromotion(hasFencer: false, agentReturnsAfter: 80)
        plan.dynamicConfiguration.apply(patch: ["ttl": 120])
        expect(await events(of: 1, in: plan), has: ["the agent dies", "is a primary on timeline"], lacks: [])
    }
}
