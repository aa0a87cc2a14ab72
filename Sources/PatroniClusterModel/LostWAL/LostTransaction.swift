// Lost transactions as SQL statements, in the form that `GET /lost?changes` returns.

import PatroniSupport

package struct LostTransaction: Sendable, Hashable {
    /// The transaction ID, or zero for the synthetic final transaction that holds the remaining `setval` calls.
    package var transactionID: UInt32
    package var committedAt: WallTime
    package var database = ""
    /// The reasons why the decoded statements must not be executed. The list is empty if they reproduce the transaction
    /// exactly.
    package var reasonsNotToExecute: [String] = []
    /// SQL checks to run before `statements`, in the same transaction. A check fails if a table definition has changed
    /// since the original commit.
    package var schemaChecks: [String] = []
    /// The transaction's SQL, with one statement or comment per element.
    package var statements: [String] = []

    package init(transactionID: UInt32, committedAt: WallTime) {
        (self.transactionID, self.committedAt) = (transactionID, committedAt)
    }

    package var isDecodedExactly: Bool { reasonsNotToExecute.isEmpty }

    /// All fields except the statements.
    package var jsonWithoutStatements: JSONObject {
        [
            "transaction": .int(Int64(transactionID)), "committed": .string(committedAt.iso8601()),
            "database": .string(database),
            "exact": .bool(isDecodedExactly), "reasons": .array(reasonsNotToExecute.map(JSON.string)),
            "checks": .array(schemaChecks.map(JSON.string)),
        ]
    }

    package func json(of statement: String) -> JSON { ["database": .string(database), "sql": .string(statement)] }

    package var json: JSONObject {
        var out = jsonWithoutStatements
        out["statements"] = .array(statements.map(json(of:)))
        return out
    }

    /// Parses a lost transaction from JSON. Unless the field `exact` is true, the statements are marked as unsafe to
    /// execute. Earlier releases do not send that field.
    package init?(json: JSON) {
        guard let number = json["transaction"]?.int.flatMap({ UInt32(exactly: $0) }),
            let at = json["committed"]?.wallTime
        else { return nil }
        self.init(transactionID: number, committedAt: at)
        let items = json["statements"]?.array ?? []
        database = (json["database"] ?? items.first?["database"])?.string ?? ""
        statements = items.compactMap { $0["sql"]?.string }
        reasonsNotToExecute = json["reasons"]?.array?.compactMap(\.string) ?? []
        schemaChecks = json["checks"]?.array?.compactMap(\.string) ?? []
        if json["exact"] != true, reasonsNotToExecute.isEmpty {
            reasonsNotToExecute = [
                "the member runs an older patroni-swift release that does not verify the generated statements"
            ]
        }
    }
}

/// The lost transactions in the WAL that one member discarded after it diverged from the leader.
package struct LostChanges: Sendable, Hashable {
    package var divergedWAL: DivergedWAL
    package var transactions: [LostTransaction]
    /// Why the list of transactions is incomplete, or nil if it is complete.
    package var incompletenessReason: String?

    package init(_ divergedWAL: DivergedWAL, _ transactions: [LostTransaction], incompletenessReason: String?) {
        (self.divergedWAL, self.transactions, self.incompletenessReason) = (
            divergedWAL, transactions, incompletenessReason
        )
    }

    package var json: JSONObject {
        var out = divergedWAL.json
        out["changes"] = .array(transactions.map { .object($0.json) })
        out["changes_problem"] = incompletenessReason.map(JSON.string) ?? .null
        return out
    }

    package init?(json: JSON) {
        guard let tail = DivergedWAL(json: json), let changes = json["changes"]?.array else { return nil }
        self.init(
            tail, changes.compactMap { LostTransaction(json: $0) },
            incompletenessReason: json["changes_problem"]?.string)
    }
}

/// Collects stream events into ``LostChanges``. The result is safe for clients that execute each transaction separately
/// and ignore the `exact` field. An exactly decoded transaction includes the session setup statements. Any other
/// transaction is commented out, so that executing it has no effect.
package struct LostChangesCollector {
    package private(set) var changes: LostChanges
    private var sessionSetupStatements: [String] = []
    private var currentTransaction: LostTransaction?
    private var problems: [String] = []
    private var hasReceivedEndMarker = false

    package init(_ tail: DivergedWAL) { changes = LostChanges(tail, [], incompletenessReason: nil) }

    package mutating func add(_ event: LostTransactionStreamEvent) {
        switch event {
        case .sessionSetup(let statements): sessionSetupStatements = statements
        case .begin(let transaction): currentTransaction = transaction
        case .statement(let text): currentTransaction?.statements.append(text)
        case .commit:
            guard var transaction = currentTransaction.take() else { return }
            transaction.statements =
                transaction.isDecodedExactly
                ? sessionSetupStatements + transaction.schemaChecks + transaction.statements
                : (transaction.reasonsNotToExecute + transaction.statements).map { "-- " + $0.escapedForDisplay }
            transaction.schemaChecks = []
            changes.transactions.append(transaction)
        case .missingChanges(let reason): problems.append(reason)
        case .keepAlive: break
        case .end: hasReceivedEndMarker = true
        }
    }

    /// The number of bytes added by repeating the session setup statements in each exactly decoded transaction.
    package var setupOverheadBytes: Int {
        changes.transactions.count * sessionSetupStatements.reduce(0) { $0 + $1.utf8.count }
    }

    /// Returns the collected transactions. `problemIfInterrupted` is the problem to report if the event stream stopped
    /// before its `end` event.
    package func collectedChanges(problemIfInterrupted: String) -> LostChanges {
        var all = problems + (hasReceivedEndMarker ? [] : [problemIfInterrupted])
        if !changes.transactions.allSatisfy(\.isDecodedExactly) {
            all.append("some transactions could not be decoded exactly and are commented out")
        }
        let problem = all.isEmpty ? nil : ("INCOMPLETE: " + all.joined(separator: "; ")).escapedForDisplay
        return LostChanges(changes.divergedWAL, changes.transactions, incompletenessReason: problem)
    }
}
