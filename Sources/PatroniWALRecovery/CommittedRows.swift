// Counts what transactions have changed that committed from some place on.

import PatroniClusterModel
import PatroniSupport
import PatroniWAL

/// What was committed behind the place where another server's history left this one's.
package struct CommittedRows: Sendable, Hashable {
    /// Transactions that changed rows of tables, or removed tables.
    package var transactions = 0
    /// Those that changed the catalogue only: definitions, rights, statistics.
    package var catalogueChanges = 0
    /// Prepared (PREPARE TRANSACTION), and neither committed nor rolled back.
    package var prepared = 0
    /// Of the transactions that changed tables; nil: there are none.
    package var firstCommit: WallTime?
    package var lastCommit: WallTime?
    package var rows: [RelationFile: RowCounts] = [:]
    /// Files that were made behind the place: of new tables, and of tables that got a new one.
    package var newFiles: Set<RelationFile> = []
    /// Files that were removed: by DROP, TRUNCATE, and what writes a table anew.
    package var removedFiles: Set<RelationFile> = []
    /// Those of them whose transaction has made no file: their tables were dropped.
    package var droppedFiles: Set<RelationFile> = []
    /// What the catalogue's new rows say of tables: of new ones, and of those that got a new file.
    package var entries: Set<CatalogueEntry> = []
    /// Tables that TRUNCATE has emptied, as far as the WAL names them.
    package var truncated: Set<Table> = []
    package var end = LSN.zero
    /// Files of sequences, and files that extensions have written with generic WAL records.
    package var otherFiles: Set<RelationFile> = []
    /// A counted transaction might have changes before the first record that was read.
    package var mightBeginEarlier = false
    /// The new primary assigned only this transaction ID and later ones.
    package var forkXID: UInt32?

    /// A table by its number in the catalogue.
    package struct Table: Sendable, Hashable {
        package var database: UInt32
        package var number: UInt32

        package init(database: UInt32, number: UInt32) { (self.database, self.number) = (database, number) }
    }

    package init() {}

    package var isNothing: Bool { transactions == 0 && catalogueChanges == 0 && prepared == 0 }
}

/// Takes the records one after the other.
package struct CommitCounter {
    /// What a transaction has done so far.
    private struct Open {
        var hasUnknownRecords = false
        var newFiles: Set<RelationFile> = []
        var entries: Set<CatalogueEntry> = []
        var truncated: Set<CommittedRows.Table> = []
    }

    private let format: WALFormat
    private let place: LSN
    /// Files of the catalogue that initdb has not made.
    private let catalogue: Set<RelationFile>
    private var open: [UInt32: Open] = [:]
    private var rows = PendingRowCounts()
    private var classRows = TupleCache()
    private var horizon = TransactionHorizon()
    private var prepared: Set<UInt32> = []
    private var found = CommittedRows()

    /// `place`: commits before it don't count.
    package init(_ format: WALFormat, from place: LSN, catalogue: Set<RelationFile> = []) {
        self.format = format
        self.place = place
        self.catalogue = catalogue
    }

    package mutating func take(_ record: WALRecord) {
        horizon.observe(record, format, fork: place)
        if let change = HeapChange(record, format) {
            switch change {
            case .rows(let relation, let counts):
                rows.add(counts, in: relation, by: record.transaction)
                if relation.number == CatalogueEntry.ownFile {
                    let entries = CatalogueEntry.all(in: record, format, cache: &classRows)
                    open[record.transaction, default: Open()].entries.formUnion(entries)
                }
            case .truncated(let tables): open[record.transaction, default: Open()].truncated.formUnion(tables)
            }
        } else if record.manager == WALRecord.Manager.storage, record.info & 0xF0 == 0x10 {
            guard let main = record.parts(format)?.main else { return }
            var cursor = ByteCursor(record.bytes, main)
            let file = RelationFile(&cursor)
            // Fork 0 is the table itself; the other forks are its maps.
            if cursor.next(UInt32.self) == 0 { open[record.transaction, default: Open()].newFiles.insert(file) }
        } else if let end = TransactionEnd(record, format) {
            take(end, isBehind: record.start >= place)
        } else if record.manager == WALRecord.Manager.log {
            // The first change of a page after a checkpoint is often that of a hint bit, which writes an image.
            for block in record.parts(format)?.blocks ?? []
            where block.relation.number == CatalogueEntry.ownFile && block.fork == 0 {
                classRows.store(image: record.page(block), of: block)
            }
        } else {
            switch RecordKind(record, format) {
            case .sequence, .generic: found.otherFiles.formUnion(record.parts(format)?.blocks.map(\.relation) ?? [])
            case .unknown, .logicalMessage, .rows: open[record.transaction, default: Open()].hasUnknownRecords = true
            default: break
            }
        }
    }

    private mutating func take(_ end: TransactionEnd, isBehind: Bool) {
        if end.kind == .prepared {
            if isBehind { prepared.insert(end.transaction) }
            return
        }
        let members = [end.transaction] + end.parts
        let parts = members.compactMap { open.removeValue(forKey: $0) }
        let counts = rows.remove(members).filter { $0.value.total != 0 }
        prepared.remove(end.transaction)
        guard end.kind == .committed, isBehind else { return }
        var total = Open()
        for part in parts {
            total.newFiles.formUnion(part.newFiles)
            total.entries.formUnion(part.entries)
            total.truncated.formUnion(part.truncated)
        }
        let mightBeginEarlier = !horizon.covers(end.transaction)
        let hasUnseenChanges = mightBeginEarlier || parts.contains(where: \.hasUnknownRecords)
        if mightBeginEarlier { found.mightBeginEarlier = true }
        let removed = end.removedFiles.filter { !isOfCatalogue($0) }
        if counts.isEmpty, removed.isEmpty, total.truncated.isEmpty, !hasUnseenChanges { return }
        for (relation, counts) in counts { found.rows[relation, default: .init()] += counts }
        found.newFiles.formUnion(total.newFiles)
        found.entries.formUnion(total.entries)
        found.removedFiles.formUnion(removed)
        if total.newFiles.isEmpty { found.droppedFiles.formUnion(removed) }
        found.truncated.formUnion(total.truncated)
        if removed.isEmpty, total.truncated.isEmpty, counts.keys.allSatisfy(isOfCatalogue), !hasUnseenChanges {
            found.catalogueChanges += 1
            return
        }
        found.transactions += 1
        found.firstCommit = min(found.firstCommit ?? end.time, end.time)
        found.lastCommit = max(found.lastCommit ?? end.time, end.time)
    }

    private func isOfCatalogue(_ relation: RelationFile) -> Bool { relation.isOfInitdb || catalogue.contains(relation) }

    /// `end`: where the WAL ends.
    package func result(end: LSN) -> CommittedRows {
        var found = found
        found.prepared = prepared.count
        found.end = end
        found.forkXID = horizon.forkXID
        return found
    }
}
