// Captures the outcome of asynchronous work. `defer` cannot await, so asynchronous cleanup goes between this call and
// `get()`.

extension Result {
    package static func of(_ work: () async throws(Failure) -> Success) async -> Self {
        do throws(Failure) { return .success(try await work()) } catch { return .failure(error) }
    }
}
