// Renders decoded transactions incrementally, as a psql script or as JSON.

import PatroniClusterModel
import PatroniSupport

/// An incremental renderer. Each method returns the next piece of the output.
package protocol LossRenderer: Sendable {
    mutating func begin(_ divergedWAL: DivergedWAL) -> String
    mutating func render(_ event: LossEvent) -> String
    /// Ends the output for the current range of diverged WAL. If a transaction is incomplete, it is ended in a way that
    /// prevents it from being applied.
    mutating func endDivergedWAL() -> String
    /// Returns the final piece of the output.
    ///
    /// - Parameter gaps: All reasons why the output is incomplete.
    mutating func finish(gaps: [String]) -> String
}

/// Renders a psql script in which a transaction's statements are executable only if the transaction can be replayed
/// exactly. All other text is escaped and placed in line comments.
package struct ReplayScript: LossRenderer {
    private var setup: [String] = []
    private var database: String?
    private var current: LostTransaction?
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
        (setup, database) = ([], nil)
        return Self.comment(divergedWAL.summary)
            + Self.comment(
                "\(divergedWAL.discardedAt.iso8601(separator: " ")), timeline \(divergedWAL.commonTimeline) from \(divergedWAL.forkLSN) on"
            )
    }

    package mutating func render(_ event: LossEvent) -> String {
        switch event {
        case .setup(let statements):
            (setup, database) = (statements, nil)
            return ""
        case .begin(let transaction): return abandonTransaction() + begin(transaction)
        case .statement(let text):
            let isExact = current?.isExact == true
            return Self.lines(of: text).map { isExact ? $0 + "\n" : Self.comment($0) }.joined()
        case .commit: return current.take()?.isExact == true ? "COMMIT;\n" : ""
        case .gap, .progress, .end: return ""
        }
    }

    fileprivate static func lines(of statement: String) -> [String] {
        if statement.hasPrefix("INSERT") { return [statement] }
        return statement.utf8.split(separator: 0x09).map { String(decoding: $0, as: UTF8.self) }
    }

    private mutating func begin(_ transaction: LostTransaction) -> String {
        current = transaction
        let title =
            transaction.transactionID == 0
            ? "sequences"
            : "transaction \(transaction.transactionID), committed \(transaction.committedAt.iso8601(separator: " "))"
        guard transaction.isExact else {
            let place = transaction.database.isEmpty ? "" : ", database \"\(transaction.database)\""
            return "\n" + Self.comment(title + place)
                + transaction.reasonsNotToExecute.map { Self.comment("NOT EXACT: \($0)") }.joined()
        }
        var text = ""
        // Compare the database names as bytes, because Swift's string comparison would equate names that differ only in
        // their Unicode normalization.
        if database?.utf8.elementsEqual(transaction.database.utf8) != true {
            text = hasPreamble ? "\nSELECT current_setting('patroni.replayed') AS replayed \\gset" : Self.preamble
            (database, hasPreamble) = (transaction.database, true)
            let lines = [ReplayText.connectCommand(transaction.database)] + setup
            text += "\n" + lines.map { $0 + "\n" }.joined() + Self.sessionOptions
        }
        return text + "\n" + Self.comment(title) + "BEGIN;\n" + transaction.schemaChecks.map { $0 + "\n" }.joined()
    }

    private mutating func abandonTransaction() -> String {
        guard let transaction = current.take() else { return "" }
        return Self.comment("NOT EXACT: the rest of this transaction was not received")
            + (transaction.isExact ? "ROLLBACK;\n" : "")
    }

    package mutating func endDivergedWAL() -> String { abandonTransaction() + "\n" }

    package func finish(gaps: [String]) -> String {
        if gaps.isEmpty { return "" }
        let warning = hasPreamble ? "\\warn 'This script is INCOMPLETE: see the comments at its end.'\n" : ""
        return gaps.map { Self.comment("INCOMPLETE: \($0)") }.joined() + warning
    }
}

/// Renders the decoded transactions as a JSON array of ``LostChanges`` objects, each with the additional key `setup`.
package struct LossJSON: LossRenderer {
    private var setup: [String] = []
    private var problems: [String] = []
    private var current: LostTransaction?
    private var (tails, transactions, statements) = (0, 0, 0)

    package init() {}

    package mutating func begin(_ divergedWAL: DivergedWAL) -> String {
        (setup, problems, transactions) = ([], [], 0)
        tails += 1
        return (tails == 1 ? "[" : ", ") + divergedWAL.json.text(.spaced).dropLast() + #", "changes": ["#
    }

    package mutating func render(_ event: LossEvent) -> String {
        switch event {
        case .setup(let statements): setup = statements
        case .begin(let transaction):
            let before = endTransaction(isWhole: false) + (transactions == 0 ? "" : ", ")
            (current, statements) = (transaction, 0)
            transactions += 1
            return before + #"{"statements": ["#
        case .statement(let text):
            guard let current else { break }
            statements += 1
            let sql =
                current.isExact ? text : "-- " + ReplayScript.lines(of: text).joined(separator: " ").escapedForDisplay
            return (statements == 1 ? "" : ", ") + current.json(of: sql).text(.spaced)
        case .commit: return endTransaction(isWhole: true)
        case .gap(let reason): problems.append(reason)
        case .progress, .end: break
        }
        return ""
    }

    /// Ends the JSON object of the current transaction. The transaction's metadata is written after its statements,
    /// because an incomplete transaction gets an additional reason why it cannot be replayed.
    private mutating func endTransaction(isWhole: Bool) -> String {
        guard var transaction = current.take() else { return "" }
        if !isWhole { transaction.reasonsNotToExecute.append("the rest of this transaction was not received") }
        return "], " + transaction.header.text(.spaced).dropFirst()
    }

    package mutating func endDivergedWAL() -> String {
        let rest: JSONObject = [
            "setup": .array(setup.map(JSON.string)),
            "changes_problem": problems.isEmpty ? .null : .string(problems.joined(separator: "; ")),
        ]
        return endTransaction(isWhole: false) + "], " + rest.text(.spaced).dropFirst()
    }

    package func finish(gaps: [String]) -> String { tails == 0 ? "[]\n" : "]\n" }
}
