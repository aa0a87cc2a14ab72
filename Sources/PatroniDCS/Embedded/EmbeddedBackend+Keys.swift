// The transactions of the embedded DCS. All of them treat the keys of expired sessions as deleted.

import CSQLite
import Logging
import PatroniClusterModel
import PatroniDCSCore
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension EmbeddedBackend {
    /// Returns the SQLite connection. A new one is opened if there is none or if the database file was replaced.
    func ensureConnection(by deadline: Moment) throws(DCSError) -> SQLiteConnection {
        if let connection, !connection.isStillAtPath {
            logger.warning("embedded DCS \"\(path)\": the file was removed or replaced, reopening it")
            self.connection = nil
            session.markLost()
        }
        let wait = deadline - time.now
        if connection == nil {
            connection = try EmbeddedFile(path: path, wait: wait)
            lastDataVersion = -1
        }
        guard let database = connection?.connection else {
            throw DCSError(.unreachable, "embedded DCS \"\(path)\" is closed")
        }
        database.setBusyTimeout(wait)
        return database
    }

    /// Runs `work` in an exclusive transaction. Nothing changes if `work` throws or if SQLite's write lock is acquired
    /// after the deadline.
    func transaction<Value>(
        _ deadline: Moment, _ work: (SQLiteConnection) throws(SQLiteError) -> Value
    ) throws(DCSError) -> Value {
        let database = try ensureConnection(by: deadline)
        let session = self.session
        do throws(SQLiteError) {
            try database.execute("BEGIN IMMEDIATE")
            guard time.now < deadline else {
                throw SQLiteError(code: SQLITE_BUSY, message: "timed out waiting for the database lock")
            }
            try removeExpiredSessionsAndKeys(from: database)
            let value = try work(database)
            try database.execute("COMMIT")
            publishChanges(database)
            return value
        } catch {
            if database.isInTransaction { try? database.execute("ROLLBACK") }
            // Restore the previous session state. A session that was created in the failed transaction does not exist,
            // and its ID will be assigned to another member.
            self.session = session
            if error.invalidatesConnection { connection = nil }
            throw error.asDCSError(path: path)
        }
    }

    func readAllBlocking(by deadline: Moment) throws(DCSError) -> [String: StoredKey] {
        let database = try ensureConnection(by: deadline)
        startWatching()
        // Take the baseline for change detection before the first read, so that no change after the read is missed.
        if previousKeys == nil { publishChanges(database) }
        do throws(SQLiteError) {
            if try expiredSessionCount(database) == 0 { return try unexpiredKeys(database) }
        } catch {
            if error.invalidatesConnection { connection = nil }
            throw error.asDCSError(path: path)
        }
        return try transaction(deadline) { db throws(SQLiteError) in try unexpiredKeys(db) }
    }

    // MARK: Operations within a transaction

    func unexpiredKeys(_ database: SQLiteConnection) throws(SQLiteError) -> [String: StoredKey] {
        let rows = try database.query(
            """
            SELECT path, value, version, session FROM keys
            WHERE path >= ? AND path < ? AND (session IS NULL
                OR session IN (SELECT id FROM sessions WHERE boot = ? AND expires > ?))
            """, .text(clusterPath.prefix), .text(clusterPath.rangeEnd), .text(bootID), .int(time.now.nanoseconds),
            read: { (path: $0.text(0), key: Self.storedKey($0)) })
        var keys: [String: StoredKey] = [:]
        for (path, key) in rows { if let name = clusterPath.relative(path) { keys[name] = key } }
        return keys
    }

    func readKey(_ key: String, _ database: SQLiteConnection) throws(SQLiteError) -> StoredKey? {
        try database.query(
            "SELECT path, value, version, session FROM keys WHERE path = ?", .text(clusterPath.absolute(key)),
            read: Self.storedKey
        ).first
    }

    func conditionHolds(
        _ condition: WriteCondition, forKey key: String, in database: SQLiteConnection
    ) throws(SQLiteError) -> Bool {
        if condition == .always { return true }
        return condition.holds(for: try readKey(key, database))
    }

    func writeKey(
        _ key: String, value: String, session: Int64?, in database: SQLiteConnection
    ) throws(SQLiteError) -> KeyVersion {
        try database.execute("UPDATE revision SET number = number + 1")
        let revision = try database.query("SELECT number FROM revision") { $0.int(0) }.first ?? 0
        try database.execute(
            "INSERT OR REPLACE INTO keys (path, value, version, session) VALUES (?, ?, ?, ?)",
            .text(clusterPath.absolute(key)), .text(value), .int(revision), session.map(SQLiteValue.int) ?? .null)
        return KeyVersion(revision)
    }

    func removeKey(_ key: String, from database: SQLiteConnection) throws(SQLiteError) {
        try database.execute("DELETE FROM keys WHERE path = ?", .text(clusterPath.absolute(key)))
    }

    /// Returns the ID of this member's session. Renews the session if `isForced` is true or renewal is due. Creates a
    /// new session if the old one has expired.
    func ensureSession(_ database: SQLiteConnection, isForced: Bool) throws(SQLiteError) -> Int64 {
        let (now, ttl) = (time.now, session.timings.ttl)
        let step = session.nextStep(isForced: isForced, at: now)
        switch step {
        case .useWithoutRenewal(let id), .renew(let id):
            guard try isSessionAlive(id, in: database) else { break }
            if case .useWithoutRenewal = step { return id }
            try database.execute(
                "UPDATE sessions SET expires = ? WHERE id = ?", .int((now + ttl).nanoseconds), .int(id))
            session.recordRenewal(id, sent: now, validity: ttl)
            return id
        case .create: break
        }
        try database.execute(
            "INSERT INTO sessions (boot, expires, owner) VALUES (?, ?, ?)", .text(bootID),
            .int((now + ttl).nanoseconds), .text(sessionOwnerID))
        session.recordCreation(database.lastInsertedRowID, ttl: ttl, sent: now, validity: ttl)
        return database.lastInsertedRowID
    }

    private func isSessionAlive(_ session: Int64, in database: SQLiteConnection) throws(SQLiteError) -> Bool {
        try !database.query(
            "SELECT 1 FROM sessions WHERE id = ? AND owner = ?", .int(session), .text(sessionOwnerID), read: { _ in 0 }
        ).isEmpty
    }

    private func expiredSessionCount(_ database: SQLiteConnection) throws(SQLiteError) -> Int64 {
        try database.query(
            "SELECT count(*) FROM sessions WHERE boot <> ? OR expires <= ?", .text(bootID), .int(time.now.nanoseconds),
            read: { $0.int(0) }
        ).first ?? 0
    }

    private func removeExpiredSessionsAndKeys(from database: SQLiteConnection) throws(SQLiteError) {
        guard try expiredSessionCount(database) > 0 else { return }
        try database.execute(
            "DELETE FROM sessions WHERE boot <> ? OR expires <= ?", .text(bootID), .int(time.now.nanoseconds))
        try database.execute(
            "DELETE FROM keys WHERE session IS NOT NULL AND session NOT IN (SELECT id FROM sessions)")
    }

    private static func storedKey(_ row: SQLiteRow) -> StoredKey {
        StoredKey(
            value: row.text(1), version: KeyVersion(row.int(2)), session: row.isNull(3) ? nil : String(row.int(3)))
    }
}
