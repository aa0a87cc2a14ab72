// Establishes and drops the replication connections between replicas and their upstreams.

import PatroniClusterModel
import PatroniSupport

extension ModelPostgresServers {
    /// Returns whether the replica `index` receives messages from its upstream.
    func isReceiving(_ index: Int) -> Bool {
        guard let number = servers[index].receiver.connectionNumber, let source = servers[index].upstream?.index else {
            return false
        }
        return !servers[index].isFrozen && !servers[source].isFrozen && link(from: source, to: index).isOpen
            && servers[source].senders.contains { $0.connectionNumber == number }
    }

    /// Returns whether the upstream receives the replica's feedback.
    func isSendingFeedback(_ sender: ModelWALSender, of index: Int) -> Bool {
        let standby = sender.replicaIndex
        return servers[standby].receiver.connectionNumber == sender.connectionNumber
            && servers[standby].phase.hasReceiver
            && servers[standby].receptionRate != 0
            && !servers[standby].isFrozen && !servers[index].isFrozen && link(from: standby, to: index).isOpen
    }

    /// Returns whether WAL reaches the replica and its confirmation reaches the upstream.
    func isWALReceivedAndConfirmed(_ sender: ModelWALSender, from index: Int) -> Bool {
        isSendingFeedback(sender, of: index) && link(from: index, to: sender.replicaIndex).isOpen
            && servers[sender.replicaIndex].canWriteToDisk
    }

    func roundTripNanoseconds(between one: Int, and other: Int) -> Int64 {
        link(from: one, to: other).latencyNanoseconds + link(from: other, to: one).latencyNanoseconds
    }

    /// Returns the replica's upstream if it is reachable and has the same system identifier.
    private func reachableUpstream(_ index: Int) -> Int? {
        guard let source = servers[index].upstream?.index, source != index, servers[index].phase.hasReceiver,
            servers[source].acceptsConnections, !servers[source].isFrozen, !servers[index].isFrozen,
            areLinked(index, source), let mine = servers[index].files, let theirs = servers[source].files,
            mine.systemIdentifier == theirs.systemIdentifier
        else { return nil }
        return source
    }

    /// Returns the upstream's timeline if the replica does not have its history file yet. A WAL receiver fetches
    /// history files even if it cannot stream, so a later promotion of the replica does not reuse that timeline ID.
    func unseenUpstreamTimeline(for index: Int) -> Timeline? {
        guard let source = reachableUpstream(index), let mine = servers[index].files,
            let theirs = servers[source].files,
            theirs.wal.timeline > mine.newestTimelineWithHistoryFile
        else { return nil }
        return theirs.wal.timeline
    }

    /// A replica that is beyond the fork of its synchronous primary. PostgreSQL streams the old timeline to it, and takes the
    /// LSN that it reports as the confirmation of new commits.
    var divergedSynchronousStandby: ServerID? {
        servers.indices.first { index in
            guard servers.span[index].receiver.connectionNumber == nil, let source = reachableUpstream(index),
                servers[source].phase == .primary, servers[source].hasDurabilityGuarantee,
                !servers[source].syncRule.isEmpty,
                servers[source].syncRule.standbyPriorities[index] > 0,
                let mine = servers[index].files?.wal, let theirs = servers[source].files?.wal
            else { return false }
            return !mine.isPrefix(of: theirs) && theirs.branches.contains { $0.promotionID == mine.promotionID }
                && mine.end > theirs.end
        }.map { ServerID($0) }
    }

    /// Returns whether a connection attempt by the replica would currently succeed.
    func canConnect(_ index: Int) -> Bool {
        guard let source = reachableUpstream(index), let mine = servers[index].files,
            let theirs = servers[source].files,
            mine.wal.end >= servers[source].oldestRetainedLSN, mine.wal.isPrefixByTimelineIDs(of: theirs.wal)
        else { return false }
        return mine.wal.isPrefix(of: theirs.wal) || !hasRecordedMixedWAL(of: index, with: source)
    }

    private func hasRecordedMixedWAL(of index: Int, with source: Int) -> Bool {
        mixedWALEvents.contains { $0.standby.index == index && $0.upstream.index == source }
    }

