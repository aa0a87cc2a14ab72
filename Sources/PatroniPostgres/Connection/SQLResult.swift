// The result of one statement, copied out of libpq.

import CLibpq

/// The rows that a statement returned, with the column names and types. A statement without a result set has no
/// columns.
package struct SQLResult: Sendable {
    package private(set) var columns: [String] = []
    /// The OID in `pg_type` of each column's type.
    package private(set) var columnTypeOIDs: [UInt32] = []
    package private(set) var rows: [SQLRow] = []
}

extension SQLResult {
    /// Copies a `PGresult`, which the caller still has to free.
    init(copying result: OpaquePointer) {
        let indices = 0..<PQnfields(result)
        let columns = indices.map { PQfname(result, $0).map { String(cString: $0) } ?? "" }
        let rows = (0..<PQntuples(result)).map { row in
            let values = indices.map { column -> String? in
                if PQgetisnull(result, row, column) == 1 { return nil }
                return PQgetvalue(result, row, column).map { String(cString: $0) }
            }
            return SQLRow(columns: columns, values: values)
        }
        self.init(columns: columns, columnTypeOIDs: indices.map { PQftype(result, $0) }, rows: rows)
    }
}
