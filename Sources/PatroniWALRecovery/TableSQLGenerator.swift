// Writes the changes of one table as SQL statements.

import PatroniWAL

/// The SQL for one change. If `problem` is set, the change cannot be replayed exactly, and the SQL is only for display.
struct ChangeSQL {
    var text: String
    var problem: ReplayObstacle?
}

struct TableSQLGenerator {
    private struct Field {
        /// The position among all columns, including dropped ones.
        var index: Int
        var column: CatalogSnapshot.Column
        var name: String
        var type: ResolvedColumnType?
    }

    let relation: CatalogSnapshot.Relation
    let name: String
    private let fields: [Field]
    private let literalFormatter: SQLLiteralFormatter
    private let format: WALFormat
    private let firstXIDAfterDivergence: UInt32
    private let enumTypes: [CatalogSnapshot.DataType]

    init(
        _ relation: CatalogSnapshot.Relation, in database: CatalogSnapshot.Database, _ format: WALFormat,
        firstXIDAfterDivergence: UInt32
    ) {
        (self.relation, self.format, self.firstXIDAfterDivergence) = (relation, format, firstXIDAfterDivergence)
        name = ReplayScriptEscaping.escapedIdentifier(relation.name)
        literalFormatter = SQLLiteralFormatter(database)
        fields = relation.columns.enumerated().filter { !$1.isDropped }.map { index, column in
            let name = ReplayScriptEscaping.escapedIdentifier(column.name)
            return Field(index: index, column: column, name: name, type: database.valueType(column.typeOID))
        }
        enumTypes = fields.compactMap { $0.type?.underlyingEnumType }
    }

    /// A SQL statement that fails at replay time if the table's name now refers to another table, or if a column or
    /// enum label has changed.
    var definitionCheckSQL: String {
        var arguments = [SQLLiteralFormatter.quote(relation.name), "\(relation.oid)", "\(relation.columns.count)"]
        if let last = enumTypes.flatMap(\.enumLabels).map(\.oid).max() {
            arguments += ["'{\(enumTypes.map { "\($0.oid)" }.joined(separator: ","))}'", "\(last)"]
        }
        return "SELECT pg_temp.expect_table(\(arguments.joined(separator: ", ")));"
    }

    /// Whether DDL on other objects, such as types and functions, can change the result of the statements.
    var dependsOnOtherObjects: Bool { fields.contains { $0.column.isGenerated || $0.type?.isBuiltIn != true } }

    private var tableWideReplayObstacle: ReplayObstacle? {
        if relation.relkind != "r" || !relation.isHeap { return .notPlainTable }
        if !relation.isUnchangedSinceDivergence
            || enumTypes.contains(where: { $0.hasEnumLabelChangesSinceDivergence == true })
        {
            return .unverifiedTableDefinition
        }
        return relation.hasReplicaTriggerOrRule ? .replicaTrigger : nil
    }

    private var statementTargetSQL: String { relation.hasChildren ? "ONLY \(name)" : name }

    /// Returns the SQL for one row change.
    ///
    /// - Parameter toastChunks: Removes and returns the TOAST chunks that the transaction has written for a value ID.
    func sql(for change: RowChange, toastChunks: (UInt32) -> [UInt8]?) -> ChangeSQL {
        var problem = tableWideReplayObstacle
        if [change.newTuple, change.oldTuple].contains(where: { $0?.columnCount ?? 0 > relation.columns.count }) {
            problem = problem ?? .unverifiedTableDefinition
        }
        let new = change.newTuple.map { detoast($0.values(relation.columns, format), toastChunks) }
        let old = change.oldTuple?.values(relation.columns, format)
        let text: String
        switch change.kind {
        case .insert, .speculativeInsert: text = insertStatement(new, &problem)
        case .update: text = updateStatement(change, old: old, new: new, &problem)
        case .delete, .cancelSpeculativeInsert:
            let condition = oldRowCondition(change, old: old, new: nil, &problem)
            text = withRowCountCheck("DELETE FROM \(statementTargetSQL) WHERE \(condition)", isExact: problem == nil)
        }
        let hasNewColumns = change.newTuple?.columnCount ?? 0 > relation.columns.count
        return ChangeSQL(text: hasNewColumns ? text + " <added columns not available>" : text, problem: problem)
    }

    /// The SQL statements that replay a `TRUNCATE`. They fail if the table has rows that were written after the
    /// failover. If a foreign key refers to the table, `DELETE` is used instead, because PostgreSQL truncates such a
    /// table only together with the referencing tables.
    var truncateSQL: ChangeSQL {
        let check = "SELECT pg_temp.expect_rows(0, count(*)) FROM ONLY \(name) WHERE NOT pg_temp.unchanged(xmin);"
        let statement =
            relation.isReferencedByForeignKey
            ? "/* TRUNCATE */ DELETE FROM ONLY \(name);" : "TRUNCATE \(statementTargetSQL);"
        return ChangeSQL(text: "LOCK TABLE ONLY \(name);\t\(check)\t\(statement)", problem: tableWideReplayObstacle)
    }

    /// Replaces TOAST pointers with their values. If the transaction wrote no chunks for a pointer, the pointer is
    /// kept, because an update reuses the pointer of an unchanged value.
    private func detoast(_ values: [ColumnValue], _ chunks: (UInt32) -> [UInt8]?) -> [ColumnValue] {
        var budget = ColumnValue.maximumBytesPerRow
        return values.map { value in
            guard case .toasted(let pointer) = value, let stored = chunks(pointer.valueID) else { return value }
            budget -= pointer.uncompressedSize
            return budget < 0
                ? .unreadable : pointer.detoastedValue(fromChunks: stored).map(ColumnValue.bytes) ?? .unreadable
        }
    }

