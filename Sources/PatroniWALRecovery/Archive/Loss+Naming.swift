// Puts together what the WAL counts and what the catalogues call it.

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

/// Names for files.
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
    /// The catalogue's new rows, by the files that they name.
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

    /// The table's number in the catalogue; nil: it is not known.
    func number(of file: RelationFile) -> UInt32? {
        (found.newFiles.contains(file) ? nil : names.files[file]?.number) ?? entry(of: file)?.number
    }

    /// The table itself is not in the cluster's catalogue.
    func isNew(_ file: RelationFile) -> Bool {
        guard found.newFiles.contains(file) else { return false }
        guard let entry = entry(of: file) else { return true }
        return names.tables[.init(database: entry.database, number: entry.number)] == nil
    }

    /// Nil: no table of people's, but one of the catalogue, or what belongs to a table.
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
