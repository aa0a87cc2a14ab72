// Maps the files in WAL records to relations, and interprets changes of the system catalogs.

import PatroniSupport
import PatroniWAL

struct RelationMap {
    private typealias Key = CommittedChangesSummary.TableID

    /// The meaning of a row change in a system catalog.
    enum CatalogChange {
        /// The change only updates planner statistics, or assigns a new file to an index or a TOAST table.
        case irrelevantForReplay
        case truncate(TableSQLGenerator)
        case notReplayable(SpoolEntry)
    }

    private static let (attributeCatalog, classCatalog, indexCatalog): (UInt32, UInt32, UInt32) = (1249, 1259, 2610)
    /// The OIDs of `pg_statistic`, `pg_statistic_ext_data` and their TOAST tables.
    private static let statisticsCatalogOIDs: Set<UInt32> = [2619, 2840, 3429, 3430]
    private static let largeObjectCatalogOIDs: Set<UInt32> = [2613, 2995]

    private let format: WALFormat
    private var sqlGenerators: [Key: TableSQLGenerator] = [:]
    private var relationOIDByFile: [RelationFile: UInt32] = [:]
    /// Maps the position of each `pg_class` row to the OID of the relation that it describes. The map is updated for
    /// every change after the timelines diverged.
    private var relationOIDByPgClassRow: [TupleID: UInt32] = [:]
    /// For each transaction ID, the relation file that the transaction has created since it last changed `pg_class`.
    private var lastCreatedFileByXID: [UInt32: RelationFile] = [:]
    /// The files that `TRUNCATE` has assigned, keyed by the open transaction.
    private var uncommittedTruncateFilesByXID: [UInt32: Set<RelationFile>] = [:]
    /// The relation files that were created after the timelines diverged, except by `TRUNCATE`. The value is the name
    /// of the relation if it is known.
    private var relationNamesOfNewFiles: [Key: String] = [:]

    init(_ catalog: CatalogSnapshot, _ format: WALFormat) {
        self.format = format
        for database in catalog.databases {
            let classFile = RelationFile(tablespace: 0, database: database.oid, fileNumber: database.pgClassFileNumber)
            for relation in database.relations {
                sqlGenerators[Key(database: database.oid, oid: relation.oid)] = TableSQLGenerator(
                    relation, in: database, format, firstXIDAfterDivergence: catalog.firstXIDAfterDivergence ?? 0)
                relationOIDByFile[
                    RelationFile(
                        tablespace: relation.tablespace, database: database.oid, fileNumber: relation.fileNumber)] =
                    relation.oid
                guard relation.isUnchangedSinceDivergence else { continue }
                relationOIDByPgClassRow[
                    TupleID(file: classFile, block: relation.pgClassRowBlock, offset: relation.pgClassRowOffset)] =
                    relation.oid
            }
        }
    }

    func sqlGenerator(forRelation oid: UInt32, in database: UInt32) -> TableSQLGenerator? {
        sqlGenerators[Key(database: database, oid: oid)]
    }

    func sqlGenerator(forFile file: RelationFile) -> TableSQLGenerator? {
        relationOIDByFile[file].flatMap { sqlGenerator(forRelation: $0, in: file.database) }
    }

    /// Returns the OID of the system catalog stored in `file`, or nil if the file is not a catalog. Returns zero for a
    /// rewritten shared catalog, whose OID is unknown.
    func systemCatalogOID(of file: RelationFile) -> UInt32? {
        if let relation = sqlGenerator(forFile: file)?.relation { return relation.isCatalog ? relation.oid : nil }
        return file.fileNumber < 16384 ? file.fileNumber : file.database == 0 ? 0 : nil
    }

    /// Returns whether the row versions in the relation file must be cached, because a later update or delete might
    /// refer to them.
    func shouldCacheTuples(of file: RelationFile) -> Bool {
        guard let catalog = systemCatalogOID(of: file) else {
            return sqlGenerator(forFile: file)?.relation.relkind == "r"
        }
        return [Self.attributeCatalog, Self.classCatalog, Self.indexCatalog].contains(catalog)
    }

    /// Returns the name of the relation if its file was created after the timelines diverged, and otherwise nil.
    func relationNameIfCreatedAfterDivergence(_ file: RelationFile) -> String? {
        relationNamesOfNewFiles[Key(database: file.database, oid: file.fileNumber)]
    }

    /// Returns whether an uncommitted `TRUNCATE` assigned the file. Only another `TRUNCATE` can shorten such a file.
    func isAssignedByUncommittedTruncate(_ file: RelationFile) -> Bool {
        uncommittedTruncateFilesByXID.values.contains { $0.contains(file) }
    }

