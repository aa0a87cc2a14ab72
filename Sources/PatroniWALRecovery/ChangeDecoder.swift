// Decodes diverged WAL into events that describe its committed transactions, in commit order.

import PatroniClusterModel
import PatroniSupport
import PatroniWAL

/// Decodes consecutive WAL records into transactions, and determines which transactions can be replayed exactly as SQL
/// ("exact" transactions).
///
/// A transaction is exact only if three conditions hold. All of its records were read. Each record is on the allow-list
/// of ``RecordKind`` and can be expressed as SQL. The transaction does not depend on an earlier transaction that cannot
/// be replayed.
package struct ChangeDecoder {
    private let catalog: CatalogSnapshot
    private let format: WALFormat
    private let forkLSN: LSN
    private let emit: (LossEvent) -> Void
    private var recorder: ChangeRecorder
    private var horizon = TransactionHorizon()
    private var ledger = ReplayLedger()
    /// The IDs of the transactions that were prepared after the timelines diverged and are neither committed nor rolled
    /// back.
    private var preparedXIDs: Set<UInt32> = []
    private var changedDatabases: Set<UInt32> = []
    private var lastCommit = WallTime(microseconds: 0)
    /// The first problem found in the WAL or the catalog, or nil if there was none. Because of it, no later transaction
    /// can be replayed exactly.
    private var defect: String?

    package init(
        _ catalog: CatalogSnapshot, _ format: WALFormat, forkLSN: LSN, storage: any SpoolStorage,
        emit: @escaping (LossEvent) -> Void
    ) {
        (self.catalog, self.format, self.forkLSN, self.emit) = (catalog, format, forkLSN, emit)
        recorder = ChangeRecorder(catalog, format, fork: forkLSN, storage: storage)
        if let xid = catalog.forkXID {
            emit(.setup(ReplaySession.setup(forkXID: xid)))
        } else {
            defect = "could not verify that the table definitions are the same as at the fork"
        }
    }

    /// Reports WAL that is missing or not understood. No transaction that commits after this point can be replayed
    /// exactly.
    package mutating func reportDefect(_ reason: String) {
        emit(.gap(reason))
        defect = defect ?? reason
    }

    package mutating func process(_ record: WALRecord) throws(SpoolError) {
        horizon.observe(record, format, fork: forkLSN)
        let kind = RecordKind(record, format)
        if kind == .transactionEnd, let end = TransactionEnd(record, format) {
            return try finish(end, isLost: record.start >= forkLSN)
        }
        let isUnderstood = try recorder.record(record, kind: kind) && kind != .transactionEnd
        if !isUnderstood, defect == nil { reportDefect("the WAL record at \(record.start) is not supported") }
    }

    /// Emits the remaining sequence updates, and the warnings about unlogged tables and prepared transactions. Call
    /// this after the last WAL record.
    package mutating func finish() {
        for database in catalog.databases {
            let statements = recorder.takeSequences(in: database.oid)
            if !statements.isEmpty {
                var transaction = LostTransaction(transactionID: 0, committedAt: lastCommit)
                (transaction.database, transaction.reasonsNotToExecute) = (database.name, defect.map { [$0] } ?? [])
                for event in [.begin(transaction)] + statements.map(LossEvent.statement) + [.commit] { emit(event) }
            }
            guard changedDatabases.contains(database.oid), let table = database.unloggedTable else { continue }
            emit(.gap("database \"\(database.name)\" has unlogged tables, such as \(table), which are not in the WAL"))
        }
        for xid in preparedXIDs.sorted() {
            emit(.gap("transaction \(xid) was prepared but not committed, and the cluster does not have it"))
        }
    }

    private mutating func finish(_ end: TransactionEnd, isLost: Bool) throws(SpoolError) {
        if end.kind == .prepared {
            if isLost { preparedXIDs.insert(end.xid) }
            return
        }
        for xid in [end.xid] + end.subtransactions { recorder.endTransaction(xid) }
        let wasPreparedBeforeFork = preparedXIDs.remove(end.xid) == nil && end.wasPrepared
        guard end.kind == .committed, isLost else { return }
        let emit = emit
        var summary = TransactionSummary()
        try recorder.spool.scan(end, readsText: false, progress: { emit(.progress) }) { entry, _ in summary.add(entry) }
        let isPartial = !horizon.covers(end.xid)
        if summary.isEmpty, !isPartial { return }

        var transaction = LostTransaction(transactionID: end.xid, committedAt: end.time)
        let database = catalog.databases.first { $0.oid == summary.database }
        transaction.database = database?.name ?? ""
        transaction.reasonsNotToExecute = reasons(summary)
        if isPartial { transaction.reasonsNotToExecute.append("it might have begun before the first kept WAL record") }
        if wasPreparedBeforeFork {
            transaction.reasonsNotToExecute.append(
                "it was prepared before the fork, so it requires COMMIT PREPARED on the leader")
        }
        if !transaction.isExact { ledger.skip(summary, xid: end.xid, isPartial: isPartial, recorder.relationMap) }
        if transaction.isExact {
            let tables = summary.relations.sorted().compactMap { recorder.relationMap.writer($0, in: summary.database) }
            transaction.schemaChecks = [ReplaySession.beginTransaction] + tables.map(\.definitionCheck)
        }
        lastCommit = end.time
        changedDatabases.insert(summary.database)

        emit(.begin(transaction))
        if transaction.isExact {
            for statement in recorder.takeSequences(in: summary.database) { emit(.statement(statement)) }
        }
        try recorder.spool.scan(end, readsText: true, progress: { emit(.progress) }) { _, text in
            if !text.isEmpty { emit(.statement(String(decoding: text, as: UTF8.self))) }
        }
        emit(.commit)
    }

    private func reasons(_ summary: TransactionSummary) -> [String] {
        var reasons = summary.problems.map { problem in
            problem.kind.message(
                table: recorder.relationMap.writer(problem.relation, in: summary.database)?.name ?? "a table")
        }
        if let xid = ledger.dependency(of: summary, recorder.relationMap) {
            reasons.append("it might depend on transaction \(xid), which is not exact")
        }
        return reasons + (defect.map { [$0] } ?? [])
    }
}
