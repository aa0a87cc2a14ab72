// Extends `why` to all groups of a Citus cluster, because a distributed table needs every one of them.

import PatroniAssessment
import PatroniDiagnostics
import PatroniSupport

extension ControlSession {
    /// Returns the assessments of the other groups, ordered by number.
    func assessCitusGroups(of scope: String, except own: Int) async throws(ControlError) -> [(Int, Assessment)] {
        let numbers = try await readCluster(scope: scope, group: nil).groups.map(\.number).filter { $0 != own }
        var pollers: [(number: Int, poller: ClusterPoller)] = []
        for number in numbers {
            var poller = ClusterPoller(scope, number, self)
            try await poller.readDCS(within: .seconds(5))
            pollers.append((number, poller))
        }
        return await withTaskGroup(of: (Int, Assessment).self) { group in
            for (number, initial) in pollers {
                group.addTask {
                    var poller = initial
                    await poller.queryMembers()
                    return (number, Assessment(poller.facts))
                }
            }
            return await group.reduce(into: []) { $0.append($1) }.sorted { $0.0 < $1.0 }
        }
    }
}

extension WhyReport {
    /// Adds the other groups' status. The most severe one replaces the headline if it is worse than that of `ownGroup`.
    mutating func include(_ groups: [(Int, Assessment)], ownGroup: Int) {
        guard let own = statusHeadline, !groups.isEmpty else { return }
        let all = [(ownGroup, own)] + groups.map { ($0, $1.headline(at: $1.facts.observedAt)) }
        let levels: [Headline.Level] = [.bad, .unknown, .warning]
        let (worst, shown) = levels.compactMap { level in all.first { $0.1.level == level } }.first ?? all[0]
        var headline = shown
        if headline.level != .good { headline.message = "Citus group \(worst): \(headline.message)" }
        headline.details += all.filter { $0.0 != worst }.map { number, other in
            "Citus group \(number): \(other.message)" + (other.level == .good ? "" : " \(other.advice)")
        }
        statusHeadline = headline
        for (number, assessment) in groups {
            for var problem in assessment.problems {
                problem.message = "Citus group \(number): \(problem.message)"
                problems.append(problem)
            }
        }
    }
}
