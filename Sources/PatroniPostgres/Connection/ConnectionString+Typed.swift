// Connection strings as people type them for psql: with URLs, and with libpq's own words when something is wrong.

import CLibpq

/// Why a text is no connection string.
package struct ConnectionStringError: Error, Sendable, Hashable, CustomStringConvertible {
    package let description: String
}

extension ConnectionString {
    /// `key=value key='value'` or `postgresql://…`. What it doesn't say is left to `PGHOST` and the other variables.
    package init(typed text: String) throws(ConnectionStringError) {
        self.init()
        var complaint: UnsafeMutablePointer<CChar>?
        guard let options = PQconninfoParse(text, &complaint) else {
            defer { PQfreemem(complaint) }
            throw ConnectionStringError(
                description: complaint.map { String(cString: $0).trimmed } ?? "no memory")
        }
        defer { PQconninfoFree(options) }
        var next = options
        while let keyword = next.pointee.keyword {
            if let value = next.pointee.val { self[String(cString: keyword)] = String(cString: value) }
            next += 1
        }
    }
}
