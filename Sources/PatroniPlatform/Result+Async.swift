// Wraps the outcome of an async closure in a `Result`. Callers can then run async cleanup, which `defer` does not
// allow, before they rethrow with `get()`.

extension Result {
    package static func of(_ work: () async throws(Failure) -> Success) async -> Self {
        do throws(Failure) { return .success(try await work()) } catch { return .failure(error) }
    }
}