    private func expression(_ field: Field, in row: [ColumnValue], _ problem: inout ReplayObstacle?) -> String {
        switch row[field.index] {
        case .null: return "NULL"
        case .columnAddedLater: return field.column.missingValue.map(SQLLiteralFormatter.quote) ?? "NULL"
        case .bytes(let bytes):
            if let text = field.type.flatMap({ literalFormatter.expression(bytes, $0) }) { return text }
        case .toasted, .unreadable: break
        }
        problem = problem ?? .unreadableValue
        return "<not available>"
    }

    private func insertStatement(_ new: [ColumnValue]?, _ problem: inout ReplayObstacle?) -> String {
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

    private func updateStatement(
        _ change: RowChange, old: [ColumnValue]?, new: [ColumnValue]?, _ problem: inout ReplayObstacle?
    ) -> String {
        guard let new else {
            problem = problem ?? .newRowMissing
            return
                "UPDATE \(statementTargetSQL) SET <not available> WHERE \(oldRowCondition(change, old: old, new: nil, &problem));"
        }
        let key = oldKeyValues(change, old: old, new: new)
        let changed = fields.filter { field in
            if case .toasted = new[field.index] { return false }
            let previous = (field.column.isKey ? key : old)?[field.index]
            return !field.column.isGenerated && (previous == .unreadable || previous != new[field.index])
        }
        if changed.contains(where: \.column.isIdentityAlways) { problem = problem ?? .identityColumnChange }
        var assignments = changed.map { "\($0.name) = \(expression($0, in: new, &problem))" }
        if assignments.isEmpty {
            let field = fields.first { !$0.column.isGenerated && !$0.column.isIdentityAlways }
            if field == nil { problem = problem ?? .identityColumnChange }
            assignments = field.map { ["\($0.name) = \($0.name)"] } ?? []
        }
        let condition = oldRowCondition(change, old: old, new: new, &problem)
        return withRowCountCheck(
            "UPDATE \(statementTargetSQL) SET \(assignments.joined(separator: ", ")) WHERE \(condition)",
            isExact: problem == nil)
    }

    private func withRowCountCheck(_ statement: String, isExact: Bool) -> String {
        guard isExact else { return statement + ";" }
        return "WITH changed AS (\t\(statement)\tRETURNING 1) SELECT pg_temp.expect_rows(1, count(*)) FROM changed;"
    }

    /// Returns a row whose key columns have their values from before the change, or nil if the table has no key or the
    /// values are unknown.
    private func oldKeyValues(_ change: RowChange, old: [ColumnValue]?, new: [ColumnValue]?) -> [ColumnValue]? {
        guard fields.contains(where: \.column.isKey) else { return nil }
        if let key = change.oldReplicaIdentity {
            return relation.keyIsReplicaIdentity ? key.values(relation.columns, format) : nil
        }
        return old
            ?? (change.keepsUniqueColumns || change.keepsReplicaIdentity && relation.keyIsReplicaIdentity ? new : nil)
    }

    /// Returns a condition that selects the old row by its key. Without a key, it selects one of the rows that are
    /// equal in every column.
    private func oldRowCondition(
        _ change: RowChange, old: [ColumnValue]?, new: [ColumnValue]?, _ problem: inout ReplayObstacle?
    ) -> String {
        let unchanged = "pg_temp.unchanged(xmin)"
        let compared = fields.filter { !$0.column.isGenerated }
        // If the old row version was itself written after the timelines diverged, an earlier run of the replay script
        // might have re-created it with a new `xmin`. Such a row is recognized by its values instead.
        let mightBeLost =
            change.oldTuple?.xmin.map { !RunningTransactions.isXID($0, before: firstXIDAfterDivergence) } ?? true
        if let key = oldKeyValues(change, old: old, new: new) {
            let tests = fields.filter(\.column.isKey).map { field in
                // Only built-in operators are on the search path.
                if case .enumeration? = field.type?.layout, let type = field.type {
                    return "CAST(\(field.name) AS \(type.name)) = \(expression(field, in: key, &problem))"
                }
                guard field.type?.isBuiltIn == true else { return textEqualityCondition([field], key, &problem) }
                return "\(field.name) = \(expression(field, in: key, &problem))"
            }
            var unreadable: ReplayObstacle?
            let sameValues = mightBeLost ? old.map { textEqualityCondition(compared, $0, &unreadable) } : nil
            guard let sameValues, unreadable == nil, sameValues.utf8.count <= 8192 else {
                return (tests + [unchanged]).joined(separator: " AND ")
            }
            return tests.joined(separator: " AND ") + "\tAND (\(unchanged) OR \(sameValues))"
        }
        guard let old else {
            problem = problem ?? .oldRowMissing
            return "<not available>"
        }
        if compared.contains(where: { if case .toasted = old[$0.index] { true } else { false } }) {
            problem = problem ?? .oldRowMissing
        }
        let test = textEqualityCondition(compared, old, &problem) + (mightBeLost ? "" : " AND \(unchanged)")
        return "ctid = (SELECT ctid FROM ONLY \(name) WHERE \(test) LIMIT 1)"
    }

    /// Returns a SQL condition that compares the columns with the row's values as text. The `=` operator is not used,
    /// because some types lack it and others treat different values as equal (1.0 and 1.00).
    private func textEqualityCondition(_ fields: [Field], _ row: [ColumnValue], _ problem: inout ReplayObstacle?)
        -> String
    {
        let values = fields.map { field in
            if field.type == nil { problem = problem ?? .unreadableValue }
            return "CAST(\(expression(field, in: row, &problem)) AS \(field.type?.name ?? "unknown"))"
        }
        return "ROW(\(fields.map(\.name).joined(separator: ", ")))::text = ROW(\(values.joined(separator: ", ")))::text"
    }
}
