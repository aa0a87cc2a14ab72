// Evaluates synchronous_standby_names as PostgreSQL does: which standbys count, and up to which LSN commits are
// acknowledged.

import PatroniClusterModel
import PatroniHA

struct ModelSyncRule: Sendable, Equatable {
    var method = SynchronousNames.Method.first
    var requiredStandbyCount = 0
    /// The one-based position of each server in synchronous_standby_names, or zero if the server is not listed.
    var standbyPriorities: [Int] = []

    static let noStandbys = ModelSyncRule()

    init() {}

    /// Parses a synchronous_standby_names value. Returns nil for a value that PostgreSQL would reject.
    init?(_ text: String?, servers: [ModelServer]) {
        guard let text, !text.isEmpty else { return }
        guard let names = SynchronousNames(parsing: text) else { return nil }
        method = names.method
        requiredStandbyCount = names.requiredConfirmations
        standbyPriorities = servers.map { server in
            if let place = names.names.firstIndex(where: { $0.matches(server.name) }) { return place + 1 }
            return names.hasWildcard ? names.names.count + 1 : 0
        }
    }

    var isEmpty: Bool { requiredStandbyCount == 0 }

    /// Returns the LSN up to which commits are acknowledged, or nil if none can be.
    func acknowledgedLSN(_ senders: [ModelWALSender], _ position: (ModelWALSender) -> LSN) -> LSN? {
        if isEmpty { return LSN(.max) }
        var counted: [(rank: Int, position: LSN)] = []
        for sender in senders where sender.isStreaming && standbyPriorities[sender.replicaIndex] > 0 {
            counted.append((standbyPriorities[sender.replicaIndex], position(sender)))
        }
        guard counted.count >= requiredStandbyCount else { return nil }
        switch method {
        case .first:
            // Among standbys of equal priority, the one that connected first is synchronous. `senders` is in connection
            // order, so the sort must be stable.
            var chosen = LSN(.max)
            for place in Self.highestPriorityIndexes(count: requiredStandbyCount, among: counted.map(\.rank)) {
                chosen = min(chosen, counted[place].position)
            }
            return chosen
        case .any:
            counted.sort { $0.position > $1.position }
            return counted[requiredStandbyCount - 1].position
        }
    }

    /// Returns `sync`, `potential`, `quorum` or `async` for each sender, in order.
    func syncStates(_ senders: [ModelWALSender]) -> [String] {
        if isEmpty { return senders.map { _ in "async" } }
        if method == .any { return senders.map { standbyPriorities[$0.replicaIndex] > 0 ? "quorum" : "async" } }
        let counted = senders.indices.filter {
            senders[$0].isStreaming && standbyPriorities[senders[$0].replicaIndex] > 0
        }
        let chosen = Set(
            Self.highestPriorityIndexes(
                count: requiredStandbyCount, among: counted.map { standbyPriorities[senders[$0].replicaIndex] }
            ).map { counted[$0] })
        return senders.indices.map { index in
            standbyPriorities[senders[index].replicaIndex] == 0
                ? "async" : chosen.contains(index) ? "sync" : "potential"
        }
    }

    private static func highestPriorityIndexes(count: Int, among ranks: [Int]) -> ArraySlice<Int> {
        ranks.indices.sorted { (ranks[$0], $0) < (ranks[$1], $1) }.prefix(count)
    }
}
