// The simulator notices mistakes: the ones that show soon, in every test run; all of them in the optimised build.

import TestSupport
import Testing

@testable import PatroniSimulation

@Suite(.fewAtATime) struct MutationTests {
    @Test func `every mutation takes away rules that exist`() {
        for mutation in Mutation.all { #expect(mutation.unknownRules.isEmpty, "\(mutation.name)") }
        #expect(Set(Mutation.all.map(\.name)).count == Mutation.all.count)
        #expect(Mutation.undetected.isSubset(of: Mutation.all.map(\.name)))
        #expect(Mutation.detectable.count >= 12)
    }

    @Test(arguments: [
        "promotes-in-pause", "starts-in-pause", "silent-primary-stays", "forgets-to-shrink", "no-rewind",
    ])
    func `a mistake is noticed soon`(_ name: String) throws {
        let mutation = try #require(Mutation.all.first { $0.name == name })
        #expect(mutation.findRevealingSeed(limit: 40).isCaught)
    }
}
