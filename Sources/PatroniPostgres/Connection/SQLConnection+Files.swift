// Reads a file of the server through a connection that has the privileges of pg_rewind.

import Glibc
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage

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

    /// Copies the server's file `path` to `file`, without flushing it. `timeout` applies to each chunk.
    ///
    /// - Returns: The size, or nil if the server's file does not exist or is removed during the transfer.
    package nonisolated func download(
        _ path: String, to file: FilePath, timeout: Duration, time: any TimeSource
    ) async throws(JobFailure) -> Int? {
        let output = try await runFileOperation { () throws(FileError) -> Int32 in
            let mode = GroupAccess.fileMode(in: file.parent)
            let descriptor = Glibc.open(file.string, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, mode)
            if descriptor < 0 { throw FileError("create", file, .last) }
            return descriptor
        }
        defer { Glibc.close(output) }
        let chunkSize = 1 << 20
        var size = 0
        while true {
            let chunk: [UInt8]?
            do throws(SQLError) {
                chunk = try await readFile(path, from: size, count: chunkSize, by: time.now + timeout)
            } catch { throw JobFailure("could not read \"\(path)\" on the server: \(error)") }
            guard let chunk else { return nil }
            try await runFileOperation { () throws(FileError) in try DurableFile.append(chunk[...], to: output, file) }
            size += chunk.count
            if chunk.count < chunkSize { return size }
        }
    }
}
