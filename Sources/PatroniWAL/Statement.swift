// One change of a row as a statement. A value that can't be read makes a statement that PostgreSQL refuses, so that a wrong one
// is not replayed unnoticed.

import PatroniCore

struct Statement {
    let shape: TableShape
    let format: WALFormat
    let pieces: [UInt32: [UInt8]]

    private struct Item {
        var column: TableShape.Column
        /// Nil: the value is as it was.
        var text: String?
    }

    private func items(_ tuple: HeapTuple) -> [Item] {
        zip(shape.columns, tuple.values(shape.columns, format)).compactMap { column, value in
            if column.isDropped { return nil }
            let unread = "<\(column.type.name), not shown>"
            switch value {
            case .absent: return nil
            case .null: return Item(column: column, text: "NULL")
            case .bytes(let bytes): return Item(column: column, text: column.type.text(bytes) ?? unread)
            case .elsewhere(let place):
                // UPDATE writes a large value again only when it changes.
                guard let found = pieces[place.number] else { return Item(column: column) }
                return Item(column: column, text: place.value(found).flatMap { column.type.text($0) } ?? unread)
            case .damaged: return Item(column: column, text: unread)
            }
        }
    }

    func insert(_ new: HeapTuple?) -> String {
        guard let new, !shape.columns.isEmpty else { return silent("INSERT INTO") }
        let items = items(new).filter { !$0.column.isGenerated }
        let clause = items.contains(where: \.column.isAlwaysGiven) ? " OVERRIDING SYSTEM VALUE" : ""
        let names = items.map(\.column.name).joined(separator: ", ")
        let values = items.map { $0.text ?? "<\($0.column.type.name), not shown>" }.joined(separator: ", ")
        return "INSERT INTO \(shape.name) (\(names))\(clause) VALUES (\(values));"
    }

    func update(_ new: HeapTuple?, from old: HeapTuple?) -> String {
        guard let new, !shape.columns.isEmpty else { return silent("UPDATE") }
        let items = items(new)
        let changes = items.filter { !$0.column.isGenerated && !$0.column.isAlwaysGiven }.compactMap { item in
            item.text.map { "\(item.column.name) = \($0)" }
        }
        // A record has the old row only where that is known by something that the change has changed.
        guard let place = place(old.map(self.items) ?? items, isWhole: old != nil) else {
            return silent("UPDATE", "SET \(changes.joined(separator: ", "))")
        }
        return "UPDATE \(shape.name) SET \(changes.joined(separator: ", ")) WHERE \(place);"
    }

    func delete(_ old: HeapTuple?) -> String {
        guard let old, let place = place(items(old), isWhole: true) else { return silent("DELETE FROM") }
        return "DELETE FROM \(shape.name) WHERE \(place);"
    }

    /// `isWhole`: without a key all columns together tell which row it was.
    private func place(_ items: [Item], isWhole: Bool) -> String? {
        let key = items.filter(\.column.isKey)
        if key.isEmpty, !isWhole { return nil }
        let parts = (key.isEmpty ? items : key).compactMap { item in
            item.text.map { $0 == "NULL" ? "\(item.column.name) IS NULL" : "\(item.column.name) = \($0)" }
        }
        return parts.isEmpty ? nil : parts.joined(separator: " AND ")
    }

    private func silent(_ what: String, _ more: String = "") -> String {
        let why =
            shape.columns.isEmpty
            ? "the table itself is lost, and its columns are not known" : "the WAL does not tell the row"
        let text = "\(what) \(shape.name)\(more.isEmpty ? "" : " " + more): \(why)"
        // A line break in a value must not end the comment.
        return "-- " + text.replacing("\r", with: " ").replacing("\n", with: "\n-- ")
    }
}
