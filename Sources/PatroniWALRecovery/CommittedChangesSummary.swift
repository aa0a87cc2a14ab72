// Counts the changes made by transactions that committed at or after a given LSN.

import PatroniClusterModel
import PatroniSupport
import PatroniWAL

/// A summary of what this server committed after its history diverged from another server's.
package struct CommittedChangesSummary: Sendable, Hashable {
    /// The number of transactions that changed table rows or removed tables.
    package var transactionCount = 0
    /// The number of transactions that changed only the system catalogs, such as definitions, privileges or statistics.
    package var catalogOnlyTransactionCount = 0
    /// The number of transactions that were prepared (PREPARE TRANSACTION) but neither committed nor rolled back.
    package var preparedTransactionCount = 0
    /// The earliest commit time of the transactions that changed tables, or nil if there are none.
    package var firstCommit: WallTime?
    package var lastCommit: WallTime?
    package var rowCountsByFile: [RelationFile: RowCounts] = [:]
    /// The relation files that were created after the timelines diverged, for new or rewritten tables.
    package var newFiles: Set<RelationFile> = []
    /// The relation files removed by DROP, TRUNCATE or a table rewrite.
    package var removedFiles: Set<RelationFile> = []
    /// The files of dropped tables. A removed file counts as dropped if its transaction created no new file.
    package var droppedTableFiles: Set<RelationFile> = []
    /// The new pg_class rows, for new or rewritten tables.
    package var newPgClassRows: Set<PgClassRow> = []
    /// The tables that TRUNCATE emptied, if the WAL identifies them.
    package var truncatedTables: Set<TableID> = []
    package var endOfWAL = LSN.zero
    /// The files of sequences, and the files that extensions wrote with generic WAL records.
    package var sequenceAndExtensionFiles: Set<RelationFile> = []
    /// Whether the row counts might be too low because a transaction began before the start of the scanned WAL.
    package var mightMissEarlierChanges = false
    /// A lower bound for the transaction IDs that the new primary assigned after its promotion, or nil if unknown.
    package var firstXIDAfterDivergence: UInt32?

    /// A table, identified by database OID and table OID.
    package struct TableID: Sendable, Hashable {
        package var database: UInt32
        package var oid: UInt32

        package init(database: UInt32, oid: UInt32) { (self.database, self.oid) = (database, oid) }
    }

    package init() {}

    package var isEmpty: Bool {
        transactionCount == 0 && catalogOnlyTransactionCount == 0 && preparedTransactionCount == 0
    }
}

