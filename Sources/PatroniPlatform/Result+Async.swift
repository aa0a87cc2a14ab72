// The outcome of asynchronous work as a value: `defer` can't wait, so what must follow in any case stands before `get()`.

extension Result {
    package static func of(_ work: () async throws(Failure) -> Success) async -> Self {
        do throws(Failure) { return .success(try await work()) } catch { return .failure(error) }
    }
}
