// Decides whether an unresponsive synchronous standby is replaced before it counts as stalled.

import PatroniClusterModel
import PatroniSupport

extension SynchronousReplication {
    /// Returns the unresponsive standbys if they block commits and enough other standbys can confirm them. The number of
    /// confirmations therefore never drops sooner than it would without heartbeats.
    mutating func replaceableStandbys(_ input: StepInput, stalled: Set<String>) -> Set<String> {
        let lost = stallDetector.unresponsive.subtracting(stalled)
        if lost.isEmpty { return [] }
        let standbys = Self.selectStandbys(input, stalled: stalled)
        let selected = standbys.map(\.lowercasedApplicationName)
        let awaited = min(input.requiredConfirmations(of: standbys), selected.count)
        guard selected.count(where: { !lost.contains($0) }) < awaited else { return [] }
        let required = min(input.settings.synchronousNodeCount, selected.count)
        let current = selected + namesCache.parse(input.status.standbyNames).names.map(\.lowercasedApplicationName)
        let lostLSN = selected.filter(lost.contains).compactMap(stallDetector.confirmedLSN).min() ?? .zero
        let others = Self.selectStandbys(input, stalled: stalled.union(lost)).map(\.lowercasedApplicationName)
        let usable = others.count { name in
            !lost.contains(name) && (current.contains(name) || isWorking(name, beyond: lostLSN, input))
        }
        return usable >= required ? lost : []
    }

    /// A replacement must have responded after the lost standby. If the leader itself is isolated, it is about to lose
    /// that replacement too.
    private func isWorking(_ name: String, beyond position: LSN, _ input: StepInput) -> Bool {
        guard let age = input.heartbeatAges[name], let confirmed = stallDetector.confirmedLSN(of: name) else {
            return false
        }
        return age < StalledStandbyDetector.heartbeatTimeout / 2 && confirmed > position
    }
}
