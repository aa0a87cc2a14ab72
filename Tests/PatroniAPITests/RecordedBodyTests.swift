// The response of every GET route for fixed states, compared with Tests/Fixtures/Interfaces.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniHTTP
import PatroniPorts
import PatroniSupport
import TestSupport
import Testing

@testable import PatroniAPI
@testable import PatroniHA

@Suite("Recorded REST bodies") struct RecordedBodyTests {
    /// The dashboard is a static file, and every health check returns the body of `/patroni`.
    private static let paths =
        Route.table.filter { $0.method == "GET" && $0.firstPathSegment != "dashboard" }.map {
            "/" + $0.firstPathSegment
        }
        + ["/setting?name=ttl", "/primary", "/replica"]

    @Test(arguments: ["primary", "replica"])
    func `every GET route returns the recorded body`(_ role: String) async throws {
        let log = try WhyTests.log()
        let tail = try #require(DivergedWAL(json: try JSON.parse(try Fixture("647a002b/lost.json").text())))
        try await withAPI(role == "primary" ? .primary() : .replica()) { api in
            api.backend.change { notes in
                notes.cluster = .success(threeMembers())
                if role == "replica" {
                    notes.flight = log
                    notes.heard = "p0"
                    return
                }
                for event in [
                    FlightEntry.Event.jobRequested(.promote), .jobEnded(.promote, .failed("why"), took: .zero),
                ] {
                    notes.flight.record(FlightEntry(at: tail.discardedAt, member: "p0", event: event))
                }
                notes.writes = WriteReport(
                    .readOnly("default_transaction_read_only"), at: tail.discardedAt, synchronousCommit: "on")
                notes.lost = [LostChanges(tail, [], incompletenessReason: nil)]
            }
            // The metrics do not wait long for the first assessment.
            _ = try await api.send(.get, "/problems")
            var text = ""
            for path in Self.paths {
                let answer = try await api.send(.get, path)
                text += "GET \(path) \(answer.status)\n\(Self.maskingClock(in: answer.text))\n"
            }
            #expect(try Fixture("Interfaces/rest-\(role).txt").differences(from: text) == [])
        }
    }

    /// A top-level `at` is the time of the request.
    private static func maskingClock(in body: String) -> String {
        guard let time = (try? JSON.parse(body))?["at"]?.string else { return body }
        return body.replacing(time, with: "TIME", maxReplacements: 1)
    }
}