    mutating func connect(_ index: Int) {
        guard canConnect(index), let source = servers[index].upstream?.index, var mine = servers[index].files,
            let theirs = servers[source].files
        else { return }
        if !mine.wal.isPrefix(of: theirs.wal),
            mine.wal.differsOnlyInFirstRecord(from: theirs.wal, firstRecord: Self.endOfRecoveryRecordSize)
        {
            // Replace the replica's WAL with the upstream's. They differ only in the end-of-recovery record of the
            // newest timeline, which contains no data.
            mine.wal = theirs.wal.upTo(mine.wal.end)
            servers[index].files?.wal = mine.wal
        }
        guard mine.wal.isPrefix(of: theirs.wal) else {
            mixedWALEvents.append(ModelWALMixingEvent(standby: ServerID(index), upstream: ServerID(source)))
            return
        }
        connectionCount += 1
        servers[index].receiver.state = .connected(number: connectionCount, lastHeard: now)
        servers[index].files?.newestTimelineWithHistoryFile = max(
            mine.newestTimelineWithHistoryFile, theirs.newestTimelineWithHistoryFile)
        servers[source].senders.append(
            ModelWALSender(
                replicaIndex: index, connectionNumber: connectionCount, flushed: mine.wal.end, replayed: mine.replayed,
                lastReply: now,
                isStreaming: mine.wal.end >= theirs.wal.end))
    }

    /// Closes the replica's connection. Its next attempt is at `firstTry`.
    mutating func disconnect(_ index: Int, firstTry: Int64) {
        servers[index].receiver.state = .idle(firstTry: firstTry)
        dropClosedConnections()
    }

    mutating func dropSender(_ number: Int, of index: Int) {
        guard let place = servers[index].senders.firstIndex(where: { $0.connectionNumber == number }) else { return }
        let sender = servers[index].senders.remove(at: place)
        for slot in servers[index].slots.indices
        where servers[index].slots[slot].consumerServerIndex == sender.replicaIndex {
            servers[index].slots[slot].restartLSN = max(servers[index].slots[slot].restartLSN, sender.flushed)
        }
    }

    /// Drops replication connections that the other end has closed. A server detects the close immediately if the
    /// network link works, and otherwise only when its replication timeout expires.
    mutating func dropClosedConnections() {
        for index in servers.indices where !servers[index].isFrozen {
            if let number = servers[index].receiver.connectionNumber, let source = servers[index].upstream?.index,
                !servers[source].senders.contains(where: { $0.connectionNumber == number }), areLinked(index, source)
            {
                servers[index].receiver.state = .idle(firstTry: now)
            }
            for sender in servers[index].senders
            where servers[sender.replicaIndex].receiver.connectionNumber != sender.connectionNumber
                && areLinked(index, sender.replicaIndex)
            {
                dropSender(sender.connectionNumber, of: index)
            }
        }
    }

    /// Returns whether all connected replicas have flushed the server's last WAL record. A stopping primary waits for
    /// this before it exits.
    func haveReplicasFlushedAllWAL(of index: Int) -> Bool {
        let end = servers[index].walEnd
        return servers[index].senders.allSatisfy { $0.flushed >= end }
    }

    // MARK: Changes made by the agent

    /// Sets a new primary_conninfo and reloads the configuration.
    package mutating func follow(_ upstream: ServerID?, on id: ServerID, at moment: Moment) {
        advance(to: moment)
        guard servers[id.index].upstream != upstream else { return }
        disconnect(id.index, firstTry: now)
        servers[id.index].upstream = upstream
        updateUpstreamFirstOrder()
    }

    package mutating func terminateSenders(to member: MemberName, on id: ServerID, at moment: Moment) {
        advance(to: moment)
        for sender in servers[id.index].senders where servers[sender.replicaIndex].name == member {
            dropSender(sender.connectionNumber, of: id.index)
        }
        dropClosedConnections()
    }

    /// Limits how fast the replica receives WAL. See ``ModelServer/receptionRate``.
    mutating func setReceptionRate(_ rate: UInt64?, on id: ServerID, at moment: Moment) {
        advance(to: moment)
        servers[id.index].receptionRate = rate
    }

    /// Replaces the data directory of a stopped replica, as an operator who restores a backup does.
    mutating func restore(_ backup: ModelDataDirectory, on id: ServerID) {
        servers[id.index].files = backup
        servers[id.index].files?.hasBackupLabel = true
    }

    /// Makes a waiting WAL receiver try to connect immediately.
    package mutating func wakeReceiver(_ id: ServerID, at moment: Moment) {
        advance(to: moment)
        if case .idle = servers[id.index].receiver.state { servers[id.index].receiver.state = .idle(firstTry: now) }
    }

    /// Creates and drops the members' physical slots to match the given list.
    package mutating func setSlots(_ desired: [(name: String, member: MemberName)], on id: ServerID, at moment: Moment)
    {
        advance(to: moment)
        guard servers[id.index].acceptsConnections, servers[id.index].canWriteToDisk else { return }
        let index = id.index
        servers[index].slots.removeAll { slot in !desired.contains { $0.name == slot.name } }
        for (name, member) in desired where !servers[index].slots.contains(where: { $0.name == name }) {
            let owner = servers.firstIndex { $0.name == member }
            servers[index].slots.append(
                ModelSlot(name: name, consumerServerIndex: owner, restartLSN: servers[index].files?.checkpoint ?? .zero)
            )
        }
    }
}
