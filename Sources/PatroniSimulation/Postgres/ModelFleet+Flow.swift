// Models the flow of WAL: primaries write it, replicas receive and confirm it, and commits are acknowledged.

import PatroniClusterModel

extension ModelFleet {
    /// Advances WAL writing and replication on all servers to the time `target`. No internal event must be due before
    /// `target`.
    ///
    /// Servers are read through `span` where possible, because an array subscript copies the large server value.
    mutating func advanceWAL(to target: Int64) {
        let passed = target - now
        guard passed > 0 else { return }
        now = target
        for index in flowOrder {
            if servers[index].phase == .primary {
                write(index, passed)
            } else if servers[index].phase.hasReceiver {
                receive(index, passed)
            }
        }
        for index in flowOrder where servers[index].phase.hasSenders {
            receiveFeedback(index)
            if servers[index].phase == .primary { acknowledge(index) }
        }
    }

    private static func bytes(_ rate: UInt64, _ passed: Int64) -> UInt64 {
        UInt64(Double(rate) * Double(passed) / 1e9)
    }

    /// Simulates the application's writes. Each client waits for its commit before writing more.
    private mutating func write(_ index: Int, _ passed: Int64) {
        guard servers[index].canWrite, servers[index].files != nil else { return }
        let own = servers[index].walEnd
        var end = LSN(own.rawValue + Self.bytes(settings.writeRate, passed))
        if let limit = acknowledgeableLSN(index), limit.rawValue < .max - settings.maximumUnconfirmedBytes {
            end = max(own, min(end, LSN(limit.rawValue + settings.maximumUnconfirmedBytes)))
        }
        append(to: index, upTo: end)
    }

    mutating func append(to index: Int, upTo end: LSN) {
        servers[index].append(upTo: end, at: now)
        if end.rawValue > servers[index].oldestRetainedLSN.rawValue + settings.walKeepSize { recycleWAL(index) }
    }

    /// Returns the LSN up to which commits could be acknowledged with the current connections, or nil if none can be.
    private func acknowledgeableLSN(_ index: Int) -> LSN? {
        if !servers[index].commitsWait { return LSN(.max) }
        let found = confirmedLSN(index) { sender in
            isFlowing(sender, from: index) ? LSN(.max) : sender.flushed
        }
        return max(found ?? .zero, acknowledgedLSN(on: index))
    }

    /// Returns the LSN up to which PostgreSQL acknowledges commits, or nil if it acknowledges none. If commits are
    /// synchronous but no standby is named, they wait indefinitely.
    func confirmedLSN(_ index: Int, _ position: (ModelSender) -> LSN) -> LSN? {
        guard servers[index].commitsWait else { return LSN(.max) }
        return servers[index].syncRule.isEmpty
            ? nil : servers[index].syncRule.acknowledged(servers[index].senders, position)
    }

    private func acknowledgedLSN(on index: Int) -> LSN {
        guard let branch = servers.span[index].files?.wal.currentBranch else { return .zero }
        return max(commitLedgers[branch.promotionID.number].acknowledged, branch.start)
    }

    private mutating func receive(_ index: Int, _ passed: Int64) {
        if !servers[index].canWrite { return bufferWhileFrozen(index) }
        defer { replay(index) }
        guard case .connected(let number, _) = servers[index].receiver.state, isReceiving(index),
            let source = servers[index].upstream?.index
        else { return }
        servers[index].receiver.state = .connected(number: number, lastHeard: now)
        guard let place = servers[source].senders.firstIndex(where: { $0.connectionNumber == number })
        else { return }
        var target = servers.span[source].lsnHistory.position(at: now - link(source, index).latency)
        if !link(index, source).isOpen {
            // Without acknowledgements the connection's buffers fill up.
            target = min(
                target, LSN(servers[source].senders[place].flushed.rawValue + settings.maximumUnconfirmedBytes))
        }
        let own = servers[index].walEnd
        guard target > own else {
            servers[source].senders[place].isStreaming = true
            return
        }
        var end = target
        if !servers[source].senders[place].isStreaming {
            let reach = LSN(own.rawValue + Self.bytes(settings.catchUpRate, passed))
            if reach < target { end = reach } else { servers[source].senders[place].isStreaming = true }
        }
        servers[index].lsnHistory.hold(until: now - passed)
        copyWAL(index, from: source, upTo: end)
    }

