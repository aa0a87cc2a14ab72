// Flight records of earlier versions. Each fixture contains every key and every case that its version could write.

import PatroniDiagnostics
import PatroniSupport
import TestSupport
import Testing

@testable import PatroniClusterModel
@testable import PatroniHA

@Suite("Flight record format") struct FlightRecordFormatTests {
    @Test(arguments: ["0ca8412", "2a9b2f9", "1e52079b", "647a002b"])
    func `every entry is decoded and encoded again with the same keys and values`(_ commit: String) throws {
        for line in try Fixture("\(commit)/flight.jsonl").lines() {
            var stored = try #require(try JSON.parse(line).object)
            stored["sum"] = nil
            let rewritten = try JSON.parse(try FlightEntry(line: line).encodedLine())
            #expect(JSON.object(stored).paths(missingFrom: rewritten) == [])
        }
    }

    @Test func `every reason has a text of its own, and isNoAction agrees with that text`() throws {
        let turns = try Fixture("647a002b/flight.jsonl").lines().compactMap { try FlightEntry(line: $0).cycle }
        let reasons = turns.flatMap(\.steps).compactMap(\.verdict.decision.reason)
        #expect(reasons.count > 140)
        for reason in reasons + [
            .changingUpstream(.nobody), .changingUpstream(.remote), .changingUpstream(.member("b")),
        ] {
            #expect(reason.logLine(for: "a") != String(describing: reason))
            #expect(reason.isLoggedAsNoAction == reason.logLine(for: "a").hasPrefix("no action. "), "\(reason)")
        }
    }

    @Test func `a renamed key and a changed value are detected, and an added key is not`() {
        let stored: JSON = ["steps": [["rule": "a", "took": 1]]]
        #expect(
            stored.paths(missingFrom: ["steps": [["name": "a", "took": 2]]]) == [".steps[].rule", ".steps[].took"])
        #expect(stored.paths(missingFrom: ["steps": [["rule": "a", "took": 1, "new": true]]]) == [])
    }
}
