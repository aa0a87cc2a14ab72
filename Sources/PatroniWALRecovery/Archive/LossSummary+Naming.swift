// Combines the row counts from the WAL with the table names from the system catalogs.

import PatroniClusterModel
import PatroniPostgres
import PatroniWAL

extension LossSummary {
    init(_ found: CommittedChangesSummary, _ names: TableNames) {
        self.init()
        transactionCount = found.transactionCount
        catalogChangeCount = found.catalogOnlyTransactionCount
        preparedTransactionCount = found.preparedTransactionCount
        (firstCommit, lastCommit) = (found.firstCommit, found.lastCommit)
        let naming = RelationNameResolver(committed: found, names: names)
        var tables: [RelationNameResolver.QualifiedTable: LostRows] = [:]
        func change(_ place: RelationNameResolver.QualifiedTable?, _ change: (inout LostRows) -> Void) {
            guard let place else { return }
            var rows = tables[place] ?? LostRows(database: place.database, table: place.table)
            change(&rows)
            tables[place] = rows
        }
        for (file, counts) in found.rowCountsByFile {
            change(naming.qualifiedTable(of: file)) { rows in
                rows.inserted += counts.inserted
                rows.updated += counts.updated
                rows.deleted += counts.deleted
                if naming.isTableCreatedByLostTransaction(file) { rows.tableEvent = .created }
            }
        }
        for file in found.removedFiles {
            guard let entry = names.relationsByFile[file], entry.containsUserData else { continue }
            let isDropped = found.droppedTableFiles.contains(file)
            change(naming.qualifiedTable(of: file)) { $0.tableEvent = isDropped ? .dropped : .fileReplaced }
        }
        for table in found.truncatedTables {
            guard let entry = names.relationsByOID[table] else { continue }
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

    let committed: CommittedChangesSummary
    let names: TableNames
    /// The new `pg_class` rows, keyed by relation file.
    let newPgClassRows: [CommittedChangesSummary.TableID: PgClassRow]

    init(committed: CommittedChangesSummary, names: TableNames) {
        self.committed = committed
        self.names = names
        newPgClassRows = Dictionary(
            committed.newPgClassRows.filter { $0.relfilenode != 0 }.map {
                (.init(database: $0.database, oid: $0.relfilenode), $0)
            },
            uniquingKeysWith: { first, _ in first })
    }

    func qualifiedTable(_ entry: TableNames.Entry, _ database: UInt32) -> QualifiedTable {
        QualifiedTable(database: names.databaseNamesByOID[database] ?? "database \(database)", table: entry.name)
    }

    private func newPgClassRow(of file: RelationFile) -> PgClassRow? {
        newPgClassRows[.init(database: file.database, oid: file.fileNumber)]
    }

    /// Returns the table's OID, or nil if it is unknown.
    func oid(of file: RelationFile) -> UInt32? {
        (committed.newFiles.contains(file) ? nil : names.relationsByFile[file]?.oid) ?? newPgClassRow(of: file)?.oid
    }

    /// Returns whether the table was created by a lost transaction and is missing from the cluster's catalog.
    func isTableCreatedByLostTransaction(_ file: RelationFile) -> Bool {
        guard committed.newFiles.contains(file) else { return false }
        guard let entry = newPgClassRow(of: file) else { return true }
        return names.relationsByOID[.init(database: entry.database, oid: entry.oid)] == nil
    }

    /// Returns the user table that the file stores, or nil for a system catalog or an auxiliary relation such as an
    /// index.
    func qualifiedTable(of file: RelationFile) -> QualifiedTable? {
        if file.isCatalogCreatedByInitdb { return nil }
        if !committed.newFiles.contains(file), let entry = names.relationsByFile[file] {
            return entry.containsUserData ? qualifiedTable(entry, file.database) : nil
        }
        let database = names.databaseNamesByOID[file.database] ?? "database \(file.database)"
        guard let entry = newPgClassRow(of: file) else {
            return QualifiedTable(database: database, table: "file \(file.fileNumber)")
        }
        guard entry.relkind == "r" || entry.relkind == "m" else { return nil }
        let table = CommittedChangesSummary.TableID(database: entry.database, oid: entry.oid)
        if let known = names.relationsByOID[table] { return qualifiedTable(known, file.database) }
        let schema = names.schemaNamesByOID[.init(database: entry.database, oid: entry.schemaOID)]
        let name = SQLQuoting.identifierIfNeeded(entry.name)
        return QualifiedTable(database: database, table: schema.map { "\($0).\(name)" } ?? name)
    }
}
