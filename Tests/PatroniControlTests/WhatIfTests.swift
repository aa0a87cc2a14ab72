// What may stand behind `what-if`, and how `ready` ends when nobody can tell.

import PatroniAssessment
import Testing

@testable import PatroniClusterModel
@testable import PatroniControl
@testable import PatroniDiagnostics

@Suite("what-if and ready") struct WhatIfTests {
    static let sentences: [(String, String?, WhatIfArguments.Query)] = [
        ("alpha dies", nil, .event(.hostFailure("alpha"))),
        ("batman alpha dies", "batman", .event(.hostFailure("alpha"))),
        ("alpha is cut off", nil, .event(.networkPartition("alpha"))), ("store is gone", nil, .event(.dcsOutage)),
        ("batman store is gone", "batman", .event(.dcsOutage)),
        ("DCS is unreachable", nil, .event(.dcsOutage)), ("batman DCS is unreachable", "batman", .event(.dcsOutage)),
        ("alpha is isolated", nil, .event(.networkPartition("alpha"))),
        ("batman alpha is isolated", "batman", .event(.networkPartition("alpha"))),
        ("switchover to beta", nil, .event(.switchover(to: "beta"))), ("switchover", nil, .event(.switchover(to: nil))),
        ("batman apply new.yml", "batman", .applyConfigurationFile("new.yml")),
    ]

    @Test(arguments: sentences)
    func `events are plain sentences`(_ text: String, _ scope: String?, _ question: WhatIfArguments.Query) throws {
        let words = try #require(WhatIfArguments(text.split(separator: " ").map(String.init)))
        #expect(words.scope == scope)
        #expect(words.query == question)
        #expect(WhatIfArguments([text]) == words, "in quotes")
    }

    @Test(arguments: ["", "alpha", "dies", "a b c dies", "alpha is gone", "is isolated", "switchover to"])
    func `anything else is refused`(_ text: String) {
        #expect(WhatIfArguments(text.split(separator: " ").map(String.init)) == nil)
    }

    @Test func `a store that can't be read is unknown, not no`() async {
        let terminal = ScriptedTerminal([])
        let code = await ControlProgram.run(["-c", "/nonexistent", "ready"], environment: [:], terminal: terminal)
        #expect(code == 3)
        #expect(terminal.complaints.hasPrefix("Error: "))
    }
}
