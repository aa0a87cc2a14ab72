// Renders decoded transactions incrementally, as a psql script or as JSON.

import PatroniClusterModel
import PatroniSupport

/// An incremental renderer. Each method returns the next piece of the output.
package protocol LostTransactionRenderer: Sendable {
    mutating func begin(_ divergedWAL: DivergedWAL) -> String
    mutating func render(_ event: LostTransactionStreamEvent) -> String
    /// Returns the text that replaces the transactions of the current diverged WAL if they have already been rendered
    /// for `member`.
    func duplicateNote(listedFor member: MemberName) -> String
    /// Returns the text that ends the output for the current diverged WAL. An incomplete transaction is rolled back or
    /// marked as not replayable.
    mutating func endDivergedWAL() -> String
    /// Returns the final piece of the output.
    ///
    /// - Parameter gaps: All reasons why the output is incomplete.
    mutating func finish(gaps: [String]) -> String
}

/// Renders decoded transactions as a psql script. Transactions that can be replayed exactly become executable SQL. All
/// other text is escaped and placed in SQL comments.
package struct ReplayScript: LostTransactionRenderer {
    private var sessionSetupStatements: [String] = []
    private var connectedDatabase: String?
    private var currentTransaction: LostTransaction?
    private var hasPreamble = false

    package init() {}

    /// The psql commands at the start of the script. They make the first error stop the script, because later
    /// transactions can depend on earlier ones.
    private static let preamble = #"""

        \set ON_ERROR_STOP on
        \set ON_ERROR_ROLLBACK off
        \set AUTOCOMMIT on
        \if :{?force}
        \else
        \set force off
        \endif
        \if :force
        \set replayed force
        \else
        \set replayed ','
        \endif

        """#

    /// The commands that run on each new database connection, after the session setup. The psql variable `replayed`
    /// carries the IDs of the replayed transactions from one connection to the next.
    private static let sessionOptions = #"""
        SET patroni.replayed = :'replayed';
        \if :{?search_path}
        SET search_path = pg_catalog, :search_path, pg_temp;
        \endif

        """#

    package static func comment(_ text: String) -> String { "-- " + text.escapedForDisplay + "\n" }

    package mutating func begin(_ divergedWAL: DivergedWAL) -> String {
        (sessionSetupStatements, connectedDatabase) = ([], nil)
        return Self.comment(divergedWAL.summary)
            + Self.comment(
                """
                the WAL diverged at LSN \(divergedWAL.forkLSN) on timeline \(divergedWAL.commonTimeline), and was \
                discarded at \(divergedWAL.discardedAt.iso8601(separator: " "))
                """
            )
    }

    package mutating func render(_ event: LostTransactionStreamEvent) -> String {
        switch event {
        case .sessionSetup(let statements):
            (sessionSetupStatements, connectedDatabase) = (statements, nil)
            return ""
        case .begin(let transaction): return rollBackIncompleteTransaction() + begin(transaction)
        case .statement(let text):
            let isExact = currentTransaction?.isDecodedExactly == true
            return Self.lines(of: text).map { isExact ? $0 + "\n" : Self.comment($0) }.joined()
        case .commit: return currentTransaction.take()?.isDecodedExactly == true ? "COMMIT;\n" : ""
        case .missingChanges, .keepAlive, .end: return ""
        }
    }

    fileprivate static func lines(of statement: String) -> [String] {
        if statement.hasPrefix("INSERT") { return [statement] }
        return statement.utf8.split(separator: 0x09).map { String(decoding: $0, as: UTF8.self) }
    }

    private mutating func begin(_ transaction: LostTransaction) -> String {
        currentTransaction = transaction
        let title =
            transaction.transactionID == 0
            ? "sequences"
            : "transaction \(transaction.transactionID), committed \(transaction.committedAt.iso8601(separator: " "))"
        guard transaction.isDecodedExactly else {
            let place = transaction.database.isEmpty ? "" : ", database \"\(transaction.database)\""
            return "\n" + Self.comment(title + place)
                + transaction.reasonsNotToExecute.map { Self.comment("NOT EXACT: \($0)") }.joined()
        }
        var text = ""
        // Compare the database names as bytes, because Swift's string comparison would equate names that differ only in
        // their Unicode normalization.
        if connectedDatabase?.utf8.elementsEqual(transaction.database.utf8) != true {
            text = hasPreamble ? "\nSELECT current_setting('patroni.replayed') AS replayed \\gset" : Self.preamble
            (connectedDatabase, hasPreamble) = (transaction.database, true)
            let lines = [ReplayScriptEscaping.connectCommand(transaction.database)] + sessionSetupStatements
            text += "\n" + lines.map { $0 + "\n" }.joined() + Self.sessionOptions
        }
        return text + "\n" + Self.comment(title) + "BEGIN;\n" + transaction.schemaChecks.map { $0 + "\n" }.joined()
    }

    private mutating func rollBackIncompleteTransaction() -> String {
        guard let transaction = currentTransaction.take() else { return "" }
        return Self.comment("NOT EXACT: the rest of this transaction was not received")
            + (transaction.isDecodedExactly ? "ROLLBACK;\n" : "")
    }

    package func duplicateNote(listedFor member: MemberName) -> String {
        Self.comment("these transactions are already listed above for \(member), so they are not repeated")
    }

    package mutating func endDivergedWAL() -> String { rollBackIncompleteTransaction() + "\n" }

    package func finish(gaps: [String]) -> String {
        if gaps.isEmpty { return "" }
        let warning = hasPreamble ? "\\warn 'This script is INCOMPLETE: see the comments at its end.'\n" : ""
        return gaps.map { Self.comment("INCOMPLETE: \($0)") }.joined() + warning
    }
}

/// Renders the decoded transactions as a JSON array of ``LostChanges`` objects, each with the additional key `setup`.
package struct LostTransactionJSONRenderer: LostTransactionRenderer {
    private var sessionSetupStatements: [String] = []
    private var problems: [String] = []
    private var currentTransaction: LostTransaction?
    private var (divergedWALCount, transactionCount, statementCount) = (0, 0, 0)

    package init() {}

    package func duplicateNote(listedFor member: MemberName) -> String { "" }

    package mutating func begin(_ divergedWAL: DivergedWAL) -> String {
        (sessionSetupStatements, problems, transactionCount) = ([], [], 0)
        divergedWALCount += 1
        return (divergedWALCount == 1 ? "[" : ", ") + divergedWAL.json.text(.spaceAfterSeparators).dropLast()
            + #", "changes": ["#
    }

    package mutating func render(_ event: LostTransactionStreamEvent) -> String {
        switch event {
        case .sessionSetup(let statements): sessionSetupStatements = statements
        case .begin(let transaction):
            let before = endTransaction(isWhole: false) + (transactionCount == 0 ? "" : ", ")
            (currentTransaction, statementCount) = (transaction, 0)
            transactionCount += 1
            return before + #"{"statements": ["#
        case .statement(let text):
            guard let currentTransaction else { break }
            statementCount += 1
            let sql =
                currentTransaction.isDecodedExactly
                ? text : "-- " + ReplayScript.lines(of: text).joined(separator: " ").escapedForDisplay
            return (statementCount == 1 ? "" : ", ") + currentTransaction.json(of: sql).text(.spaceAfterSeparators)
        case .commit: return endTransaction(isWhole: true)
        case .missingChanges(let reason): problems.append(reason)
        case .keepAlive, .end: break
        }
        return ""
    }

    /// Ends the JSON object of the current transaction. The metadata is written last, because only now is it known
    /// whether all statements were received.
    private mutating func endTransaction(isWhole: Bool) -> String {
        guard var transaction = currentTransaction.take() else { return "" }
        if !isWhole { transaction.reasonsNotToExecute.append("the rest of this transaction was not received") }
        return "], " + transaction.jsonWithoutStatements.text(.spaceAfterSeparators).dropFirst()
    }

    package mutating func endDivergedWAL() -> String {
        let rest: JSONObject = [
            "setup": .array(sessionSetupStatements.map(JSON.string)),
            "changes_problem": problems.isEmpty ? .null : .string(problems.joined(separator: "; ")),
        ]
        return endTransaction(isWhole: false) + "], " + rest.text(.spaceAfterSeparators).dropFirst()
    }

    package func finish(gaps: [String]) -> String { divergedWALCount == 0 ? "[]\n" : "]\n" }
}
