// Describes lost transactions: a member committed them, but they were discarded when its WAL diverged from the leader's
// WAL.

import PatroniSupport

/// The part of a member's WAL that the leader never had. It starts at the point where the two histories diverged.
package struct DivergedWAL: Sendable, Hashable {
    package var member: MemberName
    /// When the WAL was discarded.
    package var discardedAt: WallTime
    package var systemIdentifier: SystemIdentifier?
    /// PostgreSQL's major version.
    package var postgresMajorVersion: Int?
    /// The member's timelines, newest first.
    package var timelines: [Timeline] = []
    /// The last timeline that the member and the leader have in common.
    package var commonTimeline: Timeline
    /// The LSN at which the leader's history diverges from the last common timeline.
    package var forkLSN: LSN
    /// The end of this member's WAL, or nil if it could not be read.
    package var endLSN: LSN?
    /// The lost transactions, or nil if they are unknown for the reasons in ``problems``.
    package var lossSummary: LossSummary?
    /// The directory with the preserved WAL, or nil if none was preserved.
    package var preservedWALDirectory: String?
    /// The LSN at which the preserved WAL starts. It lies before the divergence point, so that transactions still open
    /// at the divergence are preserved completely.
    package var preservedStartLSN: LSN?
    /// Messages about WAL that could not be read or preserved.
    package var problems: [String] = []
    /// Whether the table names could be looked up in the system catalog.
    package var hasTableNames = true
    /// Whether this record was saved to disk.
    package var isPersisted = true
    /// Whether the diverged WAL could be read completely. Nil in records written by earlier releases, which did not
    /// check this.
    package var isReadToEnd: Bool?
    /// The data directory was created from a base backup, so the member was not the primary of timeline 1.
    package var isFromBaseBackup = false

    package init(member: MemberName, discardedAt: WallTime, commonTimeline: Timeline, forkLSN: LSN) {
        (self.member, self.discardedAt, self.commonTimeline, self.forkLSN) = (
            member, discardedAt, commonTimeline, forkLSN
        )
    }

    /// Identifies this record among the member's records of diverged WAL.
    package var id: String { "\(commonTimeline.rawValue)-\(forkLSN.rawValue)-\(discardedAt.microseconds)" }

    /// Whether both records describe the same diverged WAL.
    package func isSame(as other: DivergedWAL) -> Bool {
        (systemIdentifier, commonTimeline, forkLSN) == (other.systemIdentifier, other.commonTimeline, other.forkLSN)
    }
}

/// A summary of lost transactions.
package struct LossSummary: Sendable, Hashable {
    package var transactionCount = 0
    /// The number of lost transactions that changed only the system catalog, such as definitions, privileges or
    /// statistics.
    package var catalogChangeCount = 0
    /// The number of transactions that were prepared but neither committed nor rolled back.
    package var preparedTransactionCount = 0
    package var firstCommit: WallTime?
    package var lastCommit: WallTime?
    package var tables: [LostRows] = []

    package init() {}

    package var isEmpty: Bool { transactionCount == 0 && catalogChangeCount == 0 && preparedTransactionCount == 0 }
    package var rowCount: Int { tables.reduce(0) { $0 + $1.inserted + $1.updated + $1.deleted } }
}

/// The lost changes of one table.
package struct LostRows: Sendable, Hashable {
    package var database: String
    /// The schema-qualified, quoted table name, or the file number if the catalog has no name for it.
    package var table: String
    package var inserted = 0
    package var updated = 0
    package var deleted = 0
    /// What a lost transaction did to the table as a whole, such as creating or truncating it.
    package var tableEvent: TableEvent?

    package enum TableEvent: String, Sendable, Hashable {
        /// The table was created by a lost transaction, so it is lost too.
        case created = "made"
        case truncated
        /// A lost transaction removed the table's data file and created new files. The cause is TRUNCATE, DROP, or a
        /// table rewrite such as VACUUM FULL.
        case fileReplaced = "replaced"
        /// A lost transaction dropped the table. The table therefore still exists on the current primary.
        case dropped
    }

    package init(database: String, table: String) { (self.database, self.table) = (database, table) }
}

// MARK: JSON

extension DivergedWAL {
    package var json: JSONObject {
        var out: JSONObject = [
            "member": .string(member.text), "at": .string(discardedAt.iso8601()),
            "timeline": .int(Int64(commonTimeline.rawValue)),
            "fork": .string("\(forkLSN)"), "end": endLSN.map { .string("\($0)") } ?? .null,
        ]
        out["system_identifier"] = systemIdentifier.map { .string($0.text) } ?? .null
        out["version"] = postgresMajorVersion.map { .int(Int64($0)) } ?? .null
        out["timelines"] = .array(timelines.map { .int(Int64($0.rawValue)) })
        out["lost"] = lossSummary.map { .object($0.json) } ?? .null
        out["wal"] = preservedWALDirectory.map(JSON.string) ?? .null
        out["wal_begin"] = preservedStartLSN.map { .string("\($0)") } ?? .null
        out["named"] = .bool(hasTableNames)
        out["read_to_end"] = isReadToEnd.map(JSON.bool)
        out["clone"] = .bool(isFromBaseBackup)
        out["id"] = .string(id)
        out["problems"] = .array(problems.map(JSON.string))
        return out
    }

