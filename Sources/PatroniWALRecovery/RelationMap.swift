// Maps the files in WAL records to relations, and interprets changes of the system catalogs.

import PatroniSupport
import PatroniWAL

struct RelationMap {
    private typealias Key = CommittedRows.Table

    /// The meaning of a row change in a system catalog.
    enum CatalogChange {
        /// The change only updates planner statistics, or assigns a new file to an index or a TOAST table.
        case harmless
        case truncate(TableWriter)
        case inexact(SpoolEntry)
    }

    private static let (attributeCatalog, classCatalog, indexCatalog): (UInt32, UInt32, UInt32) = (1249, 1259, 2610)
    /// The OIDs of `pg_statistic`, `pg_statistic_ext_data` and their TOAST tables.
    private static let statistics: Set<UInt32> = [2619, 2840, 3429, 3430]
    private static let largeObjects: Set<UInt32> = [2613, 2995]

    private let format: WALFormat
    private var writers: [Key: TableWriter] = [:]
    private var files: [RelationFile: UInt32] = [:]
    /// The OID of the relation that each `pg_class` row describes. The rows are tracked from the point at which the
    /// timelines diverged.
    private var classRows: [TupleID: UInt32] = [:]
    /// For each transaction ID, the relation file that the transaction has created since it last changed `pg_class`.
    private var lastCreated: [UInt32: RelationFile] = [:]
    /// The files that `TRUNCATE` has assigned, keyed by the open transaction.
    private var uncommittedFiles: [UInt32: Set<RelationFile>] = [:]
    /// The relation files that were created after the timelines diverged, except by `TRUNCATE`. The value is the name
    /// of the relation if it is known.
    private var newFiles: [Key: String] = [:]

    init(_ catalog: CatalogSnapshot, _ format: WALFormat) {
        self.format = format
        for database in catalog.databases {
            let classFile = RelationFile(tablespace: 0, database: database.oid, fileNumber: database.classFile)
            for relation in database.relations {
                writers[Key(database: database.oid, oid: relation.oid)] = TableWriter(
                    relation, in: database, format, forkXID: catalog.forkXID ?? 0)
                files[
                    RelationFile(tablespace: relation.tablespace, database: database.oid, fileNumber: relation.file)] =
                    relation.oid
                guard relation.isUnchanged else { continue }
                classRows[TupleID(file: classFile, block: relation.block, offset: relation.offset)] = relation.oid
            }
        }
    }

    func writer(_ oid: UInt32, in database: UInt32) -> TableWriter? { writers[Key(database: database, oid: oid)] }

    func writer(of file: RelationFile) -> TableWriter? { files[file].flatMap { writer($0, in: file.database) } }

    /// Returns the OID of the system catalog that is stored in the file, or zero for a shared catalog that was
    /// rewritten.
    func systemCatalogOID(of file: RelationFile) -> UInt32? {
        if let relation = writer(of: file)?.relation { return relation.isCatalog ? relation.oid : nil }
        return file.fileNumber < 16384 ? file.fileNumber : file.database == 0 ? 0 : nil
    }

    /// Returns whether the row versions in the relation file must be cached, because a later update or delete might
    /// refer to them.
    func needsTuples(of file: RelationFile) -> Bool {
        guard let catalog = systemCatalogOID(of: file) else { return writer(of: file)?.relation.kind == "r" }
        return [Self.attributeCatalog, Self.classCatalog, Self.indexCatalog].contains(catalog)
    }

    /// Returns the name of the relation if its file was created after the timelines diverged, and otherwise nil.
    func nameOfNewFile(_ file: RelationFile) -> String? { newFiles[Key(database: file.database, oid: file.fileNumber)] }

    /// Returns whether an uncommitted `TRUNCATE` assigned the file. Only another `TRUNCATE` can shorten such a file.
    func isUncommitted(_ file: RelationFile) -> Bool { uncommittedFiles.values.contains { $0.contains(file) } }

