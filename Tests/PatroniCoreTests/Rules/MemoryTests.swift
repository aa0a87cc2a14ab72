// What a member remembers from turn to turn.
// Facts: HA-021, HA-175, HA-413.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA

@Suite("Memory") struct MemoryTests {
    @Test func aCopyThatIsStartedAsAStandbyIsNoPrimaryThoughItsControlDataSaySo() {
        var memory = RuleState()
        memory.update(with: .crashedPrimary)
        #expect(memory.role == .primary)
        memory.recordJobStart(.start(.standby(.member("beta"))), at: .start)
        #expect(memory.role == .demoted)
    }

    @Test func `a promotion that nobody saw has begun a timeline all the same`() {
        var memory = RuleState()
        memory.update(with: .standby)
        memory.recordJobStart(.promote, at: .start)
        memory.recordJobEnd(.promote, .cancelled, at: .start, settings: ClusterSettings())
        memory.update(with: .crashedPrimary)
        #expect(memory.ownTimeline == .predatesAgentWithUnknownID)
        memory.recordJobStart(.promote, at: .start)
        memory.update(with: .stoppedStandby)
        #expect(memory.ownTimeline == .promotionStarted, "it never became a primary")
    }

    @Test func `after maintenance mode the log is compared again, though nothing seems to have changed`() {
        var memory = RuleState()
        memory.found(.none)
        memory.update(with: .standby)
        memory.update(with: .standby.paused)
        #expect(memory.divergence == .none)
        memory.update(with: .standby)
        #expect(memory.divergence == .unchecked)
        memory.found(.none)
        memory.update(with: .standby)
        #expect(memory.divergence == .none)
    }

    @Test(arguments: [ServerStatus.unresponsive("no answer in 2 s"), .starting])
    func `a server that tells nothing is what its files say, when its agent has just started`(_ status: ServerStatus) {
        var memory = RuleState()
        memory.update(with: .primary.server(status))
        #expect(memory.role == .primary)
        memory = RuleState()
        memory.update(with: .standby.server(status))
        #expect(memory.role == .replica)
    }

    @Test func `what the agent has made of a server it doesn't read from files`() {
        var memory = RuleState()
        memory.update(with: .crashedPrimary)
        memory.recordJobStart(.start(.standby(.member("beta"))), at: .start)
        memory.update(with: .crashedPrimary.server(.starting))
        #expect(memory.role == .demoted)
        memory = RuleState()
        memory.update(with: .primary.server(.starting).busy(.bootstrap))
        #expect(memory.role == .uninitialized)
    }

    @Test func `a promotion begins a timeline of our own, until the log has become a leader's`() {
        var memory = RuleState()
        memory.recordJobStart(.promote, at: .start)
        memory.update(with: .standby.server(.standby(timeline: 2)))
        #expect(memory.ownTimeline == .promotionStarted)
        memory.update(with: .standby.server(.primary(timeline: 3)))
        memory.recordJobEnd(.promote, .succeeded, at: .start, settings: ClusterSettings())
        memory.update(with: .standby.server(.standby(timeline: 3)))
        #expect(memory.ownTimeline == .createdByOwnPromotion(Timeline(3)))
        memory.found(.diverged)
        #expect(memory.ownTimeline == .createdByOwnPromotion(Timeline(3)))
        var rewound = memory
        rewound.recordJobEnd(.rewind(from: "alpha"), .succeeded, at: .start, settings: ClusterSettings())
        #expect(rewound.ownTimeline == nil)
        memory.found(.none)
        #expect(memory.ownTimeline == nil)
    }

    @Test func `what a stopped primary runs on is its own until somebody sends it more`() {
        var memory = RuleState()
        memory.update(with: .crashedPrimary)
        #expect(memory.ownTimeline == .predatesAgentWithUnknownID)
        let progress = StandbyProgress(received: nil, replayed: LSN(100))
        let alone = RunningServer(recovery: .standby(progress), timeline: Timeline(3), version: 150_018)
        var streaming = memory
        memory.update(with: .standby.server(.running(alone)))
        #expect(memory.ownTimeline == .predatesAgent(Timeline(3)))
        streaming.update(with: .standby)
        #expect(streaming.ownTimeline == nil)
        var standby = RuleState()
        standby.update(with: .stoppedStandby)
        #expect(standby.ownTimeline == nil)
        // Found running by an agent that has just started, and stopped beside another leader.
        var second = RuleState()
        second.role = .primary
        second.recordJobEnd(.demote(.immediate), .succeeded, at: .start, settings: ClusterSettings())
        #expect(second.ownTimeline == .predatesAgentWithUnknownID)
    }

    @Test func `a job that was called off may have done what it was for`() {
        var turn = DecisionCycle(.primary.busy(.promote), RuleState())
        turn.record(.cancelledJobEnded(.cancelJob, .succeeded))
        #expect(
            turn.ruleState.role == .primary && turn.ruleState.raceBackoffUntil == nil && turn.observation.job == nil)
        turn = DecisionCycle(.primary.busy(.promote), RuleState())
        turn.record(.cancelledJobEnded(.cancelJob, .failed("PostgreSQL ended")))
        #expect(turn.ruleState.raceBackoffUntil != nil)
    }

    @Test func `a primary that could not be stopped has to be stopped again`() {
        var memory = RuleState()
        let silent = Observation.primary.server(.unresponsive("no answer in 2 s"))
        memory.update(with: silent)
        memory.recordJobEnd(
            .demote(.immediate), .failed("its processes can't be killed"), at: .start, settings: ClusterSettings())
        memory.update(with: silent)
        #expect(memory.role == .primary)
        #expect(memory.unresponsiveSince == .start)
        memory.recordJobEnd(.demote(.immediate), .succeeded, at: .start, settings: ClusterSettings())
        #expect(memory.role == .demoted)
    }

    @Test(arguments: [Job.reinitializeFromLeader("alpha"), .rewind(from: .remote)])
    func `a job that removes the slots ends the delay between two copies of them`(job: Job) {
        var state = RuleState()
        state.recordJobEnd(.copySlots(["a"], from: "alpha"), .succeeded, at: .start, settings: ClusterSettings())
        #expect(state.slotsCopiedAt == .start)
        state.recordJobEnd(job, .succeeded, at: .start, settings: ClusterSettings())
        #expect(state.slotsCopiedAt == nil)
    }

    @Test func aPrimaryThatIsStartedAgainStaysOne() {
        var memory = RuleState()
        memory.update(with: .crashedPrimary)
        memory.recordJobStart(.start(.primary), at: .start)
        #expect(memory.role == .primary)
    }
}
