// Determines whether a committed transaction can be replayed, given the earlier transactions that cannot.

/// A summary of the decoded changes of one transaction: the relations that it affects and the reasons why it cannot be
/// replayed.
struct TransactionSummary {
    struct Problem: Equatable {
        var kind: ReplayObstacle
        var relation: UInt32
    }

    private(set) var database: UInt32 = 0
    private(set) var isEmpty = true
    /// The first few distinct reasons why the transaction cannot be replayed exactly.
    private(set) var problems: [Problem] = []
    private(set) var relations: Set<UInt32> = []
    private(set) var changesDefinitions = false
    private(set) var hasUnknownEffects = false

    mutating func add(_ entry: SpoolEntry) {
        isEmpty = false
        // Shared catalogs belong to database 0.
        if entry.database != 0 { database = entry.database }
        if entry.relation != 0 { relations.insert(entry.relation) }
        if entry.effect == .definition, entry.database != 0 { changesDefinitions = true }
        if entry.effect == .unknown { hasUnknownEffects = true }
        guard let kind = entry.problem, problems.count < 5 else { return }
        let problem = Problem(kind: kind, relation: kind == .catalogChange ? 0 : entry.relation)
        if !problems.contains(problem) { problems.append(problem) }
    }
}

/// Tracks what was changed by transactions that cannot be replayed, so that later transactions that depend on them are
/// skipped too. In each dictionary, the value is the ID of the first skipped transaction that made such a change.
struct ReplayLedger {
    /// The tables with skipped changes, keyed by partition root.
    private var changedTables: [CommittedRows.Table: UInt32] = [:]
    /// The databases with skipped DDL.
    private var changedDefinitions: [UInt32: UInt32] = [:]
    /// The databases with skipped changes of unknown effect. The key 0 means all databases.
    private var unknownEffects: [UInt32: UInt32] = [:]

    /// Returns the ID of an earlier skipped transaction that the transaction in `summary` might depend on, or nil if
    /// there is none.
    func dependency(of summary: TransactionSummary, _ map: RelationMap) -> UInt32? {
        let database = summary.database
        if let xid = unknownEffects[database] ?? unknownEffects[0] { return xid }
        for writer in summary.relations.sorted().compactMap({ map.writer($0, in: database) }) {
            if let xid = changedDefinitions[database], writer.dependsOnOtherObjects { return xid }
            // A replay does not check foreign keys, so it must skip changes to linked tables as well.
            for root in [writer.relation.root] + writer.relation.linkedRoots {
                if let xid = changedTables[.init(database: database, oid: root)] { return xid }
            }
        }
        return nil
    }

    /// Records a transaction that is not replayed.
    ///
    /// - Parameter isPartial: Whether the transaction might have changes that the summary lacks. Any such changes are
    ///   in the same database.
    mutating func skip(_ summary: TransactionSummary, xid: UInt32, isPartial: Bool, _ map: RelationMap) {
        let database = summary.database
        if summary.hasUnknownEffects || isPartial { unknownEffects[database] = unknownEffects[database] ?? xid }
        if summary.changesDefinitions { changedDefinitions[database] = changedDefinitions[database] ?? xid }
        for relation in summary.relations.compactMap({ map.writer($0, in: database)?.relation }) {
            let key = CommittedRows.Table(database: database, oid: relation.root)
            changedTables[key] = changedTables[key] ?? xid
        }
    }
}
