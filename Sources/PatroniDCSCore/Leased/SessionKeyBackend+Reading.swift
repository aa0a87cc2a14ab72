// Reads keys from the cache if it is known to be current, and from a server otherwise (DCS-102).

import Logging
import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension SessionKeyBackend {
    /// The longest expected delay between a write and its watch event.
    private static var maximumWatchEventDelay: Duration { .milliseconds(100) }

    package func readAll(isNewest: Bool, by deadline: Moment) async throws(DCSError) -> [String: StoredKey] {
        if isControlClient { return try await read(isNewest: true, by: deadline).keys }
        startWatch()
        if isNewest { return try await readFromServer(isNewest: true, by: deadline) }
        let waitDeadline = min(deadline, time.now + Self.maximumWatchEventDelay)
        while cache.confirmedCompleteAt != nil, cache.lacksOwnWrites, time.now < waitDeadline {
            await time.sleep(until: time.now + .milliseconds(2))
        }
        await validateCacheBySessionRenewal(by: deadline)
        // Return the cached keys if they are fresh. This is also safe for the leader, because its lock renewal
        // immediately after this read detects a stale cache.
        if cache.isFresh(time.now, within: session.renewalInterval + .seconds(2)) { return cache.keys }
        return try await readFromServer(by: deadline)
    }

    /// Reads all keys from a server and updates the cache with the result.
    @discardableResult
    func readFromServer(
        isNewest: Bool = false, by deadline: Moment
    ) async throws(DCSError) -> [String: StoredKey] {
        let (wasConfirmed, generation) = (cache.confirmedCompleteAt != nil, watchStreamNumber)
        let (least, known) = (cache.minimumUsableRevision, cache.revision ?? 0)
        var (sent, isNewest) = (time.now, isNewest)
        var term = await server.dcsLeaderTerm
        var read = try await read(isNewest: isNewest, by: deadline)
        if read.revision < max(least, known), !isNewest {
            // The response is older than a revision that this client has already seen. Either this DCS server is
            // lagging or the DCS cluster was rebuilt. Repeat the read as a quorum read.
            (sent, isNewest) = (time.now, true)
            term = await server.dcsLeaderTerm
            read = try await self.read(isNewest: true, by: deadline)
        }
        if isNewest { quorumConfirmation = QuorumConfirmation(readSentAt: sent, term: term) }
        let isOvertaken = (cache.revision ?? 0) > read.revision
        // If even a quorum read returns an older revision than this client has seen, the DCS cluster was rebuilt.
        let wasRebuilt = isNewest && read.revision < max(least, known)
        if wasRebuilt { restartWatch() }
        // Detect missed watch events by comparing the keys directly, because some keys produce no change notification.
        let isMissingSome = wasConfirmed && !isOvertaken && cache.keys != read.keys
        for change in cache.replace(read.keys, at: read.revision, isNewest: wasRebuilt) {
            changeContinuation.yield(change)
        }
        if isWatchOpen, watchStreamNumber == generation {
            cache.markConfirmedComplete(at: sent)
            if isMissingSome { restartWatchIfStalled() }
        }
        // If events arrived while the response was in transit, the cache is newer than the response.
        return isOvertaken && !wasRebuilt ? cache.keys : read.keys
    }

    private func read(isNewest: Bool, by deadline: Moment) async throws(DCSError) -> KeySnapshot {
        let reading = try await server.read(isNewest: isNewest, isUrgent: !isFollower, by: deadline)
        await restartWatchIfServerChanged()
        return reading
    }

    /// Restarts the watch if it delivers no events within a short delay. Called when a direct read finds changes that
    /// the watch has not reported, because the watch might have stalled without disconnecting.
    private func restartWatchIfStalled() {
        let (number, heard) = (watchStreamNumber, receivedWatchMessageCount)
        Task {
            await time.sleep(until: time.now + Self.maximumWatchEventDelay * 5)
            guard number == watchStreamNumber, heard == receivedWatchMessageCount, !isClosed else { return }
            logger.info("\(dcsType): restarting the watch on the cluster's keys because it did not report a change")
            restartWatch()
        }
    }

    // MARK: Watch stream

    func startWatch() {
        guard watchTask == nil, !isClosed else { return }
        watchStreamNumber += 1
        let number = watchStreamNumber
        watchTask = Task { [weak self] in
            var failures = 0
            while !Task.isCancelled {
                guard let self else { return }
                failures = await self.runWatchStream(number: number, previousFailures: failures)
                if failures > 0 { await self.backOff(failures) }
            }
        }
    }

    func restartWatch() {
        stopWatching()
        startWatch()
    }

    func stopWatching() {
        watchTask?.cancel()
        watchTask = nil
        watchStreamNumber += 1
        isWatchOpen = false
        cache.markUnconfirmed()
    }

    /// Waits before reconnecting. The delay has jitter, so that members do not all reconnect at once.
    private func backOff(_ failures: Int) async {
        await time.sleep(until: time.now + time.jittered(.backoff(after: failures, isUrgent: !isFollower)))
    }

    /// Runs one watch connection and returns the number of consecutive failures.
    private func runWatchStream(number: Int, previousFailures failures: Int) async -> Int {
        let deadline = time.now + max(.seconds(1), session.timings.retryTimeout / 3)
        guard number == watchStreamNumber, !isClosed else { return 0 }
        var receivedMessage = false
        do throws(DCSError) {
            if cache.revision == nil {
                // Fill the cache before watching. After watch events have been lost, only a quorum read is reliable.
                _ = try await readFromServer(isNewest: quorumConfirmation != nil, by: deadline)
                guard number == watchStreamNumber else { return 0 }
            }
            serverSwitchCountAtWatchStart = await server.serverSwitchCount
            try await server.watch(from: (cache.revision ?? 0) + 1, attempt: failures, by: deadline) { message in
                guard number == watchStreamNumber, handle(message) else { return false }
                receivedMessage = true
                return true
            }
        } catch {
            if failures == 0, !Task.isCancelled { logger.debug("\(dcsType): the watch failed: \(error)") }
        }
        if number == watchStreamNumber {
            isWatchOpen = false
            cache.markUnconfirmed()
        }
        return receivedMessage ? 1 : failures + 1
    }

    /// Processes a watch message. Returns false if the stream is no longer usable.
    private func handle(_ message: KeyWatchMessage) -> Bool {
        switch message {
        case .established:
            isWatchOpen = true
            cache.recordWatchResumed()
        case .noChangesYet: break
        case .events(let events):
            receivedWatchMessageCount += 1
            for change in cache.apply(events) { changeContinuation.yield(change) }
        case .fullSnapshot(let reading):
            receivedWatchMessageCount += 1
            for change in cache.replace(reading.keys, at: reading.revision, isNewest: false) {
                changeContinuation.yield(change)
            }
        case .ended(let reason, let isCompacted):
            logger.info("\(dcsType): the watch was closed: \(reason)")
            if isCompacted {
                cache.invalidate()
                changeContinuation.yield(.eventsMissed)
            }
            return false
        }
        return true
    }
}