    mutating func create(_ file: RelationFile, by xid: UInt32, isAfterFork: Bool) {
        lastCreated[xid] = file
        guard isAfterFork else { return }
        // Forget the relation that the catalog snapshot lists for this file number. The snapshot comes from the new
        // primary, which might have assigned the same number to another relation.
        files[file] = nil
        newFiles[Key(database: file.database, oid: file.fileNumber)] = "<file \(file.fileNumber)>"
    }

    mutating func endTransaction(_ xid: UInt32) { (lastCreated[xid], uncommittedFiles[xid]) = (nil, nil) }

    mutating func interpret(
        _ change: RowChange, in catalog: UInt32, of database: UInt32, by xid: UInt32, isAfterFork: Bool
    ) -> CatalogChange {
        if Self.statistics.contains(catalog) { return .harmless }
        if Self.largeObjects.contains(catalog) {
            return .inexact(SpoolEntry(database: database, problem: .largeObject))
        }
        var cursor = ByteCursor(Array((change.new ?? change.old)?.data.prefix(8) ?? []))
        // The OID of the table is the first column of pg_class and pg_attribute, and the second one of pg_index.
        if catalog == Self.indexCatalog { cursor.skip(4) }
        let column = cursor.next(UInt32.self)
        var subject = cursor.hasOverrun ? nil : column
        switch catalog {
        case Self.classCatalog:
            if isAfterFork { subject = trackClassRow(change, subject: subject) }
            if let swap = replaceFile(change, of: subject, in: database, by: xid) { return swap }
        case Self.attributeCatalog, Self.indexCatalog: break
        default: return .inexact(SpoolEntry(database: database, effect: .definition, problem: .catalogChange))
        }
        let effect: SpoolEntry.Effect = (subject ?? 0) < 16384 ? .unknown : .definition
        return .inexact(SpoolEntry(database: database, relation: subject ?? 0, effect: effect, problem: .catalogChange))
    }

    private mutating func trackClassRow(_ change: RowChange, subject: UInt32?) -> UInt32? {
        func key(_ id: TupleID) -> TupleID {
            var id = id
            id.file.tablespace = 0
            return id
        }
        let subject = subject ?? change.oldID.flatMap { classRows[key($0)] }
        if let id = change.newID { classRows[key(id)] = subject }
        return subject
    }

    /// Detects a `TRUNCATE` from its change to `pg_class`, and maps the new file to the relation. Returns nil for other
    /// changes.
    ///
    /// Only PostgreSQL's `RelationSetNewRelfilenumber` creates a file in the same tablespace and then updates an
    /// existing row of `pg_class`, and for a table only `TRUNCATE` calls it. Commands that rewrite a table insert a row
    /// for a transient table instead.
    private mutating func replaceFile(
        _ change: RowChange, of subject: UInt32?, in database: UInt32, by xid: UInt32
    ) -> CatalogChange? {
        let entry = change.new.flatMap { PgClassRow($0, format, database) }
        if let entry, newFiles[Key(database: database, oid: entry.file)] != nil {
            newFiles[Key(database: database, oid: entry.file)] =
                entry.kind == "t" ? "" : entry.name.escapedForDisplay
        }
        guard let file = lastCreated.removeValue(forKey: xid), change.kind == .update,
            let writer = subject.flatMap({ writer($0, in: database) }), !writer.relation.isCatalog,
            file.database == database, file.tablespace == writer.relation.tablespace,
            entry.map({ $0.file == file.fileNumber }) ?? true
        else { return nil }
        files[file] = writer.relation.oid
        switch writer.relation.kind {
        case "i", "t": return .harmless
        case "S":
            return .inexact(SpoolEntry(database: database, relation: writer.relation.oid, problem: .sequenceRestart))
        default:
            uncommittedFiles[xid, default: []].insert(file)
            return .truncate(writer)
        }
    }
}
