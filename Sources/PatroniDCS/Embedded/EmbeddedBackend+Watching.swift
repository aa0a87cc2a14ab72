// Detects writes by other processes and expired sessions in the embedded DCS by polling a counter and the clock.

import PatroniDCSCore
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension EmbeddedBackend {
    /// The polling interval, which bounds how long a change can go undetected. One poll takes a few microseconds.
    private static var pollInterval: Duration { .milliseconds(50) }

    func startWatching() {
        if pollingTask != nil || isControlClient { return }
        let time = time
        pollingTask = Task { [weak self] in
            while !Task.isCancelled {
                await time.sleep(until: time.now + Self.pollInterval)
                guard let self else { return }
                await self.pollForChanges()
            }
        }
    }

    /// Checks for changed keys and expired sessions. SQLite's data_version changes when another connection commits.
    /// Session expiry is checked separately, because it does not change data_version until some process writes.
    private func pollForChanges() {
        // Without a connection there is nothing to check. The next request opens one and reports any error.
        guard !Task.isCancelled, let connection, connection.isStillAtPath else { return }
        let database = connection.connection
        let deadline = time.now + Self.pollInterval
        if let nextSessionExpiry, nextSessionExpiry <= time.now {
            self.nextSessionExpiry = nil
            // Run an empty transaction, which deletes the expired keys. The other processes then see the deletion as a
            // change.
            if (try? transaction(deadline, { _ throws(SQLiteError) in () })) == nil { publishChanges(database) }
            return
        }
        database.setBusyTimeout(Self.pollInterval)
        let version = try? database.query("PRAGMA data_version", read: { $0.int(0) }).first
        if let version, version != lastDataVersion { publishChanges(database) }
    }

    /// Emits a change event for each key that changed since the last call. This method also runs after this process's
    /// own commits, so that all change events come from one place.
    func publishChanges(_ database: SQLiteConnection) {
        if isControlClient || pollingTask == nil { return }
        guard let version = try? database.query("PRAGMA data_version", read: { $0.int(0) }).first,
            let keys = try? unexpiredKeys(database)
        else { return }
        lastDataVersion = version
        let expiry = try? database.query(
            "SELECT min(expires) FROM sessions WHERE boot = ?", .text(bootID), read: { $0.isNull(0) ? nil : $0.int(0) })
        nextSessionExpiry = expiry?.first.flatMap { $0 }.map(Moment.init(nanoseconds:))
        defer { previousKeys = keys }
        guard let previousKeys else { return }
        for change in DCSChange.between(previousKeys, keys) { changeContinuation.yield(change) }
    }
}
