// Tries seeds until a mutation is detected.

import PatroniPlatform
import PatroniSupport

/// The result for one mutation.
package struct MutationResult: Sendable {
    package enum Finding: Sendable, Equatable {
        /// The seed that revealed the bug, and the number of the violated invariant.
        case caught(seed: UInt64, Int)
        /// The bug was not detected within the seed limit.
        case missed
        /// The time ran out before the seed limit was reached.
        case timedOut
    }

    package let mutation: Mutation
    package let finding: Finding

    package var isCaught: Bool { if case .caught = finding { true } else { false } }
}

extension Mutation {
    /// Runs this mutation with successive seeds until one of the expected invariants is violated. `knownSeed`, a seed
    /// that revealed the bug before, is tried first. No further seed is started after `end`.
    package func findRevealingSeed(limit: Int? = nil, knownSeed: UInt64? = nil, until end: Moment? = nil)
        -> MutationResult
    {
        let blueprints = SimulatedConfigurationCache()
        if let knownSeed, let invariant = violatedInvariant(knownSeed, blueprints) {
            return MutationResult(mutation: self, finding: .caught(seed: knownSeed, invariant.rawValue))
        }
        for seed in 1...UInt64(max(1, limit ?? self.seedLimit)) {
            if let end, SystemClock().now >= end { return MutationResult(mutation: self, finding: .timedOut) }
            guard let invariant = violatedInvariant(seed, blueprints) else { continue }
            return MutationResult(mutation: self, finding: .caught(seed: seed, invariant.rawValue))
        }
        return MutationResult(mutation: self, finding: .missed)
    }

    /// Returns the invariant that is violated when this seed is run with the mutation, or nil if the seed does not
    /// reveal the bug.
    private func violatedInvariant(_ seed: UInt64, _ blueprints: SimulatedConfigurationCache) -> Invariant? {
        guard let violation = SimulationRun.run(planWithBug(seed: seed), configurations: blueprints).violation,
            detectingInvariants.contains(violation.invariant),
            // Ignore a seed that also fails without the mutation, because the violation then has another cause.
            SimulationRun.run(planWithoutBug(seed: seed), configurations: blueprints).violation == nil
        else { return nil }
        return violation.invariant
    }
}
