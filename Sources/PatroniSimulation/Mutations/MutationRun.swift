// Counts the seeds until a mistake is noticed.

import PatroniPlatform
import PatroniSupport

/// The result for one mistake.
package struct MutationResult: Sendable {
    package enum Finding: Sendable, Equatable {
        /// The seed that showed the mistake, and the violated invariant.
        case caught(seed: UInt64, Int)
        /// The mistake was not noticed within the limit.
        case missed
        /// Time was up before the limit.
        case open
    }

    package let mutation: Mutation
    package let finding: Finding

    package var isCaught: Bool { if case .caught = finding { true } else { false } }
}

extension Mutation {
    /// Runs histories with the mistake until one violates one of its invariants. `known`: a seed that has shown it
    /// before, tried first. No other seed begins after `end`.
    package func run(limit: Int? = nil, known: UInt64? = nil, until end: Moment? = nil) -> MutationResult {
        let blueprints = Blueprints()
        if let known, let invariant = shows(known, blueprints) {
            return MutationResult(mutation: self, finding: .caught(seed: known, invariant.rawValue))
        }
        for seed in 1...UInt64(max(1, limit ?? self.limit)) {
            if let end, SystemTime().now >= end { return MutationResult(mutation: self, finding: .open) }
            guard let invariant = shows(seed, blueprints) else { continue }
            return MutationResult(mutation: self, finding: .caught(seed: seed, invariant.rawValue))
        }
        return MutationResult(mutation: self, finding: .missed)
    }

    /// The invariant by which a seed shows the mistake.
    private func shows(_ seed: UInt64, _ blueprints: Blueprints) -> Invariant? {
        guard let violation = History.run(plan(seed: seed), blueprints: blueprints).violation,
            invariants.contains(violation.invariant),
            // A history that also fails without the mistake proves nothing.
            History.run(cleanPlan(seed: seed), blueprints: blueprints).violation == nil
        else { return nil }
        return violation.invariant
    }
}
