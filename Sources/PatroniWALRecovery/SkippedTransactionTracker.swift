// Detects transactions that must be left out of a replay because they might depend on an earlier skipped transaction.

/// A summary of the decoded changes of one transaction: the relations that it affects and the reasons why it cannot be
/// replayed.
struct TransactionChangeSummary {
    struct Problem: Equatable {
        var kind: ReplayObstacle
        var relation: UInt32
    }

    private(set) var database: UInt32 = 0
    private(set) var isEmpty = true
    /// The first few distinct reasons why the transaction cannot be replayed exactly.
    private(set) var problems: [Problem] = []
    private(set) var changedRelationOIDs: Set<UInt32> = []
    private(set) var changesDefinitions = false
    private(set) var hasUnknownEffects = false

    mutating func add(_ entry: SpoolEntry) {
        isEmpty = false
        // Shared catalogs belong to database 0.
        if entry.database != 0 { database = entry.database }
        if entry.relation != 0 { changedRelationOIDs.insert(entry.relation) }
        if entry.effect == .changesDefinition, entry.database != 0 { changesDefinitions = true }
        if entry.effect == .unknown { hasUnknownEffects = true }
        guard let kind = entry.problem, problems.count < 5 else { return }
        let problem = Problem(kind: kind, relation: kind == .catalogChange ? 0 : entry.relation)
        if !problems.contains(problem) { problems.append(problem) }
    }
}

/// Tracks the tables and databases that skipped (not replayable) transactions have changed, so that dependent
/// transactions are skipped too. Each dictionary value is the ID of the first such transaction.
struct SkippedTransactionTracker {
    /// The tables with skipped changes, keyed by partition root.
    private var firstSkippedXIDByTable: [CommittedChangesSummary.TableID: UInt32] = [:]
    /// The databases with skipped DDL.
    private var firstSkippedDDLXIDByDatabase: [UInt32: UInt32] = [:]
    /// The databases with skipped changes of unknown effect. The key 0 means all databases.
    private var firstUnknownEffectXIDByDatabase: [UInt32: UInt32] = [:]

    /// Returns the ID of an earlier skipped transaction that the transaction in `summary` might depend on, or nil if
    /// there is none.
    func skippedXID(blocking summary: TransactionChangeSummary, _ map: RelationMap) -> UInt32? {
        let database = summary.database
        if let xid = firstUnknownEffectXIDByDatabase[database] ?? firstUnknownEffectXIDByDatabase[0] { return xid }
        for writer in summary.changedRelationOIDs.sorted().compactMap({
            map.sqlGenerator(forRelation: $0, in: database)
        }) {
            if let xid = firstSkippedDDLXIDByDatabase[database], writer.dependsOnOtherObjects { return xid }
            // Also skip the transaction if a table linked by a foreign key has skipped changes, because a replay does
            // not enforce foreign keys.
            for root in [writer.relation.partitionRootOID] + writer.relation.foreignKeyLinkedTableOIDs {
                if let xid = firstSkippedXIDByTable[.init(database: database, oid: root)] { return xid }
            }
        }
        return nil
    }

    /// Records a transaction that is not replayed.
    ///
    /// - Parameter isPartial: Whether the transaction might have changes that the summary lacks. Any such changes are
    ///   in the same database.
    mutating func recordSkipped(_ summary: TransactionChangeSummary, xid: UInt32, isPartial: Bool, _ map: RelationMap) {
        let database = summary.database
        if summary.hasUnknownEffects || isPartial {
            firstUnknownEffectXIDByDatabase[database] = firstUnknownEffectXIDByDatabase[database] ?? xid
        }
        if summary.changesDefinitions {
            firstSkippedDDLXIDByDatabase[database] = firstSkippedDDLXIDByDatabase[database] ?? xid
        }
        for relation in summary.changedRelationOIDs.compactMap({
            map.sqlGenerator(forRelation: $0, in: database)?.relation
        }) {
            let key = CommittedChangesSummary.TableID(database: database, oid: relation.partitionRootOID)
            firstSkippedXIDByTable[key] = firstSkippedXIDByTable[key] ?? xid
        }
    }
}