    package init?(json: JSON?) {
        guard let json, let member = json["member"]?.string, let at = json["at"]?.wallTime,
            let timeline = json["timeline"]?.int.flatMap(Timeline.init(number:)),
            let fork = json["fork"]?.string.flatMap({ LSN($0) })
        else { return nil }
        self.init(member: MemberName(member), discardedAt: at, commonTimeline: timeline, forkLSN: fork)
        systemIdentifier = json["system_identifier"]?.string.flatMap { SystemIdentifier($0) }
        postgresMajorVersion = json["version"]?.int.map { Int($0) }
        timelines = json["timelines"]?.array?.compactMap { $0.int.flatMap(Timeline.init(number:)) } ?? []
        endLSN = json["end"]?.string.flatMap { LSN($0) }
        lossSummary = LossSummary(json: json["lost"])
        preservedWALDirectory = json["wal"]?.string
        hasTableNames = json["named"] != false
        isReadToEnd = json["read_to_end"].map { $0 == true }
        isFromBaseBackup = json["clone"] == true
        preservedStartLSN = json["wal_begin"]?.string.flatMap { LSN($0) }
        problems = json["problems"]?.array?.compactMap(\.string) ?? []
    }
}

extension LossSummary {
    package var json: JSONObject {
        [
            "transactions": .int(Int64(transactionCount)), "rows": .int(Int64(rowCount)),
            "catalogue_changes": .int(Int64(catalogChangeCount)), "prepared": .int(Int64(preparedTransactionCount)),
            "first_commit": firstCommit.map { .string($0.iso8601()) } ?? .null,
            "last_commit": lastCommit.map { .string($0.iso8601()) } ?? .null,
            "tables": .array(tables.map { .object($0.json) }),
        ]
    }

    init?(json: JSON?) {
        guard let json, let transactions = json["transactions"]?.int else { return nil }
        self.transactionCount = Int(transactions)
        catalogChangeCount = Int(json["catalogue_changes"]?.int ?? 0)
        preparedTransactionCount = Int(json["prepared"]?.int ?? 0)
        firstCommit = json["first_commit"]?.wallTime
        lastCommit = json["last_commit"]?.wallTime
        tables = json["tables"]?.array?.compactMap { LostRows(json: $0) } ?? []
    }
}

extension LostRows {
    var json: JSONObject {
        var out: JSONObject = [
            "database": .string(database), "table": .string(table), "inserted": .int(Int64(inserted)),
            "updated": .int(Int64(updated)), "deleted": .int(Int64(deleted)),
        ]
        if let tableEvent { out["also"] = .string(tableEvent.rawValue) }
        return out
    }

    init?(json: JSON) {
        guard let database = json["database"]?.string, let table = json["table"]?.string else { return nil }
        self.init(database: database, table: table)
        inserted = Int(json["inserted"]?.int ?? 0)
        updated = Int(json["updated"]?.int ?? 0)
        deleted = Int(json["deleted"]?.int ?? 0)
        tableEvent = json["also"]?.string.flatMap { TableEvent(rawValue: $0) }
    }
}

// MARK: Text

extension DivergedWAL {
    /// A one-sentence summary without a full stop.
    package var summary: String {
        guard let lossSummary else {
            return
                """
                could not determine which transactions were lost on \(member): \
                \(problems.first ?? "could not read its WAL")
                """
        }
        if lossSummary.isEmpty { return "nothing was lost: all transactions on \(member) were replicated" }
        return
            """
            \(member) had \(isReadToEnd == false ? "at least " : "")\(lossSummary.summary) that did not reach the \
            new primary
            """
    }
}

extension DivergedWAL {
    /// One line for each table and each problem.
    package var tableAndProblemLines: [String] { (lossSummary?.tables.map { "\($0)" } ?? []) + problems }
}

extension LostRows: CustomStringConvertible {
    /// The changes in the form `app: public.orders +3 ~1 -2`.
    package var description: String {
        let counts = [("+", inserted), ("~", updated), ("-", deleted)].filter { $0.1 != 0 }
        return "\(database): \(table)".escapedForDisplay + counts.map { " \($0.0)\($0.1)" }.joined()
            + (tableEvent.map { ", \($0.rawValue)" } ?? "")
    }
}

extension LossSummary {
    /// A summary such as `3 transactions with 5 rows`.
    package var summary: String {
        var parts: [String] = []
        if transactionCount > 0 {
            parts.append(
                """
                \(Self.pluralized(count: transactionCount, noun: "transaction")) with \
                \(Self.pluralized(count: rowCount, noun: "row"))
                """
            )
        }
        if catalogChangeCount > 0 {
            parts.append(Self.pluralized(count: catalogChangeCount, noun: "system catalog change"))
        }
        if preparedTransactionCount > 0 {
            parts.append(Self.pluralized(count: preparedTransactionCount, noun: "prepared transaction"))
        }
        return parts.joined(separator: ", ")
    }

    private static func pluralized(count number: Int, noun word: String) -> String {
        "\(number) \(word)\(number == 1 ? "" : "s")"
    }
}
