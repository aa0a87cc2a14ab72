// Models the flow of WAL: primaries write it, replicas receive and confirm it, and commits are acknowledged.

import PatroniClusterModel

extension ModelPostgresServers {
    /// Advances WAL writing and replication on all servers to the time `target`. No internal event must be due before
    /// `target`.
    ///
    /// Servers are read through `span` where possible, because an array subscript copies the large server value.
    mutating func advanceWAL(to target: Int64) {
        let passed = target - now
        guard passed > 0 else { return }
        now = target
        for index in upstreamFirstOrder {
            if servers[index].phase == .primary {
                simulateApplicationWrites(on: index, nanoseconds: passed)
            } else if servers[index].phase.hasReceiver {
                receiveWAL(on: index, nanoseconds: passed)
            }
        }
        for index in upstreamFirstOrder where servers[index].phase.hasSenders {
            receiveFeedback(index)
            if servers[index].phase == .primary { acknowledgeCommits(on: index) }
        }
    }

    private static func byteCount(atRate rate: UInt64, nanoseconds passed: Int64) -> UInt64 {
        UInt64(Double(rate) * Double(passed) / 1e9)
    }

    /// Simulates the application's writes. Each client waits for its commit before writing more.
    private mutating func simulateApplicationWrites(on index: Int, nanoseconds passed: Int64) {
        guard servers[index].canWriteToDisk, servers[index].files != nil else { return }
        let own = servers[index].walEnd
        var end = LSN(own.rawValue + Self.byteCount(atRate: settings.writeRate, nanoseconds: passed))
        if let limit = acknowledgeableLSN(index), limit.rawValue < .max - settings.maximumUnconfirmedBytes {
            end = max(own, min(end, LSN(limit.rawValue + settings.maximumUnconfirmedBytes)))
        }
        appendWAL(to: index, upTo: end)
    }

    mutating func appendWAL(to index: Int, upTo end: LSN) {
        servers[index].appendWAL(upTo: end, at: now)
        if end.rawValue > servers[index].oldestRetainedLSN.rawValue + settings.walKeepSize { recycleWAL(index) }
    }

    /// Returns the LSN up to which commits could be acknowledged with the current connections, or nil if none can be.
    private func acknowledgeableLSN(_ index: Int) -> LSN? {
        if !servers[index].commitsWaitForStandbys { return LSN(.max) }
        let found = confirmedLSN(index) { sender in
            isWALReceivedAndConfirmed(sender, from: index) && servers[sender.replicaIndex].receptionRate == nil
                ? LSN(.max) : sender.flushed
        }
        return max(found ?? .zero, acknowledgedLSN(on: index))
    }

    /// Returns the LSN up to which PostgreSQL acknowledges commits, or nil if it acknowledges none. If commits are
    /// synchronous but no standby is named, they wait indefinitely.
    func confirmedLSN(_ index: Int, _ position: (ModelWALSender) -> LSN) -> LSN? {
        guard servers[index].commitsWaitForStandbys else { return LSN(.max) }
        return servers[index].syncRule.isEmpty
            ? nil : servers[index].syncRule.acknowledgedLSN(servers[index].senders, position)
    }

    private func acknowledgedLSN(on index: Int) -> LSN {
        guard let branch = servers.span[index].files?.wal.currentBranch else { return .zero }
        return max(commitProgressByPromotion[branch.promotionID.number].acknowledgedLSN, branch.start)
    }

    private mutating func receiveWAL(on index: Int, nanoseconds passed: Int64) {
        if !servers[index].canWriteToDisk { return bufferWALWhileFrozen(index) }
        defer { replayWAL(on: index) }
        guard case .connected(let number, _) = servers[index].receiver.state, isReceiving(index),
            let source = servers[index].upstream?.index
        else { return }
        servers[index].receiver.state = .connected(number: number, lastHeard: now)
        guard let place = servers[source].senders.firstIndex(where: { $0.connectionNumber == number })
        else { return }
        var target = servers.span[source].lsnHistory.position(
            at: now - link(from: source, to: index).latencyNanoseconds)
        if !link(from: index, to: source).isOpen {
            // While the return link is blocked, the replica receives only as much WAL as fits in the TCP buffers.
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
            let reach = LSN(own.rawValue + Self.byteCount(atRate: settings.catchUpRate, nanoseconds: passed))
            if reach < target { end = reach } else { servers[source].senders[place].isStreaming = true }
        }
        if let rate = servers[index].receptionRate {
            end = min(end, LSN(own.rawValue + Self.byteCount(atRate: rate, nanoseconds: passed)))
            if end == own { return }
        }
        servers[index].lsnHistory.keepLSNConstant(until: now - passed)
        copyWAL(index, from: source, upTo: end)
    }

