// The reasons why a change in diverged WAL cannot be replayed exactly as SQL.

enum ReplayObstacle: UInt8, Error {
    case unknownRecord = 1
    case logicalMessage, catalogChange, largeObject, unknownRelation, unverifiedTableDefinition, notPlainTable,
        replicaTrigger
    case fullPageImages, newRowMissing, oldRowMissing, unreadableValue, identityColumnChange, sequenceRestart

    /// - Parameter table: The name of the relation that the change belongs to.
    func message(table: String) -> String {
        switch self {
        case .unknownRecord: "the transaction contains an unsupported WAL record type"
        case .logicalMessage: "the transaction emits a logical decoding message"
        case .catalogChange: "the transaction changes the system catalogs (DDL, privileges, roles or temporary tables)"
        case .largeObject: "the transaction changes large objects"
        case .unknownRelation:
            "the transaction changes a relation that was created, rewritten or dropped after the timelines diverged"
        case .unverifiedTableDefinition:
            "could not verify that the definition of \(table) is unchanged since the timelines diverged"
        case .notPlainTable: "\(table) is a materialized view or does not use the heap access method"
        case .replicaTrigger:
            """
            \(table) has an ENABLE ALWAYS or ENABLE REPLICA trigger or rule, which would fire if the change were \
            reapplied as SQL
            """
        case .fullPageImages: "changes to \(table) were logged as full-page images, not as rows"
        case .newRowMissing: "the WAL does not contain a complete new row of \(table) (requires wal_level = logical)"
        case .oldRowMissing:
            """
            the WAL does not identify which row of \(table) was changed (requires wal_level = logical and a replica \
            identity)
            """
        case .unreadableValue: "a row of \(table) is too large, or has a value that could not be read"
        case .identityColumnChange: "the transaction might change a GENERATED ALWAYS identity column of \(table)"
        case .sequenceRestart: "the transaction restarts sequence \(table)"
        }
    }
}
