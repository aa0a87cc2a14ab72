// Converts SQL results and errors for the output of `query` and `drill`.

import PatroniPostgres
import PatroniSupport

extension SQLResult {
    /// The rows as JSON values. Booleans, numbers and JSON columns keep their types, and all other values are strings.
    var jsonRows: [[JSON]] {
        rows.map { row in
            zip(row.values, columnTypeOIDs).map { text, type in text.map { Self.json($0, type: type) } ?? .null }
        }
    }

    /// Converts a column value to JSON according to its type OID. The OIDs are hard-coded, because built-in types have
    /// the same OIDs in all PostgreSQL versions.
    private static func json(_ text: String, type: UInt32) -> JSON {
        switch type {
        case 16: .bool(text == "t")
        case 20, 21, 23, 26: Int64(text).map(JSON.int) ?? .string(text)
        // Infinity and NaN stay strings, because JSON numbers cannot represent them.
        case 700, 701: Double(text).flatMap { $0.isFinite ? .double($0) : nil } ?? .string(text)
        case 114, 3802: (try? JSON.parse(Array(text.utf8))) ?? .string(text)
        default: .string(text)
        }
    }
}

extension SQLError {
    /// The message with spaces in place of its line breaks.
    var singleLineMessage: String { messageWithoutPrefix.split(separator: "\n").joined(separator: " ") }
}
