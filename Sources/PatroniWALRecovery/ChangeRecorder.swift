// Translates WAL records into SQL. The SQL is kept in temporary storage (the spool) until its transaction commits.

import PatroniClusterModel
import PatroniWAL

struct ChangeRecorder {
    private let format: WALFormat
    private let divergenceLSN: LSN
    private(set) var relationMap: RelationMap
    var spool: ChangeSpool
    private var cache = TupleCache()
    private var toast = ToastBuffer()
    private var speculativeInserts: [UInt32: (entry: SpoolEntry, text: String)] = [:]
    /// The `setval` statements that advance sequences, keyed by database OID and sequence OID. They are kept
    /// separately, because sequence changes do not belong to a transaction.
    private var pendingSetvalStatements: [UInt32: [UInt32: String]] = [:]

    init(_ catalog: CatalogSnapshot, _ format: WALFormat, divergenceLSN: LSN, storage: any SpoolStorage) {
        (self.format, self.divergenceLSN) = (format, divergenceLSN)
        relationMap = RelationMap(catalog, format)
        spool = ChangeSpool(storage)
    }

    mutating func endTransaction(_ xid: UInt32) {
        relationMap.endTransaction(xid)
        toast.discard(xid)
        speculativeInserts[xid] = nil
    }

    /// Removes and returns the statements for the sequences that have advanced in a database.
    mutating func takeSetvalStatements(in database: UInt32) -> [String] {
        pendingSetvalStatements.removeValue(forKey: database)?.sorted { $0.key < $1.key }.map(\.value) ?? []
    }

    /// Adds the changes in one WAL record to the spool. Returns false for an unsupported record that has no transaction
    /// ID, because the problem cannot be attributed to a single transaction.
    mutating func spoolChanges(of record: WALRecord, kind: WALRecordKind) throws(SpoolError) -> Bool {
        let xid = record.xid
        guard let parts = record.parts(format) else { return try addUnknownRecord(by: xid, database: 0) }
        for block in parts.blocks
        where block.image != nil && block.forkNumber == 0 && relationMap.shouldCacheTuples(of: block.relation) {
            cache.store(image: record.pageImage(block), of: block)
        }
        let file = parts.blocks.first?.relation
        var main = ByteCursor(record.bytes, parts.mainData)
        switch kind {
        case .noTableChange, .transactionEnd: break
        case .rowChanges:
            guard let file, xid != 0, let changes = RowChange.all(in: record, parts, cache: cache) else {
                cache = TupleCache()
                return try addUnknownRecord(by: xid, database: file?.database ?? 0)
            }
            for change in changes { try add(change, in: file, record) }
        case .confirmSpeculativeInsert:
            if let (entry, text) = speculativeInserts.removeValue(forKey: xid) {
                try spool.append(entry, text: text, by: xid)
            }
        case .createFile:
            let file = RelationFile(&main)
            if main.next(UInt32.self) == 0 {
                relationMap.recordFileCreation(file, by: xid, isAfterFork: record.startLSN >= divergenceLSN)
            }
        case .truncateFile:
            // Treat the record as a TRUNCATE only if an uncommitted TRUNCATE assigned the file. VACUUM also truncates
            // files, but it removes only empty pages.
            main.skip(4)
            let file = RelationFile(&main)
            guard relationMap.isAssignedByUncommittedTruncate(file),
                let writer = relationMap.sqlGenerator(forFile: file)
            else { break }
            if xid == 0 { return false }
            try add(writer.truncateSQL, to: writer, in: file.database, by: xid)
        case .fullPageImages:
            guard let file, xid != 0, parts.blocks.first?.forkNumber == 0,
                let writer = relationMap.sqlGenerator(forFile: file),
                writer.relation.relkind != "i"
            else { break }
            try add(ChangeSQL(text: "", problem: .fullPageImages), to: writer, in: file.database, by: xid)
        case .sequenceUpdate:
            if let file, record.startLSN >= divergenceLSN { recordSetvalStatement(file, &main) }
        case .genericExtensionRecord:
            if file.flatMap(relationMap.sqlGenerator(forFile:))?.relation.relkind == "i" { break }
            // Ignore the record if its file was created after the timelines diverged. The transaction that created the
            // file is already marked as not replayable.
            if file.flatMap(relationMap.relationNameIfCreatedAfterDivergence) != nil { break }
            return try addUnknownRecord(by: xid, database: file?.database ?? 0)
        case .logicalMessage:
            try spool.append(SpoolEntry(database: main.next(UInt32.self), problem: .logicalMessage), by: xid)
        case .databaseOrTablespaceChange:
            if xid != 0 { try spool.append(SpoolEntry(database: 0, problem: .catalogChange), by: xid) }
        case .relationMapUpdate:
            let entry = SpoolEntry(database: main.next(UInt32.self), effect: .unknown, problem: .catalogChange)
            if xid != 0 { try spool.append(entry, by: xid) }
        case .unknown: return try addUnknownRecord(by: xid, database: file?.database ?? 0)
        }
        return true
    }

