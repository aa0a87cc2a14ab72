// Combines the row counts from the WAL with the table names from the system catalogs.

import PatroniClusterModel
import PatroniPostgres
import PatroniWAL

extension LossSummary {
    init(_ found: CommittedRows, _ names: TableNames) {
        self.init()
        transactionCount = found.transactions
        catalogChangeCount = found.catalogChanges
        preparedTransactionCount = found.prepared
        (firstCommit, lastCommit) = (found.firstCommit, found.lastCommit)
        let naming = RelationNameResolver(committed: found, names: names)
        var tables: [RelationNameResolver.QualifiedTable: LostRows] = [:]
        func change(_ place: RelationNameResolver.QualifiedTable?, _ change: (inout LostRows) -> Void) {
            guard let place else { return }
            var rows = tables[place] ?? LostRows(database: place.database, table: place.table)
            change(&rows)
            tables[place] = rows
        }
        for (file, counts) in found.rows {
            change(naming.qualifiedTable(of: file)) { rows in
                rows.inserted += counts.inserted
                rows.updated += counts.updated
                rows.deleted += counts.deleted
                if naming.isNew(file) { rows.tableEvent = .created }
            }
        }
        for file in found.removedFiles {
            guard let entry = names.files[file], entry.isTable else { continue }
            let isDropped = found.droppedFiles.contains(file)
            change(naming.qualifiedTable(of: file)) { $0.tableEvent = isDropped ? .dropped : .replaced }
        }
        for table in found.truncated {
            guard let entry = names.tables[table] else { continue }
            change(naming.qualifiedTable(entry, table.database)) { $0.tableEvent = .truncated }
        }
        self.tables = tables.sorted { $0.key < $1.key }.map(\.value)
    }
}

/// Resolves relation files to table names.
struct RelationNameResolver {
    struct QualifiedTable: Hashable, Comparable {
        var database: String
        var table: String

        static func < (left: QualifiedTable, right: QualifiedTable) -> Bool {
            (left.database, left.table) < (right.database, right.table)
        }
    }

    let committed: CommittedRows
    let names: TableNames
    /// The new `pg_class` rows, keyed by relation file.
    let entries: [CommittedRows.Table: PgClassRow]

    init(committed: CommittedRows, names: TableNames) {
        self.committed = committed
        self.names = names
        entries = Dictionary(
            committed.classRows.filter { $0.file != 0 }.map { (.init(database: $0.database, oid: $0.file), $0) },
            uniquingKeysWith: { first, _ in first })
    }

    func qualifiedTable(_ entry: TableNames.Entry, _ database: UInt32) -> QualifiedTable {
        QualifiedTable(database: names.databases[database] ?? "database \(database)", table: entry.name)
    }

    private func entry(of file: RelationFile) -> PgClassRow? {
        entries[.init(database: file.database, oid: file.fileNumber)]
    }

    /// Returns the table's OID, or nil if it is unknown.
    func oid(of file: RelationFile) -> UInt32? {
        (committed.newFiles.contains(file) ? nil : names.files[file]?.oid) ?? entry(of: file)?.oid
    }

    /// Returns whether the table was created by a lost transaction and is missing from the cluster's catalog.
    func isNew(_ file: RelationFile) -> Bool {
        guard committed.newFiles.contains(file) else { return false }
        guard let entry = entry(of: file) else { return true }
        return names.tables[.init(database: entry.database, oid: entry.oid)] == nil
    }

    /// Returns the user table that the file stores, or nil for a system catalog or an auxiliary relation such as an
    /// index.
    func qualifiedTable(of file: RelationFile) -> QualifiedTable? {
        if file.isInitialCatalog { return nil }
        if !committed.newFiles.contains(file), let entry = names.files[file] {
            return entry.isTable ? qualifiedTable(entry, file.database) : nil
        }
        let database = names.databases[file.database] ?? "database \(file.database)"
        guard let entry = entry(of: file) else {
            return QualifiedTable(database: database, table: "file \(file.fileNumber)")
        }
        guard entry.kind == "r" || entry.kind == "m" else { return nil }
        let table = CommittedRows.Table(database: entry.database, oid: entry.oid)
        if let known = names.tables[table] { return qualifiedTable(known, file.database) }
        let schema = names.schemas[.init(database: entry.database, oid: entry.schema)]
        let name = SQLQuoting.identifierIfNeeded(entry.name)
        return QualifiedTable(database: database, table: schema.map { "\($0).\(name)" } ?? name)
    }
}
