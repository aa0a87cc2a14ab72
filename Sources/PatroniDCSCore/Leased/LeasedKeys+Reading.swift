// Reading: from the watched copy when it is known to be right, from a server otherwise (DCS-102).

import Logging
import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension LeasedKeys {
    /// How long after its write an event may arrive.
    private static var eventDelay: Duration { .milliseconds(100) }

    package func readAll(isNewest: Bool, by deadline: Moment) async throws(StoreFailure) -> [String: StoredKey] {
        if isControl { return try await read(isNewest: true, by: deadline).keys }
        startWatch()
        if isNewest { return try await readFromServer(isNewest: true, by: deadline) }
        let patience = min(deadline, time.now + Self.eventDelay)
        while view.confirmedAt != nil, view.lacksOwnWrites, time.now < patience {
            await time.sleep(until: time.now + .milliseconds(2))
        }
        await confirmWithSession(by: deadline)
        // A leader's renewal comes right after this read, and confirms the copy or shows that it is outdated.
        if view.isFresh(time.now, within: session.interval + .seconds(2)) { return view.keys }
        return try await readFromServer(by: deadline)
    }

    /// Reads, and brings the copy up to date with what was read.
    @discardableResult
    func readFromServer(
        isNewest: Bool = false, by deadline: Moment
    ) async throws(StoreFailure) -> [String: StoredKey] {
        let (wasConfirmed, generation) = (view.confirmedAt != nil, streamNumber)
        let (least, known) = (view.minimum, view.revision ?? 0)
        var (sent, isNewest) = (time.now, isNewest)
        var term = await server.term
        var read = try await read(isNewest: isNewest, by: deadline)
        if read.revision < max(least, known), !isNewest {
            // This server is behind what we have seen, or has another history; the majority decides.
            (sent, isNewest) = (time.now, true)
            term = await server.term
            read = try await self.read(isNewest: true, by: deadline)
        }
        if isNewest { proof = Proof(moment: sent, term: term) }
        let isOvertaken = (view.revision ?? 0) > read.revision
        // The majority's answer is older than what was known before only if the cluster was rebuilt.
        let isMadeAnew = isNewest && read.revision < max(least, known)
        if isMadeAnew { restartWatch() }
        // Compares all keys, not the news: changes of some keys are no news.
        let isMissingSome = wasConfirmed && !isOvertaken && view.keys != read.keys
        for change in view.replace(read.keys, at: read.revision, isNewest: isMadeAnew) { news.yield(change) }
        if isStreaming, streamNumber == generation {
            view.confirm(sent)
            if isMissingSome { examineWatch() }
        }
        // Events arrived while the answer was on its way.
        return isOvertaken && !isMadeAnew ? view.keys : read.keys
    }

    private func read(isNewest: Bool, by deadline: Moment) async throws(StoreFailure) -> KeyReading {
        let reading = try await server.read(isNewest: isNewest, isUrgent: !isPatient, by: deadline)
        await followServer()
        return reading
    }

    /// The stream must report what a read has shown. When it doesn't, it is dead without having ended.
    private func examineWatch() {
        let (number, heard) = (streamNumber, messagesHeard)
        Task {
            await time.sleep(until: time.now + Self.eventDelay * 5)
            guard number == streamNumber, heard == messagesHeard, !isClosed else { return }
            logger.info("\(kind): the watch has missed something, starting it anew")
            restartWatch()
        }
    }

    // MARK: the stream

    func startWatch() {
        guard watch == nil, !isClosed else { return }
        streamNumber += 1
        let number = streamNumber
        watch = Task { [weak self] in
            var failures = 0
            while !Task.isCancelled {
                guard let self else { return }
                failures = await self.runStream(number, failures)
                if failures > 0 { await self.pause(failures) }
            }
        }
    }

    func restartWatch() {
        stopWatching()
        startWatch()
    }

    func stopWatching() {
        watch?.cancel()
        watch = nil
        streamNumber += 1
        isStreaming = false
        view.doubt()
    }

    /// Waits are spread, so that members don't come back all at once.
    private func pause(_ failures: Int) async {
        await time.sleep(until: time.now + time.spread(.pause(after: failures, isUrgent: !isPatient)))
    }

    /// Runs one connection. Returns how many connections in a row have failed.
    private func runStream(_ number: Int, _ failures: Int) async -> Int {
        let deadline = time.now + max(.seconds(1), session.timings.retryTimeout / 3)
        guard number == streamNumber, !isClosed else { return 0 }
        var heardSomething = false
        do throws(StoreFailure) {
            if view.revision == nil {
                // After a break in the history only the majority's answer counts.
                _ = try await readFromServer(isNewest: proof != nil, by: deadline)
                guard number == streamNumber else { return 0 }
            }
            watchGeneration = await server.generation
            try await server.watch(from: (view.revision ?? 0) + 1, attempt: failures, by: deadline) { message in
                guard number == streamNumber, take(message) else { return false }
                heardSomething = true
                return true
            }
        } catch {
            if failures == 0, !Task.isCancelled { logger.debug("watch: \(error)") }
        }
        if number == streamNumber {
            isStreaming = false
            view.doubt()
        }
        return heardSomething ? 1 : failures + 1
    }

    /// False when the stream can't be used any more.
    private func take(_ message: KeyMessage) -> Bool {
        switch message {
        case .created:
            isStreaming = true
            view.resume()
        case .progress: break
        case .events(let events):
            messagesHeard += 1
            for change in view.apply(events) { news.yield(change) }
        case .state(let reading):
            messagesHeard += 1
            for change in view.replace(reading.keys, at: reading.revision, isNewest: false) { news.yield(change) }
        case .ended(let reason, let isCompacted):
            logger.info("\(kind): the watch ended: \(reason)")
            if isCompacted {
                view.forget()
                news.yield(.missedSome)
            }
            return false
        }
        return true
    }
}