    private mutating func addUnknownRecord(by xid: UInt32, database: UInt32) throws(SpoolError) -> Bool {
        if xid == 0 { return false }
        try spool.append(SpoolEntry(database: database, effect: .unknown, problem: .unknownRecord), by: xid)
        return true
    }

    private mutating func add(
        _ change: ChangeSQL, to writer: TableSQLGenerator, in database: UInt32, by xid: UInt32
    ) throws(SpoolError) {
        let entry = SpoolEntry(database: database, relation: writer.relation.oid, problem: change.problem)
        try spool.append(entry, text: change.text, by: xid)
    }

    private mutating func add(_ change: RowChange, in file: RelationFile, _ record: WALRecord) throws(SpoolError) {
        let (xid, database) = (record.xid, file.database)
        if let id = change.newTupleID, relationMap.shouldCacheTuples(of: file) {
            var tuple = change.newTuple
            tuple?.xmin = xid
            cache.store(tuple, at: id)
        }
        if let catalog = relationMap.systemCatalogOID(of: file) {
            switch relationMap.interpretCatalogChange(
                change, in: catalog, of: database, by: xid, isAfterFork: record.startLSN >= divergenceLSN)
            {
            case .irrelevantForReplay: break
            case .truncate(let writer): try add(writer.truncateSQL, to: writer, in: database, by: xid)
            case .notReplayable(let entry): try spool.append(entry, by: xid)
            }
            return
        }
        guard let writer = relationMap.sqlGenerator(forFile: file) else {
            return try addToUnknownRelation(change, in: file, by: xid)
        }
        if writer.relation.relkind == "t" {
            if change.newTupleID == nil || change.newTuple.map({ toast.add($0, by: xid, format) }) == true { return }
            return try add(ChangeSQL(text: "", problem: .newRowMissing), to: writer, in: database, by: xid)
        }
        if change.kind == .cancelSpeculativeInsert { return speculativeInserts[xid] = nil }
        let text = writer.sql(for: change) { toast.take($0, by: xid) }
        guard change.kind == .speculativeInsert else { return try add(text, to: writer, in: database, by: xid) }
        speculativeInserts[xid] = (
            SpoolEntry(database: database, relation: writer.relation.oid, problem: text.problem), text.text
        )
    }

    /// Adds a row change to the spool as not replayable, because no table definition exists for its file. If the file
    /// is new since the timelines diverged, the DDL that created it has its own entry. Otherwise the change is marked
    /// as having an unknown effect.
    private mutating func addToUnknownRelation(
        _ change: RowChange, in file: RelationFile, by xid: UInt32
    ) throws(SpoolError) {
        let name = relationMap.relationNameIfCreatedAfterDivergence(file)
        let verb = change.oldTupleID == nil ? "INSERT INTO" : change.newTupleID == nil ? "DELETE FROM" : "UPDATE"
        let text = name == "" ? "" : "\(verb) \(name ?? "<file \(file.fileNumber)>") <not available>;"
        let entry = SpoolEntry(
            database: file.database, effect: name == nil ? .unknown : .changesRows, problem: .unknownRelation)
        try spool.append(entry, text: text, by: xid)
    }

    /// Records a `setval` statement for a sequence. The statement never moves the sequence backward, because the new
    /// primary might have used later values.
    private mutating func recordSetvalStatement(_ file: RelationFile, _ main: inout ByteCursor) {
        guard let writer = relationMap.sqlGenerator(forFile: file), writer.relation.relkind == "S" else { return }
        // The file is followed by a tuple header, last_value, log_cnt and is_called.
        main.skip(12 + 24)
        let value = main.next(Int64.self)
        main.skip(8)
        let isCalled = main.next(UInt8.self) != 0
        if main.hasOverrun { return }
        let (name, before) = (writer.name, writer.relation.isDescendingSequence ? ">" : "<")
        pendingSetvalStatements[file.database, default: [:]][writer.relation.oid] =
            "SELECT setval(tableoid, \(value), \(isCalled)) FROM \(name) "
            + "WHERE last_value \(before) \(value) OR last_value = \(value) AND NOT is_called;"
    }
}
