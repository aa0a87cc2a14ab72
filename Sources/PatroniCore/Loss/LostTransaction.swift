// One lost transaction as SQL that an operator can read and replay.

package struct LostTransaction: Sendable, Hashable {
    package var number: UInt32
    package var at: WallTime
    /// A statement each, or a comment about what the WAL doesn't tell, with its database.
    package private(set) var statements: [(database: String, text: String)] = []

    package init(number: UInt32, at: WallTime) { (self.number, self.at) = (number, at) }

    package mutating func add(_ statement: String, in database: String) { statements.append((database, statement)) }

    package static func == (left: Self, right: Self) -> Bool { left.json == right.json }
    package func hash(into hasher: inout Hasher) { json.hash(into: &hasher) }

    package var json: JSONObject {
        [
            "transaction": .int(Int64(number)), "committed": .string(at.iso8601()),
            "statements": .array(statements.map { ["database": .string($0.database), "sql": .string($0.text)] }),
        ]
    }

    package init?(json: JSON) {
        guard let number = json["transaction"]?.int.flatMap({ UInt32(exactly: $0) }),
            let at = json["committed"]?.wallTime
        else { return nil }
        self.init(number: number, at: at)
        for statement in json["statements"]?.array ?? [] {
            add(statement["sql"]?.string ?? "", in: statement["database"]?.string ?? "")
        }
    }
}

/// The transactions of one end of WAL.
package struct LostChanges: Sendable, Hashable {
    package var tail: LostTail
    package var transactions: [LostTransaction]
    /// Why there may be more.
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

    /// For people, and for psql.
    package var sql: String {
        let head =
            "-- \(tail.sentence)\n-- \(tail.at.iso8601(separator: " ")), timeline \(tail.timeline) from \(tail.fork) on\n"
        return head + (problem.map { "-- \($0)\n" } ?? "") + transactions.sql
    }
}

extension [LostTransaction] {
    /// As psql reads it: it changes the database where another one begins.
    package var sql: String {
        var text = ""
        var database: String?
        for transaction in self {
            text += "\n-- transaction \(transaction.number), committed \(transaction.at.iso8601(separator: " "))\n"
            // One transaction writes to one database.
            if let place = transaction.statements.first?.database, place != database {
                text += "\\connect \(Self.quoted(place))\n"
                database = place
            }
            text += "BEGIN;\n" + transaction.statements.map { $0.text + "\n" }.joined() + "COMMIT;\n"
        }
        return text
    }

    private static func quoted(_ name: String) -> String { "\"" + name.replacing("\"", with: "\"\"") + "\"" }
}
