// Mutual exclusion for work that spans suspension points.

/// Runs asynchronous work one piece at a time, in the order of arrival. The actor alone does not ensure that, because it
/// runs other work at every `await`. A section is not reentrant.
@PostgresActor
final class SerialSection {
    private var isOccupied = false
    private var waiters: [CheckedContinuation<Void, Never>] = []

    func run<Value, Failure>(_ body: @PostgresActor () async throws(Failure) -> Value) async throws(Failure) -> Value {
        if isOccupied { await withCheckedContinuation { waiters.append($0) } }
        isOccupied = true
        defer { if waiters.isEmpty { isOccupied = false } else { waiters.removeFirst().resume() } }
        return try await body()
    }
}
