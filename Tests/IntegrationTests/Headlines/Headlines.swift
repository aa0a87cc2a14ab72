// A few situations of docs/dev/status-messages.md on real servers. `make headlines` runs all of them.

import Testing

/// The cluster that the situations share. One that does not recover is replaced.
actor Stages {
    static let shared = Stages()
    private var stage: Stage?

    func healthy() async throws -> Stage {
        if let stage {
            do {
                try await stage.tidyUp()
                return stage
            } catch {
                print("---- a new cluster is made: \(error)")
                await stage.cluster.tell(of: error)
                self.stage = nil
                try await Janitor.release(stage.cluster.folder)
            }
        }
        let made = try await Stage.make()
        stage = made
        return made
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
            let stage = try await Stages.shared.healthy()
            try await stage.cluster.run { _ in try await stage.play(situation) }
        }
    }
}
