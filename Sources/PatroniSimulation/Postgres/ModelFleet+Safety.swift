// Detects lost commits, two writers and forks.

import PatroniClusterModel
import PatroniSupport

/// One commit of the application.
package struct ModelCommit: Sendable, Hashable {
    package var writer: ModelWriter
    package var position: LSN
}

extension ModelFleet {
    /// Returns whether the server accepts writes and would eventually acknowledge them if nothing changed.
    package func canCommit(on id: ServerID) -> Bool {
        let server = servers[id.index]
        guard server.phase == .primary, server.isWorking else { return false }
        return confirmed(id.index) { isFlowing($0, from: id.index) ? LSN(.max) : .zero } == LSN(.max)
    }

    /// Returns whether commits wait for synchronous standbys, even if none is named.
    package func commitsWait(on id: ServerID) -> Bool { servers[id.index].commitsWait }

    /// Returns whether the server accepts writes. It might still not acknowledge their commits.
    package func acceptsWrites(on id: ServerID) -> Bool { servers[id.index].phase == .primary }

    /// Returns the guaranteed commits that `id` does not have, which would be lost if it became the leader.
    package func lostCommits(on id: ServerID) -> [LostCommits] {
        servers[id.index].files.map { lostCommits(in: $0.log) } ?? []
    }

    func lostCommits(in log: ModelLog) -> [LostCommits] {
        var lost: [LostCommits] = []
        for (number, entry) in ledger.enumerated() where entry.promised > .zero {
            let writer = ModelWriter(number)
            guard !log.holds(writer, upTo: entry.promised) else { continue }
            let held = log.branches.last { $0.writer == writer }?.end ?? .zero
            lost.append(LostCommits(writer: writer, from: held, to: entry.promised))
        }
        return lost
    }

    /// Withdraws the durability guarantee for all commits acknowledged so far, as when the operator abandons members or
    /// synchronous mode.
    package mutating func forgetPromises() {
        for number in ledger.indices { ledger[number].promised = .zero }
        for index in servers.indices { servers[index].isSynchronous = false }
    }

    /// Withdraws the guarantee for the commits that `id` lacks, after an operator has made it the leader. This includes
    /// commits that the former leader acknowledges until it detects the change.
    package mutating func giveUpWhatIsMissing(on id: ServerID) {
        guard let log = servers[id.index].files?.log else { return }
        for number in ledger.indices where ModelWriter(number) != servers[id.index].ownWriter {
            let held = log.branches.last { $0.writer == ModelWriter(number) }?.end ?? .zero
            ledger[number].promised = min(ledger[number].promised, held)
            ledger[number].isGivenUp = true
        }
    }

    /// Guarantees the commits that this server acknowledges from this point on. A leader that has not yet detected that
    /// synchronous mode was enabled guarantees nothing.
    package mutating func markSynchronous(_ id: ServerID) { servers[id.index].isSynchronous = isPromising }

    // MARK: Individual commits

    /// Makes one commit, which is either waiting or acknowledged. Returns nil if the server does not accept it.
    package mutating func commit(on id: ServerID, bytes: UInt64 = 200, at moment: Moment) -> ModelCommit? {
        advance(to: moment)
        guard servers[id.index].phase == .primary, servers[id.index].isWorking, let log = servers[id.index].files?.log
        else { return nil }
        let position = LSN(log.end.rawValue + bytes)
        append(to: id.index, upTo: position)
        acknowledge(id.index)
        return ModelCommit(writer: log.writer, position: position)
    }

    package func isAcknowledged(_ commit: ModelCommit) -> Bool {
        ledger[commit.writer.number].acknowledged >= commit.position
    }

    package func holds(_ commit: ModelCommit, on id: ServerID) -> Bool {
        servers[id.index].files?.log.holds(commit.writer, upTo: commit.position) ?? false
    }
}
