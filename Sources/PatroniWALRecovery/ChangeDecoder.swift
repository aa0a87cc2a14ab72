// Decodes diverged WAL into events that describe its committed transactions, in commit order.

import PatroniClusterModel
import PatroniSupport
import PatroniWAL

/// Decodes consecutive WAL records into transactions, and determines which transactions can be replayed exactly as SQL
/// ("exact" transactions).
///
/// A transaction is exact only if three conditions hold. All of its records were read. Each record is on the allow-list
/// of ``WALRecordKind`` and can be expressed as SQL. The transaction does not depend on an earlier transaction that cannot
/// be replayed.
package struct ChangeDecoder {
    private let catalog: CatalogSnapshot
    private let format: WALFormat
    private let forkLSN: LSN
    private let emit: (LostTransactionStreamEvent) -> Void
    private var recorder: ChangeRecorder
    private var xidTracker = XIDAssignmentTracker()
    private var skippedTransactions = SkippedTransactionTracker()
    /// The IDs of the transactions that were prepared after the timelines diverged and are neither committed nor rolled
    /// back.
    private var preparedXIDs: Set<UInt32> = []
    private var changedDatabaseOIDs: Set<UInt32> = []
    private var lastCommitTime = WallTime(microseconds: 0)
    /// The first problem found in the WAL or the catalog, or nil if there was none. Once a problem is set, all later
    /// transactions are marked as not replayable.
    private var firstDecodingProblem: String?

    package init(
        _ catalog: CatalogSnapshot, _ format: WALFormat, forkLSN: LSN, storage: any SpoolStorage,
        emit: @escaping (LostTransactionStreamEvent) -> Void
    ) {
        (self.catalog, self.format, self.forkLSN, self.emit) = (catalog, format, forkLSN, emit)
        recorder = ChangeRecorder(catalog, format, divergenceLSN: forkLSN, storage: storage)
        if let xid = catalog.firstXIDAfterDivergence {
            emit(.sessionSetup(ReplaySessionSQL.setupStatements(forkXID: xid)))
        } else {
            firstDecodingProblem =
                "could not verify that the table definitions are unchanged since the timelines diverged"
        }
    }

    /// Reports WAL that is missing or not understood. No transaction that commits after this point can be replayed
    /// exactly.
    package mutating func reportMissingOrUnsupportedWAL(_ reason: String) {
        emit(.missingChanges(reason))
        firstDecodingProblem = firstDecodingProblem ?? reason
    }

    package mutating func process(_ record: WALRecord) throws(SpoolError) {
        xidTracker.observe(record, format, fork: forkLSN)
        let kind = WALRecordKind(record, format)
        if kind == .transactionEnd, let end = TransactionEndRecord(record, format) {
            return try finish(end, isLost: record.startLSN >= forkLSN)
        }
        let isUnderstood = try recorder.spoolChanges(of: record, kind: kind) && kind != .transactionEnd
        if !isUnderstood, firstDecodingProblem == nil {
            reportMissingOrUnsupportedWAL("unsupported WAL record at \(record.startLSN)")
        }
    }

    /// Emits the remaining `setval` statements, then warnings about unlogged tables and prepared transactions. Call
    /// this after the last WAL record.
    package mutating func finish() {
        for database in catalog.databases {
            let statements = recorder.takeSetvalStatements(in: database.oid)
            if !statements.isEmpty {
                var transaction = LostTransaction(transactionID: 0, committedAt: lastCommitTime)
                (transaction.database, transaction.reasonsNotToExecute) = (
                    database.name, firstDecodingProblem.map { [$0] } ?? []
                )
                for event in [.begin(transaction)] + statements.map(LostTransactionStreamEvent.statement) + [.commit] {
                    emit(event)
                }
            }
            guard changedDatabaseOIDs.contains(database.oid), let table = database.exampleUnloggedTable else {
                continue
            }
            emit(
                .missingChanges(
                    """
                    database "\(database.name)" has unlogged tables, such as \(table), whose changes are not in the \
                    WAL and cannot be recovered
                    """
                ))
        }
        for xid in preparedXIDs.sorted() {
            emit(
                .missingChanges(
                    "transaction \(xid) was prepared but not committed, and does not exist on the current primary"))
        }
    }

    private mutating func finish(_ end: TransactionEndRecord, isLost: Bool) throws(SpoolError) {
        if end.kind == .prepared {
            if isLost { preparedXIDs.insert(end.xid) }
            return
        }
        for xid in [end.xid] + end.subtransactions { recorder.endTransaction(xid) }
        let wasPreparedBeforeFork = preparedXIDs.remove(end.xid) == nil && end.wasPrepared
        guard end.kind == .committed, isLost else { return }
        let emit = emit
        var summary = TransactionChangeSummary()
        try recorder.spool.forEachEntry(of: end, readsText: false, progress: { emit(.keepAlive) }) { entry, _ in
            summary.add(entry)
        }
        let isPartial = !xidTracker.hasObservedAllRecords(of: end.xid)
        if summary.isEmpty, !isPartial { return }

        var transaction = LostTransaction(transactionID: end.xid, committedAt: end.time)
        let database = catalog.databases.first { $0.oid == summary.database }
        transaction.database = database?.name ?? ""
        transaction.reasonsNotToExecute = reasonsNotToReplay(summary)
        if isPartial {
            transaction.reasonsNotToExecute.append(
                """
                the transaction might have begun before the start of the saved WAL, so some of its changes might be \
                missing
                """)
        }
        if wasPreparedBeforeFork {
            transaction.reasonsNotToExecute.append(
                """
                the transaction was prepared before the timelines diverged, so it must be committed on the leader with \
                COMMIT PREPARED
                """
            )
        }
        if !transaction.isDecodedExactly {
            skippedTransactions.recordSkipped(summary, xid: end.xid, isPartial: isPartial, recorder.relationMap)
        }
        if transaction.isDecodedExactly {
            let tables = summary.changedRelationOIDs.sorted().compactMap {
                recorder.relationMap.sqlGenerator(forRelation: $0, in: summary.database)
            }
            transaction.schemaChecks = [ReplaySessionSQL.beginTransaction] + tables.map(\.definitionCheckSQL)
        }
        lastCommitTime = end.time
        changedDatabaseOIDs.insert(summary.database)

        emit(.begin(transaction))
        if transaction.isDecodedExactly {
            for statement in recorder.takeSetvalStatements(in: summary.database) { emit(.statement(statement)) }
        }
        try recorder.spool.forEachEntry(of: end, readsText: true, progress: { emit(.keepAlive) }) { _, text in
            if !text.isEmpty { emit(.statement(String(decoding: text, as: UTF8.self))) }
        }
        emit(.commit)
    }

    private func reasonsNotToReplay(_ summary: TransactionChangeSummary) -> [String] {
        var reasons = summary.problems.map { problem in
            problem.kind.message(
                table: recorder.relationMap.sqlGenerator(forRelation: problem.relation, in: summary.database)?.name
                    ?? "a table")
        }
        if let xid = skippedTransactions.skippedXID(blocking: summary, recorder.relationMap) {
            reasons.append(
                """
                the transaction might depend on transaction \(xid), which cannot be reproduced exactly with SQL \
                statements
                """)
        }
        return reasons + (firstDecodingProblem.map { [$0] } ?? [])
    }
}
