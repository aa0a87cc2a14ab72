// Combines the row counts from the WAL with the table names from the system catalogs.

import PatroniClusterModel
import PatroniPostgres
import PatroniWAL

extension Loss {
    init(_ found: CommittedRows, _ names: TableNames) {
        self.init()
        transactions = found.transactions
        catalogueChanges = found.catalogueChanges
        prepared = found.prepared
        (firstCommit, lastCommit) = (found.firstCommit, found.lastCommit)
        let naming = Naming(found: found, names: names)
        var tables: [Naming.Place: LostRows] = [:]
        func change(_ place: Naming.Place?, _ change: (inout LostRows) -> Void) {
            guard let place else { return }
            var rows = tables[place] ?? LostRows(database: place.database, table: place.table)
            change(&rows)
            tables[place] = rows
        }
        for (file, counts) in found.rows {
            change(naming.place(of: file)) { rows in
                rows.inserted += counts.inserted
                rows.updated += counts.updated
                rows.deleted += counts.deleted
                if naming.isNew(file) { rows.fate = .made }
            }
        }
        for file in found.removedFiles {
            guard let entry = names.files[file], entry.isTable else { continue }
            let isDropped = found.droppedFiles.contains(file)
            change(naming.place(of: file)) { $0.fate = isDropped ? .dropped : .replaced }
        }
        for table in found.truncated {
            guard let entry = names.tables[table] else { continue }
            change(naming.place(entry, table.database)) { $0.fate = .truncated }
        }
        self.tables = tables.sorted { $0.key < $1.key }.map(\.value)
    }
}

/// Resolves relation files to table names.
struct Naming {
    struct Place: Hashable, Comparable {
        var database: String
        var table: String

        static func < (left: Place, right: Place) -> Bool {
            (left.database, left.table) < (right.database, right.table)
        }
    }

    let found: CommittedRows
    let names: TableNames
    /// The new `pg_class` rows, keyed by relation file.
    let entries: [CommittedRows.Table: CatalogueEntry]

    init(found: CommittedRows, names: TableNames) {
        self.found = found
        self.names = names
        entries = Dictionary(
            found.entries.filter { $0.file != 0 }.map { (.init(database: $0.database, number: $0.file), $0) },
            uniquingKeysWith: { first, _ in first })
    }

    func place(_ entry: TableNames.Entry, _ database: UInt32) -> Place {
        Place(database: names.databases[database] ?? "database \(database)", table: entry.name)
    }

    private func entry(of file: RelationFile) -> CatalogueEntry? {
        entries[.init(database: file.database, number: file.number)]
    }

    /// Returns the table's OID, or nil if it is unknown.
    func number(of file: RelationFile) -> UInt32? {
        (found.newFiles.contains(file) ? nil : names.files[file]?.number) ?? entry(of: file)?.number
    }

    /// Returns whether the table was created by a lost transaction and is missing from the cluster's catalog.
    func isNew(_ file: RelationFile) -> Bool {
        guard found.newFiles.contains(file) else { return false }
        guard let entry = entry(of: file) else { return true }
        return names.tables[.init(database: entry.database, number: entry.number)] == nil
    }

    /// Returns the user table that the file stores, or nil for a system catalog or an auxiliary relation such as an
    /// index.
    func place(of file: RelationFile) -> Place? {
        if file.isOfInitdb { return nil }
        if !found.newFiles.contains(file), let entry = names.files[file] {
            return entry.isTable ? place(entry, file.database) : nil
        }
        let database = names.databases[file.database] ?? "database \(file.database)"
        guard let entry = entry(of: file) else { return Place(database: database, table: "file \(file.number)") }
        guard entry.kind == "r" || entry.kind == "m" else { return nil }
        let table = CommittedRows.Table(database: entry.database, number: entry.number)
        if let known = names.tables[table] { return place(known, file.database) }
        let schema = names.schemas[.init(database: entry.database, number: entry.schema)]
        let name = SQLQuoting.name(entry.name)
        return Place(database: database, table: schema.map { "\($0).\(name)" } ?? name)
    }
}
