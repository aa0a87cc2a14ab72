// Writes the changes of one table as SQL statements.

import PatroniWAL

/// The SQL for one change. If `problem` is set, the change cannot be replayed exactly, and the SQL is only for display.
struct ChangeText {
    var text: String
    var problem: ReplayObstacle?
}

struct TableWriter {
    private struct Field {
        /// The position among all columns, including dropped ones.
        var index: Int
        var column: CatalogSnapshot.Column
        var name: String
        var type: ValueType?
    }

    let relation: CatalogSnapshot.Relation
    let name: String
    private let fields: [Field]
    private let literal: SQLLiteral
    private let format: WALFormat
    private let forkXID: UInt32
    private let enums: [CatalogSnapshot.DataType]

    init(
        _ relation: CatalogSnapshot.Relation, in database: CatalogSnapshot.Database, _ format: WALFormat,
        forkXID: UInt32
    ) {
        (self.relation, self.format, self.forkXID) = (relation, format, forkXID)
        name = ReplayText.identifier(relation.name)
        literal = SQLLiteral(database)
        fields = relation.columns.enumerated().filter { !$1.isDropped }.map { index, column in
            let name = ReplayText.identifier(column.name)
            return Field(index: index, column: column, name: name, type: database.valueType(column.type))
        }
        enums = fields.compactMap { $0.type?.enumeration }
    }

    /// A SQL statement that fails at replay time if the table's name now refers to another table, or if a column or
    /// enum label has changed.
    var definitionCheck: String {
        var arguments = [SQLLiteral.quote(relation.name), "\(relation.oid)", "\(relation.columns.count)"]
        if let last = enums.flatMap(\.labels).map(\.oid).max() {
            arguments += ["'{\(enums.map { "\($0.oid)" }.joined(separator: ","))}'", "\(last)"]
        }
        return "SELECT pg_temp.expect_table(\(arguments.joined(separator: ", ")));"
    }

    /// Whether DDL on other objects, such as types and functions, can change the result of the statements.
    var dependsOnOtherObjects: Bool { fields.contains { $0.column.isGenerated || $0.type?.isBuiltIn != true } }

    private var tableProblem: ReplayObstacle? {
        if relation.kind != "r" || !relation.isHeap { return .notPlainTable }
        if !relation.isUnchanged || enums.contains(where: { $0.hasNewLabels == true }) { return .unprovenTable }
        return relation.firesOnReplica ? .replicaTrigger : nil
    }

    private var target: String { relation.hasChildren ? "ONLY \(name)" : name }

    /// Returns the SQL for one row change.
    ///
    /// - Parameter chunks: Removes and returns the TOAST chunks that the transaction has written for a value ID.
    func text(of change: RowChange, chunks: (UInt32) -> [UInt8]?) -> ChangeText {
        var problem = tableProblem
        if [change.new, change.old].contains(where: { $0?.columnCount ?? 0 > relation.columns.count }) {
            problem = problem ?? .unprovenTable
        }
        let new = change.new.map { detoast($0.values(relation.columns, format), chunks) }
        let old = change.old?.values(relation.columns, format)
        let text: String
        switch change.kind {
        case .insert, .speculativeInsert: text = insert(new, &problem)
        case .update: text = update(change, old: old, new: new, &problem)
        case .delete, .cancelInsert:
            let condition = condition(change, old: old, new: nil, &problem)
            text = withRowCountCheck("DELETE FROM \(target) WHERE \(condition)", isExact: problem == nil)
        }
        let hasNewColumns = change.new?.columnCount ?? 0 > relation.columns.count
        return ChangeText(text: hasNewColumns ? text + " <added columns not available>" : text, problem: problem)
    }

    /// The SQL statements that replay a `TRUNCATE`. They fail if the table has rows that were written after the
    /// failover. If a foreign key refers to the table, `DELETE` is used instead, because PostgreSQL truncates such a
    /// table only together with the referencing tables.
    var truncation: ChangeText {
        let check = "SELECT pg_temp.expect_rows(0, count(*)) FROM ONLY \(name) WHERE NOT pg_temp.unchanged(xmin);"
        let statement = relation.isReferenced ? "/* TRUNCATE */ DELETE FROM ONLY \(name);" : "TRUNCATE \(target);"
        return ChangeText(text: "LOCK TABLE ONLY \(name);\t\(check)\t\(statement)", problem: tableProblem)
    }

    /// Replaces TOAST pointers with their values. If the transaction wrote no chunks for a pointer, the pointer is
    /// kept, because an update reuses the pointer of an unchanged value.
    private func detoast(_ values: [RowValue], _ chunks: (UInt32) -> [UInt8]?) -> [RowValue] {
        var budget = RowValue.sizeLimit
        return values.map { value in
            guard case .external(let pointer) = value, let stored = chunks(pointer.valueID) else { return value }
            budget -= pointer.size
            return budget < 0 ? .unreadable : pointer.value(stored).map(RowValue.bytes) ?? .unreadable
        }
    }

    private func expression(_ field: Field, in row: [RowValue], _ problem: inout ReplayObstacle?) -> String {
        switch row[field.index] {
        case .null: return "NULL"
        case .absent: return field.column.missingValue.map(SQLLiteral.quote) ?? "NULL"
        case .bytes(let bytes): if let text = field.type.flatMap({ literal.expression(bytes, $0) }) { return text }
        case .external, .unreadable: break
        }
        problem = problem ?? .unreadableValue
        return "<not available>"
    }

