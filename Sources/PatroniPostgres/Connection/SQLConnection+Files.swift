// Reads a file of the server through a connection that has the privileges of pg_rewind.

import PatroniSupport

extension SQLConnection {
    /// `path` is relative to the data directory. The result is shorter than `count` at the end of the file, and nil if the
    /// file does not exist.
    package nonisolated func readFile(_ path: String, from offset: Int, count: Int, by deadline: Moment)
        async throws(SQLError) -> [UInt8]?
    {
        let sql =
            "SELECT pg_catalog.encode(pg_catalog.pg_read_binary_file($1, $2::bigint, $3::bigint, true), 'hex') AS bytes"
        return try await query(sql, [path, String(offset), String(count)], by: deadline).first?.hexDecodedBytes("bytes")
    }
}