    /// Buffers WAL for a frozen server. Its kernel keeps receiving until the connection's buffers are full.
    private mutating func bufferWALWhileFrozen(_ index: Int) {
        guard let number = servers[index].receiver.connectionNumber, let source = servers[index].upstream?.index,
            !servers[source].isFrozen, link(from: source, to: index).isOpen,
            servers[source].senders.contains(where: { $0.connectionNumber == number }),
            let log = servers[source].files?.wal
        else { return }
        let own = servers[index].walEnd
        let target = min(
            servers[source].lsnHistory.position(at: now - link(from: source, to: index).latencyNanoseconds),
            LSN(own.rawValue + settings.maximumUnconfirmedBytes))
        if target > own { servers[index].receiver.bufferedWAL = log.upTo(target) }
    }

    /// Reads the buffered WAL after the server has resumed.
    mutating func readBufferedWAL(_ index: Int) {
        guard servers[index].canWriteToDisk, let unread = servers[index].receiver.bufferedWAL else { return }
        servers[index].receiver.bufferedWAL = nil
        guard servers[index].phase.hasReceiver, let log = servers[index].files?.wal, log.isPrefix(of: unread) else {
            return
        }
        servers[index].files?.wal.copyWAL(from: unread, upTo: unread.end)
        servers[index].receiver.hasReceivedWALSinceStart = true
        appendWAL(to: index, upTo: servers[index].walEnd)
        replayWAL(on: index)
    }

    private mutating func copyWAL(_ index: Int, from source: Int, upTo end: LSN) {
        guard let log = servers.span[source].files?.wal else { return }
        servers[index].receive(log, upTo: end)
        appendWAL(to: index, upTo: servers[index].walEnd)
    }

    private mutating func replayWAL(on index: Int) {
        guard servers[index].replay() else { return }
        if servers[index].phase == .recoveringUntilConsistent { becomeConsistent(index) }
        if servers[index].isAwaitingSnapshot { servers[index].isAwaitingSnapshot = endsInBatch(index) }
    }

    /// Delivers the replicas' feedback to their upstream.
    private mutating func receiveFeedback(_ index: Int) {
        guard !servers[index].isFrozen else { return }
        for place in servers[index].senders.indices {
            let sender = servers[index].senders[place]
            guard isSendingFeedback(sender, of: index) else { continue }
            let heard = servers.span[sender.replicaIndex].lsnHistory.position(
                at: now - link(from: sender.replicaIndex, to: index).latencyNanoseconds)
            let replayed = servers.span[sender.replicaIndex].files?.replayed ?? .zero
            servers[index].senders[place].recordFeedback(heard, replayed, at: now)
        }
    }

    /// Acknowledges the commits that enough synchronous standbys have flushed. The acknowledged LSN never decreases.
    mutating func acknowledgeCommits(on index: Int) {
        guard servers[index].canWriteToDisk, let branch = servers.span[index].files?.wal.currentBranch,
            let found = confirmedLSN(index, { $0.flushed })
        else { return }
        let position = min(found, branch.end)
        let writer = branch.promotionID.number
        // Ignore LSNs at or before the start of this timeline. A standby can still report such an LSN, but it confirms
        // none of this primary's commits.
        guard position > commitProgressByPromotion[writer].acknowledgedLSN, position > branch.start else { return }
        commitProgressByPromotion[writer].acknowledgedLSN = position
        if !sitesUnderGuarantee.isEmpty, serverWithSingleSiteCommit == nil,
            !servers[index].senders.contains(where: {
                $0.flushed >= position && sitesUnderGuarantee[$0.replicaIndex] != sitesUnderGuarantee[index]
            })
        {
            serverWithSingleSiteCommit = ServerID(index)
        }
        if guaranteesDurability, servers[index].hasDurabilityGuarantee,
            !commitProgressByPromotion[writer].isAbandonedByManualFailover
        {
            commitProgressByPromotion[writer].guaranteedDurableLSN = position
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
        guard let sender = servers[index].senders.last(where: { $0.replicaIndex == slot.consumerServerIndex }) else {
            return slot.restartLSN
        }
        return max(slot.restartLSN, sender.flushed)
    }
}
