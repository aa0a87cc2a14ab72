// Remembered facts expire when the data, the database or the cluster's role changes.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSupport

@Suite("Fact scopes") struct FactScopeTests {
    private static func stopped(checkpoint: UInt64, _ change: (inout ControlData) -> Void = { _ in }) -> Observation {
        var control = ControlData.make(.inProduction)
        control.checkpoint = LSN(checkpoint)
        change(&control)
        return Observation.crashedPrimary.with { $0.dataDirectory = .initialized(control) }
    }

    /// Returns which of a fact about the data and a fact about the role remain after the observation.
    private func remainingFacts(after observation: Observation) -> [Bool] {
        var state = RuleState()
        state.checkScopes(against: Self.stopped(checkpoint: 500))
        (state.ownTimeline, state.wasStoppedWithoutDCS) = (.createdByOwnPromotion(Timeline(2)), true)
        state.checkScopes(against: observation)
        return [state.ownTimeline != nil, state.wasStoppedWithoutDCS != nil]
    }

    @Test func `a later checkpoint belongs to the same copy`() {
        #expect(remainingFacts(after: Self.stopped(checkpoint: 600)) == [true, true])
    }

    @Test func `an older copy that replaced the data between two cycles ends the facts`() {
        #expect(remainingFacts(after: Self.stopped(checkpoint: 400)) == [false, false])
    }

    @Test func `an empty directory ends the facts`() {
        #expect(
            remainingFacts(after: Self.stopped(checkpoint: 500).with { $0.dataDirectory = .empty }) == [false, false])
    }

    @Test func `another database ends the facts`() throws {
        let other = try #require(SystemIdentifier("7999999999999999999"))
        #expect(remainingFacts(after: Self.stopped(checkpoint: 600) { $0.systemIdentifier = other }) == [false, false])
    }

    @Test func `a demotion of the cluster ends only the facts about its role`() {
        let demoted = Self.stopped(checkpoint: 500).with {
            $0.settings.standbyCluster = StandbyClusterSource(["host": "remote"])
        }
        #expect(remainingFacts(after: demoted) == [true, false])
    }
}
