// The changes of committed transactions, one by one, as statements that an operator can read and replay.

import PatroniCore

/// Takes the records one after the other, and returns each transaction that commits from some place on.
package struct ChangeReader {
    private enum Kind { case insert, update, delete }

    private struct Change {
        var kind: Kind
        var file: RelationFile
        var new: HeapTuple?
        var old: HeapTuple?
    }

    private struct Open {
        var changes: [Change] = []
        /// The pieces of large values.
        var pieces: [UInt32: [UInt8]] = [:]
        var truncated: [CommittedRows.Table] = []
    }

    private let format: WALFormat
    private let place: LSN
    private let shapes: [RelationFile: TableShape]
    private let names: [CommittedRows.Table: (database: String, name: String)]
    private var open: [UInt32: Open] = [:]

    /// `shapes`: the tables whose rows are told. `names`: of tables that TRUNCATE names by their numbers.
    package init(
        _ format: WALFormat, from place: LSN, _ shapes: [RelationFile: TableShape],
        names: [CommittedRows.Table: (database: String, name: String)] = [:]
    ) {
        (self.format, self.place, self.shapes, self.names) = (format, place, shapes, names)
    }

    package mutating func take(_ record: WALRecord) -> LostTransaction? {
        if let end = TransactionEnd(record, format) { return take(end, isBehind: record.start >= place) }
        guard let change = HeapChange(record, format), let parts = record.parts(format) else { return nil }
        switch change {
        case .truncated(let tables): open[record.transaction, default: Open()].truncated += tables
        case .rows(let file, let counts):
            guard shapes[file] != nil else {
                addPiece(record, parts)
                return nil
            }
            if counts.inserted < 0 {
                // INSERT … ON CONFLICT has taken back the row that it has just inserted.
                _ = open[record.transaction]?.changes.popLast()
                return nil
            }
            let kind: Kind = counts.inserted > 0 ? .insert : counts.updated > 0 ? .update : .delete
            let old = record.oldTuple(parts)
            let new = kind == .delete ? [nil] : record.newTuples(parts)
            let changes = new.map { Change(kind: kind, file: file, new: $0, old: old) }
            open[record.transaction, default: Open()].changes += changes
        }
        return nil
    }

    /// Large values come before their row, in pieces: a row has the value's number, the piece's place and its bytes.
    private mutating func addPiece(_ record: WALRecord, _ parts: WALRecord.Parts) {
        for case let tuple? in record.newTuples(parts) where tuple.columnCount == 3 {
            var cursor = ByteCursor(tuple.body, tuple.columnsStart..<tuple.body.count)
            let number = cursor.next(UInt32.self)
            guard case .bytes(let bytes)? = tuple.values(Self.piece, format).last else { continue }
            open[record.transaction, default: Open()].pieces[number, default: []] += bytes
        }
    }

    private static let piece: [TableShape.Column] = [
        .init(name: "", type: ValueType(number: 26, name: "oid", length: 4, alignment: 4)),
        .init(name: "", type: ValueType(number: 23, name: "integer", length: 4, alignment: 4)),
        .init(name: "", type: ValueType(number: 17, name: "bytea", length: -1, alignment: 4)),
    ]

    private mutating func take(_ end: TransactionEnd, isBehind: Bool) -> LostTransaction? {
        if end.kind == .prepared { return nil }
        let parts = ([end.transaction] + end.parts).compactMap { open.removeValue(forKey: $0) }
        guard end.kind == .committed, isBehind else { return nil }
        var found = LostTransaction(number: end.transaction, at: end.time)
        let pieces = parts.reduce(into: [:]) { $0.merge($1.pieces) { first, _ in first } }
        for part in parts {
            for table in part.truncated {
                guard let (database, name) = names[table] else { continue }
                found.add("TRUNCATE \(name);", in: database)
            }
            for change in part.changes {
                guard let shape = shapes[change.file] else { continue }
                let statement = Statement(shape: shape, format: format, pieces: pieces)
                let text =
                    switch change.kind {
                    case .insert: statement.insert(change.new)
                    case .update: statement.update(change.new, from: change.old)
                    case .delete: statement.delete(change.old)
                    }
                found.add(text, in: shape.database)
            }
        }
        return found.statements.isEmpty ? nil : found
    }
}

extension WALRecord {
    /// What a record tells of the row before the change: all of it, or what tells it from others.
    fileprivate func oldTuple(_ parts: Parts) -> HeapTuple? {
        guard manager == Manager.heap else { return nil }
        var cursor = ByteCursor(bytes, parts.main)
        cursor.skip(7)
        let flags = cursor.next(UInt8.self)
        switch info & 0x70 {
        case 0x10 where flags & 0x06 != 0: break
        case 0x20, 0x40:
            guard flags & 0x0C != 0 else { return nil }
            cursor.skip(6)
        default: return nil
        }
        return HeapTuple(self, &cursor)
    }
}
