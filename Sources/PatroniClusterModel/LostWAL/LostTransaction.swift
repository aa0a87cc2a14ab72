// Lost transactions as SQL statements, in the form that `GET /lost?changes` returns.

import PatroniSupport

package struct LostTransaction: Sendable, Hashable {
    /// The transaction ID. Zero for the statements that advance sequences after the last transaction.
    package var number: UInt32
    package var at: WallTime
    package var database = ""
    /// Why the statements must not be executed. Empty if they are exact.
    package var reasons: [String] = []
    /// Statements that must run first, in the same transaction. They fail if a table definition has changed.
    package var checks: [String] = []
    /// The transaction's SQL, with one statement or comment per element.
    package var statements: [String] = []

    package init(number: UInt32, at: WallTime) { (self.number, self.at) = (number, at) }

    package var isExact: Bool { reasons.isEmpty }

    /// All fields except the statements.
    package var header: JSONObject {
        [
            "transaction": .int(Int64(number)), "committed": .string(at.iso8601()), "database": .string(database),
            "exact": .bool(isExact), "reasons": .array(reasons.map(JSON.string)),
            "checks": .array(checks.map(JSON.string)),
        ]
    }

    package func json(of statement: String) -> JSON { ["database": .string(database), "sql": .string(statement)] }

    package var json: JSONObject {
        var out = header
        out["statements"] = .array(statements.map(json(of:)))
        return out
    }

    /// Parses a transaction. It is exact only if the JSON states so, and JSON from earlier versions never does.
    package init?(json: JSON) {
        guard let number = json["transaction"]?.int.flatMap({ UInt32(exactly: $0) }),
            let at = json["committed"]?.wallTime
        else { return nil }
        self.init(number: number, at: at)
        let items = json["statements"]?.array ?? []
        database = (json["database"] ?? items.first?["database"])?.string ?? ""
        statements = items.compactMap { $0["sql"]?.string }
        reasons = json["reasons"]?.array?.compactMap(\.string) ?? []
        checks = json["checks"]?.array?.compactMap(\.string) ?? []
        if json["exact"] != true, reasons.isEmpty {
            reasons = ["the member runs an earlier version, which does not verify its statements"]
        }
    }
}

/// The lost transactions in one diverged WAL tail.
package struct LostChanges: Sendable, Hashable {
    package var tail: LostTail
    package var transactions: [LostTransaction]
    /// Why the transactions are incomplete.
    package var problem: String?

    package init(_ tail: LostTail, _ transactions: [LostTransaction], problem: String?) {
        (self.tail, self.transactions, self.problem) = (tail, transactions, problem)
    }

    package var json: JSONObject {
        var out = tail.json
        out["changes"] = .array(transactions.map { .object($0.json) })
        out["changes_problem"] = problem.map(JSON.string) ?? .null
        return out
    }

    package init?(json: JSON) {
        guard let tail = LostTail(json: json), let changes = json["changes"]?.array else { return nil }
        self.init(
            tail, changes.compactMap { LostTransaction(json: $0) }, problem: json["changes_problem"]?.string)
    }
}

/// Builds ``LostChanges`` for clients that execute each transaction separately and ignore `exact`. An exact transaction
/// therefore includes its session setup, and any other transaction consists only of comments.
package struct LostChangesCollector {
    package private(set) var changes: LostChanges
    private var setup: [String] = []
    private var current: LostTransaction?
    private var problems: [String] = []
    private var hasEnded = false

    package init(_ tail: LostTail) { changes = LostChanges(tail, [], problem: nil) }

    package mutating func add(_ event: LossEvent) {
        switch event {
        case .setup(let statements): setup = statements
        case .begin(let transaction): current = transaction
        case .statement(let text): current?.statements.append(text)
        case .commit:
            guard var transaction = current.take() else { return }
            transaction.statements =
                transaction.isExact
                ? setup + transaction.checks + transaction.statements
                : (transaction.reasons + transaction.statements).map { "-- " + $0.escapedForDisplay }
            transaction.checks = []
            changes.transactions.append(transaction)
        case .gap(let reason): problems.append(reason)
        case .progress: break
        case .end: hasEnded = true
        }
    }

    /// The size of the setup statements, which every exact transaction repeats.
    package var overhead: Int { changes.transactions.count * setup.reduce(0) { $0 + $1.utf8.count } }

    /// - Parameter interruption: The problem to report if the events stopped before their end.
    package func finish(interruption: String) -> LostChanges {
        var all = problems + (hasEnded ? [] : [interruption])
        if !changes.transactions.allSatisfy(\.isExact) { all.append("some transactions are shown as comments") }
        let problem = all.isEmpty ? nil : ("INCOMPLETE: " + all.joined(separator: "; ")).escapedForDisplay
        return LostChanges(changes.tail, changes.transactions, problem: problem)
    }
}