    private func insert(_ new: [RowValue]?, _ problem: inout ReplayObstacle?) -> String {
        guard let new else {
            problem = problem ?? .newRowMissing
            return "INSERT INTO \(name) <not available>;"
        }
        let given = fields.filter { !$0.column.isGenerated }
        if given.isEmpty { return "INSERT INTO \(name) DEFAULT VALUES;" }
        let clause = given.contains(where: \.column.isIdentityAlways) ? " OVERRIDING SYSTEM VALUE" : ""
        let values = given.map { expression($0, in: new, &problem) }.joined(separator: ", ")
        return "INSERT INTO \(name) (\(given.map(\.name).joined(separator: ", ")))\(clause) VALUES (\(values));"
    }

    private func update(
        _ change: RowChange, old: [RowValue]?, new: [RowValue]?, _ problem: inout ReplayObstacle?
    ) -> String {
        guard let new else {
            problem = problem ?? .newRowMissing
            return "UPDATE \(target) SET <not available> WHERE \(condition(change, old: old, new: nil, &problem));"
        }
        let key = keyValues(change, old: old, new: new)
        let changed = fields.filter { field in
            if case .external = new[field.index] { return false }
            let previous = (field.column.isKey ? key : old)?[field.index]
            return !field.column.isGenerated && (previous == .unreadable || previous != new[field.index])
        }
        if changed.contains(where: \.column.isIdentityAlways) { problem = problem ?? .identityChange }
        var assignments = changed.map { "\($0.name) = \(expression($0, in: new, &problem))" }
        if assignments.isEmpty {
            let field = fields.first { !$0.column.isGenerated && !$0.column.isIdentityAlways }
            if field == nil { problem = problem ?? .identityChange }
            assignments = field.map { ["\($0.name) = \($0.name)"] } ?? []
        }
        let condition = condition(change, old: old, new: new, &problem)
        return withRowCountCheck(
            "UPDATE \(target) SET \(assignments.joined(separator: ", ")) WHERE \(condition)", isExact: problem == nil)
    }

    private func withRowCountCheck(_ statement: String, isExact: Bool) -> String {
        guard isExact else { return statement + ";" }
        return "WITH changed AS (\t\(statement)\tRETURNING 1) SELECT pg_temp.expect_rows(1, count(*)) FROM changed;"
    }

    /// Returns a row whose key columns have their values from before the change, or nil if the table has no key or the
    /// values are unknown.
    private func keyValues(_ change: RowChange, old: [RowValue]?, new: [RowValue]?) -> [RowValue]? {
        guard fields.contains(where: \.column.isKey) else { return nil }
        if let key = change.oldKey { return relation.keyIsIdentity ? key.values(relation.columns, format) : nil }
        return old ?? (change.keepsUniqueColumns || change.keepsIdentity && relation.keyIsIdentity ? new : nil)
    }

    /// Returns a condition that selects the old row by its key. Without a key, it selects one of the rows that are
    /// equal in every column.
    private func condition(
        _ change: RowChange, old: [RowValue]?, new: [RowValue]?, _ problem: inout ReplayObstacle?
    ) -> String {
        let unchanged = "pg_temp.unchanged(xmin)"
        let compared = fields.filter { !$0.column.isGenerated }
        // If the old row version was itself written after the timelines diverged, an earlier run of the replay script
        // might have re-created it with a new `xmin`. Such a row is recognized by its values instead.
        let mightBeLost = change.old?.xmin.map { !RunningTransactions.isBefore($0, forkXID) } ?? true
        if let key = keyValues(change, old: old, new: new) {
            let tests = fields.filter(\.column.isKey).map { field in
                // Only built-in operators are on the search path.
                if case .enumeration? = field.type?.layout, let type = field.type {
                    return "CAST(\(field.name) AS \(type.name)) = \(expression(field, in: key, &problem))"
                }
                guard field.type?.isBuiltIn == true else { return sameText([field], key, &problem) }
                return "\(field.name) = \(expression(field, in: key, &problem))"
            }
            var unreadable: ReplayObstacle?
            let sameValues = mightBeLost ? old.map { sameText(compared, $0, &unreadable) } : nil
            guard let sameValues, unreadable == nil, sameValues.utf8.count <= 8192 else {
                return (tests + [unchanged]).joined(separator: " AND ")
            }
            return tests.joined(separator: " AND ") + "\tAND (\(unchanged) OR \(sameValues))"
        }
        guard let old else {
            problem = problem ?? .oldRowMissing
            return "<not available>"
        }
        if compared.contains(where: { if case .external = old[$0.index] { true } else { false } }) {
            problem = problem ?? .oldRowMissing
        }
        let test = sameText(compared, old, &problem) + (mightBeLost ? "" : " AND \(unchanged)")
        return "ctid = (SELECT ctid FROM ONLY \(name) WHERE \(test) LIMIT 1)"
    }

    /// Returns a SQL condition that compares the columns with the row's values as text. The `=` operator is not used,
    /// because some types lack it and others treat different values as equal (1.0 and 1.00).
    private func sameText(_ fields: [Field], _ row: [RowValue], _ problem: inout ReplayObstacle?) -> String {
        let values = fields.map { field in
            if field.type == nil { problem = problem ?? .unreadableValue }
            return "CAST(\(expression(field, in: row, &problem)) AS \(field.type?.name ?? "unknown"))"
        }
        return "ROW(\(fields.map(\.name).joined(separator: ", ")))::text = ROW(\(values.joined(separator: ", ")))::text"
    }
}
