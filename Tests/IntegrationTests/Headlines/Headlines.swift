// A few situations of docs/dev/status-messages.md on real servers. `make headlines` runs all of them.

import Testing

/// The cluster that the situations share. A situation fails if the cluster does not recover from it.
enum SharedStage {
    private static let fixture = ReusableFixture { try await Stage.make() }

    static func play(_ situation: RealSituation) async throws {
        try await fixture.use { stage in
            try await stage.cluster.runOrRelease { _ in
                try await stage.play(situation)
                try await stage.tidyUp()
            }
        }
    }
}

extension IntegrationTests {
    @Suite("Headlines", .serialized) struct Headlines {
        @Test func `each row of the table is made on real servers, or says why not`() async throws {
            let rows = try await HeadlineRow.all().map { "\($0.section): \($0.situation)" }
            let made = (RealSituation.all + RealSituation.special).map(\.testDescription)
            let missing = RealSituation.notMade.map { "\($0.section): \($0.row)" }
            #expect(Set(rows).subtracting(made + missing) == [], "not known to the suite")
            #expect(Set(made + missing).subtracting(rows) == [], "not in docs/dev/status-messages.md")
            #expect(Set(made).isDisjoint(with: missing))
        }

        @Test(arguments: RealSituation.quick)
        func `top, ready, why, the page and a client agree`(_ situation: RealSituation) async throws {
            try await SharedStage.play(situation)
        }
    }
}
