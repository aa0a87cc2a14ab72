// The reasons why a change in diverged WAL cannot be replayed exactly as SQL.

enum ReplayObstacle: UInt8, Error {
    case unknownRecord = 1
    case logicalMessage, catalogChange, largeObject, unknownRelation, unverifiedTableDefinition, notPlainTable,
        replicaTrigger
    case fullPageImages, newRowMissing, oldRowMissing, unreadableValue, identityColumnChange, sequenceRestart

    /// - Parameter table: The name of the relation that the change belongs to.
    func message(table: String) -> String {
        switch self {
        case .unknownRecord: "it contains a WAL record of an unsupported kind"
        case .logicalMessage: "it emits a logical decoding message"
        case .catalogChange: "it changes the system catalogs (DDL, privileges, roles or temporary tables)"
        case .largeObject: "it changes large objects"
        case .unknownRelation: "it changes a relation that was created, rewritten or dropped after the fork"
        case .unverifiedTableDefinition: "could not verify that the definition of \(table) is the same as at the fork"
        case .notPlainTable: "\(table) is a materialized view or does not use the heap access method"
        case .replicaTrigger: "\(table) has an ALWAYS or REPLICA trigger or rule, which a replay would fire"
        case .fullPageImages: "it writes whole pages of \(table)"
        case .newRowMissing: "the WAL does not contain a complete new row of \(table) (requires wal_level = logical)"
        case .oldRowMissing:
            "the WAL does not identify a changed row of \(table) (requires wal_level = logical and a replica identity)"
        case .unreadableValue: "a row of \(table) is too large, or has a value that could not be read"
        case .identityColumnChange: "it might change a GENERATED ALWAYS identity column of \(table)"
        case .sequenceRestart: "it restarts sequence \(table)"
        }
    }
}
