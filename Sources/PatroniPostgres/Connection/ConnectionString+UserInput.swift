// Parses connection strings as psql accepts them, including URIs, and reports libpq's error messages.

import CLibpq

/// The reason why a connection string is invalid.
package struct ConnectionStringError: Error, Sendable, Hashable, CustomStringConvertible {
    package let description: String
}

extension ConnectionString {
    /// Parses `key=value key='value'` or `postgresql://…`. Omitted parameters default to `PGHOST` and the other
    /// environment variables.
    package init(userInput text: String) throws(ConnectionStringError) {
        self.init()
        var errorMessage: UnsafeMutablePointer<CChar>?
        guard let options = PQconninfoParse(text, &errorMessage) else {
            defer { PQfreemem(errorMessage) }
            throw ConnectionStringError(
                description: errorMessage.map { String(cString: $0).trimmed } ?? "out of memory")
        }
        defer { PQconninfoFree(options) }
        var next = options
        while let keyword = next.pointee.keyword {
            if let value = next.pointee.val { self[String(cString: keyword)] = String(cString: value) }
            next += 1
        }
    }
}
