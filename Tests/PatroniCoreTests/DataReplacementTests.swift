// The state machine of restores and major upgrades, and what a member does with staged data.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSupport

@Suite struct DataReplacementTests {
    private static let started = MajorUpgrade(UpgradeRequest(version: 17)).startingAttempt(by: "alpha")
    private static let committed = started.activatingDatabase(.ours, insteadOf: .foreign)

    /// Returns the steps that follow `event` at `step`, if all other steps succeed.
    private func steps(
        of machine: DataReplacement?, after event: DataReplacement.Event = .succeeded,
        at step: DataReplacement.Step? = nil
    ) -> [DataReplacement.Step] {
        guard var machine else { return [] }
        if let step {
            for _ in 0..<20 where machine.step != step { machine.record(.succeeded) }
            machine.record(event)
        }
        var steps = [machine.step]
        while true {
            if case .finished = machine.step { return steps }
            machine.record(.succeeded)
            steps.append(machine.step)
        }
    }

    private func work(on plan: MajorUpgrade, as me: MemberName = "alpha", isPaused: Bool = false) -> [DataReplacement
        .Step]
    {
        steps(
            of: DataReplacement(
                continuing: plan, in: Cluster(), as: me, onTimeline: Timeline(1), at: LSN(1), isPaused: isPaused))
    }

    @Test(arguments: [
        DataReplacement.Step.prepareStop, .announce(.stop), .stopPrimary, .announce(.convert), .convert, .commit,
    ])
    func `a failure before the commit fails the plan, and an interruption leaves it`(_ step: DataReplacement.Step) {
        #expect(steps(of: .switching, after: .failed("x"), at: step) == [.recordFailure("x"), .finished(failure: "x")])
        #expect(steps(of: .switching, after: .interrupted("x"), at: step) == [.finished(failure: "x")])
    }

    @Test(arguments: [DataReplacement.Step.activate, .startPrimary])
    func `a failure after the commit is only published`(_ step: DataReplacement.Step) {
        #expect(steps(of: .switching, after: .failed("x"), at: step) == [.recordProblem("x"), .finished(failure: "x")])
    }

    @Test func `the primary is not stopped without staged data`() {
        #expect(steps(of: .switching, after: .failed("x"), at: .verifyStagedData) == [.reset, .finished(failure: nil)])
    }

    @Test func `the leader continues a plan from its step`() {
        let staging: [DataReplacement.Step] = [
            .claimOperation, .beginAttempt, .stage, .checkpoint, .announce(.stop), .finished(failure: nil),
        ]
        #expect(work(on: Self.started) == staging)
        #expect(work(on: Self.started.advanced(to: .convert), as: "beta") == staging)
        #expect(work(on: Self.started.advanced(to: .stop)) == [], "the rules start the switch")
        #expect(work(on: Self.committed).first == .announce(.rebuild))
        #expect(work(on: Self.committed.advanced(to: .rebuild), as: "beta").first == .complete)
        for step in [ReplacementStep.done, .failed, .cancelled] {
            #expect(work(on: Self.started.advanced(to: step)) == [])
        }
    }

    @Test func `maintenance mode and repeated interruptions fail an uncommitted plan`() {
        #expect(
            work(on: Self.started, isPaused: true).first
                == .recordFailure("maintenance mode was enabled before the switch"))
        #expect(work(on: Self.committed, isPaused: true).first == .announce(.rebuild))
        let tired = (1..<DataReplacement.maximumAttempts).reduce(Self.started) { plan, _ in
            plan.startingAttempt(by: "alpha")
        }
        #expect(work(on: tired).first == .recordFailure("the major upgrade was interrupted 5 times"))
    }

    @Test(arguments: [
        (ReplacementStep.prepare, StagedDataDisposition.discard), (.stop, .resetPlan), (.convert, .resetPlan),
        (.activate, .activate),
        (.rebuild, .activate), (.done, .activate), (.failed, .discard), (.cancelled, .discard),
    ])
    func `a converted cluster is activated only if it was committed`(
        step: ReplacementStep, expected: StagedDataDisposition
    ) {
        var cluster = Cluster()
        cluster.upgrade = Self.committed.advanced(to: step)
        func disposition() -> StagedDataDisposition {
            StagedDataDisposition(of: .converted(.ours), MajorUpgrade.self, in: cluster, me: "alpha", directory: .empty)
        }
        #expect(disposition() == expected)
        (cluster.upgrade, cluster.planVersions) = (nil, .init(upgrade: KeyVersion(1)))
        #expect(disposition() == .keep, "the plan is unreadable")
    }
}
