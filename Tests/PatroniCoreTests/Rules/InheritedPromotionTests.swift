// An agent begins beside a standby whose former agent held the leader key.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA

@Suite("An inherited promotion") struct InheritedPromotionTests {
    static let found = Observation.primary.server(.standby())

    static let requested = found.with { $0.hasPendingPromotionRequest = true }

    static let rows: [Row] = [
        Row(
            "a recorded request suffices, without the DCS and without a lease", requested.storeSilent.noLease,
            fires: "inherited-promotion/stop", then: .begins(.demote(.withoutDCS))),
        Row(
            "a recorded request is revoked if another member is the leader", requested.ledBy("beta"),
            fires: "inherited-promotion/stop", then: .begins(.demote(.withoutDCS))),
        Row(
            "in maintenance mode a recorded request is revoked once the leader lock has expired",
            requested.paused.unlocked, fires: "inherited-promotion/stop", then: .begins(.demote(.withoutDCS))),
        Row(
            "in maintenance mode a recorded request stands while this member holds the lock",
            requested.paused.asked(.failover(to: "alpha")), fires: "holding-the-lock/promote", then: .begins(.promote)),
        Row(
            "the standby is stopped before anything else", found, memory: { $0.recordPreviousAgentHeldLock() },
            fires: "inherited-promotion/stop", then: .begins(.demote(.withoutDCS))),
        Row(
            "also while the store is away", found.storeSilent.noLease, memory: { $0.recordPreviousAgentHeldLock() },
            fires: "inherited-promotion/stop", then: .begins(.demote(.withoutDCS))),
        Row(
            "also when it answers only later", found,
            memory: {
                $0.recordPreviousAgentHeldLock()
                $0.update(with: found.server(.unresponsive("timeout")))
            }, fires: "inherited-promotion/stop", then: .begins(.demote(.withoutDCS))),
        Row(
            "a server that has been stopped since is promoted", found,
            memory: {
                $0.recordPreviousAgentHeldLock()
                $0.update(with: found.server(.stopped))
            }, fires: "holding-the-lock/promote", then: .begins(.promote)),
        Row(
            "so is one that this agent has started before the store came back", found,
            memory: {
                $0.update(with: found.storeSilent.server(.stopped))
                $0.recordPreviousAgentHeldLock()
            }, fires: "holding-the-lock/promote", then: .begins(.promote)),
        Row(
            "a primary goes on", .primary, memory: { $0.recordPreviousAgentHeldLock() },
            fires: "holding-the-lock/no-action",
            then: .settles(.leading)),
        Row(
            "in maintenance mode the operator's failover goes on", found.paused.asked(.failover(to: "alpha")),
            memory: { $0.recordPreviousAgentHeldLock() }, fires: "holding-the-lock/promote", then: .begins(.promote)),
    ]

    @Test(arguments: rows) func decides(_ row: Row) { row.check() }

    @Test func `the leader of a standby cluster is a standby by design`() {
        var memory = RuleState()
        memory.recordPreviousAgentHeldLock()
        memory.update(with: Self.found.ofStandbyCluster)
        #expect(memory.mayHavePromotionRequestFromPreviousAgent == false)
    }
}