    mutating func recordFileCreation(_ file: RelationFile, by xid: UInt32, isAfterFork: Bool) {
        lastCreatedFileByXID[xid] = file
        guard isAfterFork else { return }
        // Forget the relation that the catalog snapshot lists for this file number. The snapshot comes from the new
        // primary, which might have assigned the same number to another relation.
        relationOIDByFile[file] = nil
        relationNamesOfNewFiles[Key(database: file.database, oid: file.fileNumber)] = "<file \(file.fileNumber)>"
    }

    mutating func endTransaction(_ xid: UInt32) {
        (lastCreatedFileByXID[xid], uncommittedTruncateFilesByXID[xid]) = (nil, nil)
    }

    mutating func interpretCatalogChange(
        _ change: RowChange, in catalog: UInt32, of database: UInt32, by xid: UInt32, isAfterFork: Bool
    ) -> CatalogChange {
        if Self.statisticsCatalogOIDs.contains(catalog) { return .irrelevantForReplay }
        if Self.largeObjectCatalogOIDs.contains(catalog) {
            return .notReplayable(SpoolEntry(database: database, problem: .largeObject))
        }
        var cursor = ByteCursor(Array((change.newTuple ?? change.oldTuple)?.columnData.prefix(8) ?? []))
        // The OID of the table is the first column of pg_class and pg_attribute, and the second one of pg_index.
        if catalog == Self.indexCatalog { cursor.skip(4) }
        let column = cursor.next(UInt32.self)
        var subject = cursor.hasOverrun ? nil : column
        switch catalog {
        case Self.classCatalog:
            if isAfterFork { subject = trackPgClassRow(change, relationOID: subject) }
            if let swap = detectTruncateAndRemapFile(change, of: subject, in: database, by: xid) { return swap }
        case Self.attributeCatalog, Self.indexCatalog: break
        default:
            return .notReplayable(SpoolEntry(database: database, effect: .changesDefinition, problem: .catalogChange))
        }
        let effect: SpoolEntry.Effect = (subject ?? 0) < 16384 ? .unknown : .changesDefinition
        return .notReplayable(
            SpoolEntry(database: database, relation: subject ?? 0, effect: effect, problem: .catalogChange))
    }

    private mutating func trackPgClassRow(_ change: RowChange, relationOID: UInt32?) -> UInt32? {
        func key(_ id: TupleID) -> TupleID {
            var id = id
            id.file.tablespace = 0
            return id
        }
        let subject = relationOID ?? change.oldTupleID.flatMap { relationOIDByPgClassRow[key($0)] }
        if let id = change.newTupleID { relationOIDByPgClassRow[key(id)] = subject }
        return subject
    }

    /// Detects a `TRUNCATE` from its change to `pg_class`, and maps the new file to the relation. Returns nil for other
    /// changes.
    ///
    /// Only PostgreSQL's `RelationSetNewRelfilenumber` creates a file in the same tablespace and then updates an
    /// existing row of `pg_class`, and for a table only `TRUNCATE` calls it. Commands that rewrite a table insert a row
    /// for a transient table instead.
    private mutating func detectTruncateAndRemapFile(
        _ change: RowChange, of subject: UInt32?, in database: UInt32, by xid: UInt32
    ) -> CatalogChange? {
        let entry = change.newTuple.flatMap { PgClassRow($0, format, database) }
        if let entry, relationNamesOfNewFiles[Key(database: database, oid: entry.relfilenode)] != nil {
            relationNamesOfNewFiles[Key(database: database, oid: entry.relfilenode)] =
                entry.relkind == "t" ? "" : entry.name.escapedForDisplay
        }
        guard let file = lastCreatedFileByXID.removeValue(forKey: xid), change.kind == .update,
            let writer = subject.flatMap({ sqlGenerator(forRelation: $0, in: database) }), !writer.relation.isCatalog,
            file.database == database, file.tablespace == writer.relation.tablespace,
            entry.map({ $0.relfilenode == file.fileNumber }) ?? true
        else { return nil }
        relationOIDByFile[file] = writer.relation.oid
        switch writer.relation.relkind {
        case "i", "t": return .irrelevantForReplay
        case "S":
            return .notReplayable(
                SpoolEntry(database: database, relation: writer.relation.oid, problem: .sequenceRestart))
        default:
            uncommittedTruncateFilesByXID[xid, default: []].insert(file)
            return .truncate(writer)
        }
    }
}
