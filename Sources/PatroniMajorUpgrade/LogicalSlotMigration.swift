// Migrates the logical slots of PostgreSQL 16 and older, which pg_upgrade omits.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniPostgres
import PatroniSupport
import PatroniWAL
import PatroniWALRecovery
import SystemPackage

/// The upgrade is possible only if the old cluster's WAL has no change that a slot's consumer has not confirmed.
/// The slots are created before any client can connect, so nothing is committed in between.
struct LogicalSlotMigration: Sendable {
    private enum Backlog {
        case none
        /// A transaction has committed whose changes, if it has any, precede the WAL that was read.
        case possible
        /// There is an unconfirmed change, or the WAL cannot be read.
        case present
    }

    let slots: [FinalSlotState]

    /// Throws unless the consumers have confirmed every change of the cleanly stopped old cluster. This call blocks.
    init(_ slots: [FinalSlotState], in data: FilePath, _ control: ControlData) throws(JobFailure) {
        let names = SlotsOnDisk(data).logicalSlotNames
        self.slots = Self.consumed(
            among: slots.filter { names.contains($0.name) }, in: data, control, upTo: control.checkpoint)
        let unconsumed = Set(names).subtracting(self.slots.map(\.name)).sorted()
        guard unconsumed.isEmpty else {
            throw JobFailure(
                "the consumers of these logical slots have not confirmed all changes: \(unconsumed.joined(separator: ", "))"
            )
        }
    }

    /// Returns the slots without an unconfirmed change before the record at `end`, or else in all WAL. This call blocks.
    static func consumed(among slots: [FinalSlotState], in data: FilePath, _ control: ControlData, upTo end: LSN?)
        -> [FinalSlotState]
    {
        let path = data.appending("pg_wal")
        guard !slots.isEmpty, let timeline = control.newestTimeline else { return [] }
        let ancestors = HistoryFile.read(timeline, in: path)?.history.rows.map(\.timeline) ?? []
        guard let wal = try? WALDirectory(path, timelines: [timeline] + ancestors.reversed()) else { return [] }
        return slots.filter { slot in
            guard let restart = slot.restartLSN, let confirmed = slot.confirmedLSN else { return false }
            var backlog = Self.backlog(of: slot, after: confirmed, in: wal, from: confirmed, to: end)
            // Every transaction that the consumer still needs begins after `restart_lsn`.
            if backlog == .possible {
                backlog = Self.backlog(of: slot, after: confirmed, in: wal, from: restart, to: end)
            }
            return backlog != .present
        }
    }

    /// Creates the slots on the running new cluster.
    func createSlots(using login: ConnectionString, time: any TimeSource, by deadline: Moment) async throws(JobFailure)
    {
        var login = login
        for slot in slots {
            login["dbname"] = slot.database
            do throws(SQLError) {
                try await SQLConnection.queryOnce(
                    login, "SELECT pg_catalog.pg_create_logical_replication_slot($1, $2, false, $3)",
                    [slot.name, slot.plugin, String(slot.isTwoPhase)], by: deadline, time: time)
            } catch { throw JobFailure("could not migrate logical slot \"\(slot.name)\": \(error)") }
        }
    }

    private static func backlog(
        of slot: FinalSlotState, after confirmed: LSN, in wal: WALDirectory, from start: LSN, to end: LSN?
    )
        -> Backlog
    {
        // A confirmed LSN is not necessarily the start of a record.
        let page = LSN(start.rawValue / wal.header.pageSize * wal.header.pageSize)
        guard var reader = WALReader(wal.header, wal, firstAfter: page) else { return .present }
        var (writers, result) = (Set<UInt32>(), Backlog.none)
        while let record = reader.next() {
            if record.startLSN == end { return result }
            let isUnconfirmed = record.startLSN >= confirmed
            if let transaction = TransactionEndRecord(record, reader.format) {
                guard transaction.kind != .prepared else { continue }
                let ids = [transaction.xid] + transaction.subtransactions
                // A consumer with two-phase decoding also needs ROLLBACK PREPARED.
                if isUnconfirmed, transaction.kind == .committed || slot.isTwoPhase {
                    if !writers.isDisjoint(with: ids) { return .present }
                    result = .possible
                }
                writers.subtract(ids)
            } else if isDecoded(record, inDatabase: slot.databaseOID, reader.format) {
                // A message can be delivered without a commit.
                if isUnconfirmed, record.resourceManager == WALRecord.ResourceManagerID.logicalMessage {
                    return .present
                }
                writers.insert(record.xid)
            }
        }
        return end == nil ? result : .present
    }

    /// Whether the record is a change that a consumer in this database needs. That excludes changes to the system catalogs,
    /// such as those of ANALYZE, and the empty message of the agent's test write.
    private static func isDecoded(_ record: WALRecord, inDatabase database: UInt32, _ format: WALFormat) -> Bool {
        let isMessage = record.resourceManager == WALRecord.ResourceManagerID.logicalMessage
        let isMultiInsert = record.resourceManager == WALRecord.ResourceManagerID.heap2 && record.info & 0x70 == 0x50
        guard record.resourceManager == WALRecord.ResourceManagerID.heap || isMultiInsert || isMessage else {
            return false
        }
        guard let parts = record.parts(format) else { return true }
        if let relation = parts.blocks.first?.relation {
            return relation.database == database && !relation.isCatalogCreatedByInitdb
        }
        // A message and a TRUNCATE refer to no block, and begin with the database. A message's prefix is at offset 24.
        let data = record.bytes[parts.mainData]
        var cursor = ByteCursor(Array(data.prefix(4)))
        return cursor.next(UInt32.self) == database
            && !(isMessage && data.dropFirst(24).elementsEqual("patroni\0".utf8))
    }
}

extension UpgradeFacts {
    /// Before version 17, a slot can be migrated if its unconfirmed WAL has no change for it, as with a consumer that polls.
    @PostgresActor
    mutating func removeConsumedSlots(
        of instance: LocalInstance, using login: ConnectionString, by deadline: Moment, time: any TimeSource
    ) async {
        guard version < 17, !unconsumedLogicalSlots.isEmpty,
            let control = try? await instance.controlDataReader.read(by: deadline),
            let rows = try? await SQLConnection.queryOnce(login, FinalSlotState.query, by: deadline, time: time)
        else { return }
        let slots = rows.map(FinalSlotState.init).filter { unconsumedLogicalSlots.contains($0.name) }
        let consumed = await offPool { [data = instance.settings.dataDirectory] in
            LogicalSlotMigration.consumed(among: slots, in: data, control, upTo: nil).map(\.name)
        }
        unconsumedLogicalSlots.removeAll(where: consumed.contains)
    }
}