/// Builds a ``CommittedChangesSummary`` from consecutive WAL records.
package struct CommitCounter {
    /// The changes of a transaction that is still open.
    private struct PendingChanges {
        var hasUnknownRecords = false
        var newFiles: Set<RelationFile> = []
        var newPgClassRows: Set<PgClassRow> = []
        var truncatedTables: Set<CommittedChangesSummary.TableID> = []
    }

    private let format: WALFormat
    private let divergenceLSN: LSN
    /// The files of system catalogs that were rewritten after initdb.
    private let rewrittenCatalogFiles: Set<RelationFile>
    private var openTransactions: [UInt32: PendingChanges] = [:]
    private var pendingRowCounts = PendingRowCounts()
    private var pgClassTupleCache = TupleCache()
    private var xidTracker = XIDAssignmentTracker()
    private var preparedXIDs: Set<UInt32> = []
    private var totals = CommittedChangesSummary()

    /// Creates a counter that ignores commits before the given LSN.
    package init(_ format: WALFormat, from divergenceLSN: LSN, rewrittenCatalogFiles: Set<RelationFile> = []) {
        self.format = format
        self.divergenceLSN = divergenceLSN
        self.rewrittenCatalogFiles = rewrittenCatalogFiles
    }

    package mutating func process(_ record: WALRecord) {
        xidTracker.observe(record, format, fork: divergenceLSN)
        if let change = HeapChange(record, format) {
            switch change {
            case .rows(let relation, let counts):
                pendingRowCounts.add(counts, in: relation, by: record.xid)
                if relation.fileNumber == PgClassRow.pgClassFileNumber {
                    let entries = PgClassRow.all(in: record, format, cache: &pgClassTupleCache)
                    openTransactions[record.xid, default: PendingChanges()].newPgClassRows.formUnion(entries)
                }
            case .truncated(let tables):
                openTransactions[record.xid, default: PendingChanges()].truncatedTables.formUnion(tables)
            }
        } else if record.resourceManager == WALRecord.ResourceManagerID.storage, record.info & 0xF0 == 0x10 {
            guard let main = record.parts(format)?.mainData else { return }
            var cursor = ByteCursor(record.bytes, main)
            let file = RelationFile(&cursor)
            // Fork 0 is the main fork. The others are auxiliary, such as the free space map.
            if cursor.next(UInt32.self) == 0 {
                openTransactions[record.xid, default: PendingChanges()].newFiles.insert(file)
            }
        } else if let end = TransactionEndRecord(record, format) {
            finish(end, isAfterFork: record.startLSN >= divergenceLSN)
        } else if record.resourceManager == WALRecord.ResourceManagerID.xlog {
            // Cache full-page images of `pg_class` from XLOG records too. The first change to a page after a checkpoint
            // is often a hint bit, which writes the image in such a record.
            for block in record.parts(format)?.blocks ?? []
            where block.relation.fileNumber == PgClassRow.pgClassFileNumber && block.forkNumber == 0 {
                pgClassTupleCache.store(image: record.pageImage(block), of: block)
            }
        } else {
            switch WALRecordKind(record, format) {
            case .sequenceUpdate, .genericExtensionRecord:
                totals.sequenceAndExtensionFiles.formUnion(record.parts(format)?.blocks.map(\.relation) ?? [])
            case .unknown, .logicalMessage, .rowChanges:
                openTransactions[record.xid, default: PendingChanges()].hasUnknownRecords = true
            default: break
            }
        }
    }

    private mutating func finish(_ end: TransactionEndRecord, isAfterFork: Bool) {
        if end.kind == .prepared {
            if isAfterFork { preparedXIDs.insert(end.xid) }
            return
        }
        let members = [end.xid] + end.subtransactions
        let parts = members.compactMap { openTransactions.removeValue(forKey: $0) }
        let counts = pendingRowCounts.remove(members).filter { $0.value.total != 0 }
        preparedXIDs.remove(end.xid)
        guard end.kind == .committed, isAfterFork else { return }
        var total = PendingChanges()
        for part in parts {
            total.newFiles.formUnion(part.newFiles)
            total.newPgClassRows.formUnion(part.newPgClassRows)
            total.truncatedTables.formUnion(part.truncatedTables)
        }
        let mightBeginEarlier = !xidTracker.hasObservedAllRecords(of: end.xid)
        let hasUnseenChanges = mightBeginEarlier || parts.contains(where: \.hasUnknownRecords)
        if mightBeginEarlier { totals.mightMissEarlierChanges = true }
        let removed = end.removedFiles.filter { !isSystemCatalog($0) }
        if counts.isEmpty, removed.isEmpty, total.truncatedTables.isEmpty, !hasUnseenChanges { return }
        for (relation, counts) in counts { totals.rowCountsByFile[relation, default: .init()] += counts }
        totals.newFiles.formUnion(total.newFiles)
        totals.newPgClassRows.formUnion(total.newPgClassRows)
        totals.removedFiles.formUnion(removed)
        if total.newFiles.isEmpty { totals.droppedTableFiles.formUnion(removed) }
        totals.truncatedTables.formUnion(total.truncatedTables)
        if removed.isEmpty, total.truncatedTables.isEmpty, counts.keys.allSatisfy(isSystemCatalog), !hasUnseenChanges {
            totals.catalogOnlyTransactionCount += 1
            return
        }
        totals.transactionCount += 1
        totals.firstCommit = min(totals.firstCommit ?? end.time, end.time)
        totals.lastCommit = max(totals.lastCommit ?? end.time, end.time)
    }

    private func isSystemCatalog(_ relation: RelationFile) -> Bool {
        relation.isCatalogCreatedByInitdb || rewrittenCatalogFiles.contains(relation)
    }

    /// Returns the totals of the committed transactions and their row changes. `end` is the LSN at which the WAL ends.
    package func result(end: LSN) -> CommittedChangesSummary {
        var found = totals
        found.preparedTransactionCount = preparedXIDs.count
        found.endOfWAL = end
        found.firstXIDAfterDivergence = xidTracker.firstXIDAfterDivergence
        return found
    }
}
