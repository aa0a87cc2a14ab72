// Copies permanent logical slots to a replica, which PostgreSQL cannot do itself before version 17. The slot's state
// file is read from the primary and installed while the replica is stopped (HA-271, HA-273).

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// The state of logical slots as read from a primary.
struct LogicalSlotStateFiles: Sendable, Hashable {
    struct Slot: Sendable, Hashable {
        var name: String
        var database: String
        var plugin: String
        /// The contents of the slot's state file.
        var stateFileContents: [UInt8]
        var snapshot: Snapshot?
    }

    /// The file in `pg_logical/snapshots` from which decoding resumes at the slot's `restart_lsn`.
    ///
    /// Without the file, PostgreSQL waits until the transactions that were open at that LSN have ended, and silently skips
    /// the commits up to that point. A slot whose `restart_lsn` has never moved has no such file and needs none.
    struct Snapshot: Sendable, Hashable {
        var fileName: String
        var contents: [UInt8]
    }

    var slots: [Slot]

    private static let query = """
        SELECT slot_name, database, plugin, file_name,
         pg_catalog.encode(pg_catalog.pg_read_binary_file('pg_replslot/' || slot_name || '/state'), 'hex') AS state,
         pg_catalog.encode(
          pg_catalog.pg_read_binary_file(path, 0, (pg_catalog.pg_stat_file(path, true)).size, true), 'hex') AS snapshot
         FROM pg_catalog.pg_replication_slots,
          LATERAL (SELECT pg_catalog.regexp_replace(restart_lsn::text, '/0*(.)', '-\\1') || '.snap') AS f(file_name),
          LATERAL (SELECT 'pg_logical/snapshots/' || file_name) AS p(path)
         WHERE NOT pg_catalog.pg_is_in_recovery() AND slot_type = 'logical' AND slot_name = ANY($1::name[])
        """

    /// Reads the named slots from `leader`.
    static func read(
        _ names: [String], from leader: Endpoint, _ server: LocalServer, by deadline: Moment,
        time: any TimeSource = SystemClock()
    ) async throws(SQLError) -> LogicalSlotStateFiles {
        let rows = try await queryLeader(leader, query, about: names, server, by: deadline, time)
        return LogicalSlotStateFiles(
            slots: rows.compactMap { row in
                guard let name = row[0], let database = row[1], let plugin = row[2],
                    let state = row.hexDecodedBytes("state")
                else { return nil }
                var slot = Slot(name: name, database: database, plugin: plugin, stateFileContents: state)
                if let fileName = row[3], let contents = row.hexDecodedBytes("snapshot"), !contents.isEmpty {
                    slot.snapshot = Snapshot(fileName: fileName, contents: contents)
                }
                return slot
            })
    }

    /// Returns the `catalog_xmin` of the named slots on `leader`. Missing slots are omitted.
    static func catalogXmins(
        of names: [String], on leader: Endpoint, _ server: LocalServer, by deadline: Moment,
        time: any TimeSource = SystemClock()
    ) async throws(SQLError) -> [String: TransactionID] {
        let query = """
            SELECT slot_name, catalog_xmin FROM pg_catalog.pg_replication_slots
            WHERE NOT pg_catalog.pg_is_in_recovery() AND slot_name = ANY($1::name[])
            """
        var found: [String: TransactionID] = [:]
        for row in try await queryLeader(leader, query, about: names, server, by: deadline, time) {
            if let name = row[0] { found[name] = TransactionID(row[1]) }
        }
        return found
    }

    /// Returns the names of the leader's slots whose `restart_lsn` is at or after `oldest`, the start of the replica's
    /// WAL. A copy of any other slot could not be advanced on the replica.
    static func usableSlots(
        _ names: [String], withWALFrom oldest: LSN, on leader: Endpoint, _ server: LocalServer, by deadline: Moment,
        time: any TimeSource
    ) async throws(SQLError) -> [String] {
        let query = """
            SELECT slot_name FROM pg_catalog.pg_replication_slots
            WHERE NOT pg_catalog.pg_is_in_recovery() AND slot_name = ANY($1::name[]) AND restart_lsn >= '\(oldest)'
            """
        return try await queryLeader(leader, query, about: names, server, by: deadline, time).compactMap { $0[0] }
    }

    private static func queryLeader(
        _ leader: Endpoint, _ query: String, about names: [String], _ server: LocalServer, by deadline: Moment,
        _ time: any TimeSource
    ) async throws(SQLError) -> [SQLRow] {
        let source = server.connection(toLeader: ServerAddress(leader), as: server.rewindUser)
        // Slot names contain only lower-case letters, digits and underscores, so they need no quotes.
        let list = "{" + names.joined(separator: ",") + "}"
        return try await SQLConnection.queryOnce(source, query, [list], by: deadline, time: time)
    }

    /// Installs the slots in the data directory of a stopped server. This call blocks.
    func write(dataDirectory: FilePath) throws(FileError) {
        for slot in slots {
            if let snapshot = slot.snapshot {
                let snapshots = dataDirectory.appending("pg_logical/snapshots")
                try AtomicFile.write(
                    snapshots.appending(snapshot.fileName), snapshot.contents, mode: GroupAccess.fileMode(in: snapshots)
                )
            }
            let slotDirectory = dataDirectory.appending("pg_replslot/\(slot.name)")
            let temporary = slotDirectory.appendingSuffix(".tmp")
            try FileTree.remove(temporary)
            try GroupAccess.createDirectory(temporary)
            try AtomicFile.write(
                temporary.appending("state"), slot.stateFileContents, mode: GroupAccess.fileMode(in: temporary))
            try FileTree.remove(slotDirectory)
            try DurableFile.move(temporary, to: slotDirectory)
        }
    }

    /// Removes the installed slots. This call blocks.
    func remove(dataDirectory: FilePath) {
        for slot in slots { try? FileTree.remove(dataDirectory.appending("pg_replslot/\(slot.name)")) }
    }
}
