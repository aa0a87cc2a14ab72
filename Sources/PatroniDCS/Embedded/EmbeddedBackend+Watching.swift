// How the embedded store notices other processes' writes and expired sessions: it checks a counter and the clock.

import PatroniDCSCore
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension EmbeddedBackend {
    /// How long a change may stay unnoticed. A check costs a few microseconds.
    private static var interval: Duration { .milliseconds(50) }

    func startWatching() {
        if watcher != nil || isControl { return }
        let time = time
        watcher = Task { [weak self] in
            while !Task.isCancelled {
                await time.sleep(until: time.now + Self.interval)
                guard let self else { return }
                await self.look()
            }
        }
    }

    /// SQLite's data_version changes when another connection commits. An expiry changes nothing until a process writes.
    private func look() {
        // Without a connection there is nothing to check: the next call opens one and reports what is wrong.
        guard !Task.isCancelled, let connection, connection.isStillThere else { return }
        let database = connection.connection
        let deadline = time.now + Self.interval
        if let nextExpiry, nextExpiry <= time.now {
            self.nextExpiry = nil
            // The process that sees an expired key first removes it, so that all others notice.
            if (try? transaction(deadline, { _ throws(SQLiteError) in () })) == nil { publishChanges(database) }
            return
        }
        database.setBusyTimeout(Self.interval)
        let version = try? database.query("PRAGMA data_version", read: { $0.int(0) }).first
        if let version, version != lastDataVersion { publishChanges(database) }
    }

    /// Compares the keys with their last state. Called after own commits too, so that all news come from one place.
    func publishChanges(_ database: SQLiteConnection) {
        if isControl || watcher == nil { return }
        guard let version = try? database.query("PRAGMA data_version", read: { $0.int(0) }).first,
            let keys = try? livingKeys(database)
        else { return }
        lastDataVersion = version
        let expiry = try? database.query(
            "SELECT min(expires) FROM sessions WHERE boot = ?", .text(boot), read: { $0.isNull(0) ? nil : $0.int(0) })
        nextExpiry = expiry?.first.flatMap { $0 }.map(Moment.init(nanoseconds:))
        defer { lastSeen = keys }
        guard let lastSeen else { return }
        for change in StoreChange.between(lastSeen, keys) { news.yield(change) }
    }
}
