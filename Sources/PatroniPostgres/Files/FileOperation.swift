// File I/O within a job.

import PatroniPlatform
import PatroniPorts

/// Runs blocking file I/O outside the cooperative thread pool, and converts a `FileError` to a `JobFailure`.
package func runFileOperation<Value: Sendable>(
    _ body: @escaping @Sendable () throws(FileError) -> Value
) async throws(JobFailure) -> Value {
    do throws(FileError) { return try await offPool(body) } catch { throw JobFailure(error.description) }
}