    /// Buffers WAL for a frozen server. Its kernel keeps receiving until the connection's buffers are full.
    private mutating func bufferWhileFrozen(_ index: Int) {
        guard let number = servers[index].receiver.connectionNumber, let source = servers[index].upstream?.index,
            !servers[source].isFrozen, link(source, index).isOpen,
            servers[source].senders.contains(where: { $0.connectionNumber == number }),
            let log = servers[source].files?.wal
        else { return }
        let own = servers[index].walEnd
        let target = min(
            servers[source].lsnHistory.position(at: now - link(source, index).latency),
            LSN(own.rawValue + settings.maximumUnconfirmedBytes))
        if target > own { servers[index].receiver.bufferedWAL = log.upTo(target) }
    }

    /// Reads the buffered WAL after the server has resumed.
    mutating func readBufferedWAL(_ index: Int) {
        guard servers[index].canWrite, let unread = servers[index].receiver.bufferedWAL else { return }
        servers[index].receiver.bufferedWAL = nil
        guard servers[index].phase.hasReceiver, let log = servers[index].files?.wal, log.isPrefix(of: unread) else {
            return
        }
        servers[index].files?.wal.adopt(unread, upTo: unread.end)
        servers[index].receiver.hasReceived = true
        append(to: index, upTo: servers[index].walEnd)
        replay(index)
    }

    private mutating func copyWAL(_ index: Int, from source: Int, upTo end: LSN) {
        guard let log = servers.span[source].files?.wal else { return }
        servers[index].receive(log, upTo: end)
        append(to: index, upTo: servers[index].walEnd)
    }

    private mutating func replay(_ index: Int) {
        if servers[index].replay(), servers[index].phase == .recovering { becomeConsistent(index) }
    }

    /// Delivers the replicas' feedback to their upstream.
    private mutating func receiveFeedback(_ index: Int) {
        guard !servers[index].isFrozen else { return }
        for place in servers[index].senders.indices {
            let sender = servers[index].senders[place]
            guard isReplying(sender, of: index) else { continue }
            let heard = servers.span[sender.standby].lsnHistory.position(at: now - link(sender.standby, index).latency)
            let replayed = servers.span[sender.standby].files?.replayed ?? .zero
            servers[index].senders[place].recordFeedback(heard, replayed, at: now)
        }
    }

    /// Acknowledges the commits that satisfy the synchronous replication rule. An acknowledgement is final.
    mutating func acknowledge(_ index: Int) {
        guard servers[index].canWrite, let branch = servers.span[index].files?.wal.currentBranch,
            let found = confirmedLSN(index, { $0.flushed })
        else { return }
        let position = min(found, branch.end)
        let writer = branch.promotionID.number
        // Acknowledge only LSNs beyond the start of this timeline. A standby might still report an earlier LSN, and the
        // start of a timeline contains no commit.
        guard position > commitLedgers[writer].acknowledged, position > branch.start else { return }
        commitLedgers[writer].acknowledged = position
        if guaranteesCommits, servers[index].isSynchronous, !commitLedgers[writer].isAbandoned {
            commitLedgers[writer].guaranteed = position
        }
    }

    /// Removes old WAL segments, except those that slots retain (max_slot_wal_keep_size is disabled).
    mutating func recycleWAL(_ index: Int) {
        let end = servers[index].walEnd.rawValue
        guard end > settings.walKeepSize else { return }
        var horizon = LSN(end - settings.walKeepSize)
        for slot in servers[index].slots { horizon = min(horizon, position(of: slot, on: index)) }
        servers[index].oldestRetainedLSN = max(servers[index].oldestRetainedLSN, horizon)
    }

    func position(of slot: ModelSlot, on index: Int) -> LSN {
        guard let sender = servers[index].senders.last(where: { $0.standby == slot.owner }) else {
            return slot.restartLSN
        }
        return max(slot.restartLSN, sender.flushed)
    }
}
