// A primary that the agent has suspended does not stay suspended.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSupport

@Suite("A suspended primary") struct SuspensionTests {
    static func suspended(for span: Duration) -> Observation {
        var observation = Observation.primary.server(.unresponsive("timeout"))
        observation.postgresSuspendedSince = observation.now - span
        return observation
    }

    static let rows: [Row] = [
        Row(
            "it is restarted as a replica after ttl", suspended(for: .seconds(30)), memory: { $0.role = .primary },
            fires: "suspension/too-long", then: .begins(.demote(.immediate))),
        Row(
            "even if the DCS is unreachable", suspended(for: .seconds(30)).storeSilent,
            memory: { $0.role = .primary }, fires: "suspension/too-long",
            then: .begins(.demote(.immediateWithoutLock))),
        Row(
            "even in maintenance mode", suspended(for: .seconds(30)).paused, memory: { $0.role = .primary },
            fires: "suspension/too-long", then: .begins(.demote(.immediate))),
    ]

    @Test(arguments: rows) func decides(_ row: Row) { row.check() }

    @Test func `a shorter suspension is left alone`() {
        #expect(
            SuspendedPrimaryRules.table.firstMatchingVerdict(
                for: Situation(Self.suspended(for: .seconds(29)), RuleState())) == nil)
    }
}
