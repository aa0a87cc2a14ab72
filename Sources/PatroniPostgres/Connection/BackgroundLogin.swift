// A connection attempt that continues after its caller's deadline. The agent uses it for its long-lived connections.

import PatroniPlatform
import PatroniSupport

/// Connects to PostgreSQL in the background, with at most one attempt in progress. A login can take longer than one HA
/// cycle, for example because of DNS, LDAP or a locked catalog. If every cycle started a new attempt, none would
/// finish, and the abandoned backends would use up `max_connections`.
actor BackgroundLogin {
    private struct Outcome: Sendable {
        var result: Result<SQLConnection, SQLError>
        var finishedAt: Moment
    }

    private struct Attempt {
        var parameters: ConnectionString
        var outcome: PendingValue<Outcome>
        var task: Task<Void, Never>
    }

    private static let timeout: Duration = .seconds(30)
    /// How long `connect` can return the error of an attempt that failed in the background. After this time, the error
    /// might be stale, so `connect` starts a new attempt.
    private static let cachedFailureLifetime: Duration = .seconds(3)

    private let time: any TimeSource
    private let sessionSetupSQL: String?
    private var attempt: Attempt?

    /// `sessionSetupSQL` runs once on each new connection.
    init(sessionSetupSQL: String? = nil, time: any TimeSource) {
        self.sessionSetupSQL = sessionSetupSQL
        self.time = time
    }

    deinit { attempt?.task.cancel() }

    /// Waits for the attempt that is in progress, or starts one. Concurrent callers receive the same connection.
    func connect(_ parameters: ConnectionString, by deadline: Moment) async throws(SQLError) -> SQLConnection {
        if let earlier = attempt, await isObsolete(earlier, parameters), attempt?.outcome === earlier.outcome {
            cancel()
        }
        let current = attempt ?? start(parameters)
        attempt = current
        let outcome = await withTaskCancellationHandler { [time, response = current.outcome] in
            await response.value(by: deadline, time: time)
        } onCancel: { [task = current.task] in
            task.cancel()
        }
        guard let outcome else { throw .cannotConnect(.timedOut, message: "connection attempt timed out") }
        if attempt?.outcome === current.outcome { attempt = nil }
        return try outcome.result.get()
    }

    func cancel() {
        attempt?.task.cancel()
        attempt = nil
    }

    private func isObsolete(_ attempt: Attempt, _ parameters: ConnectionString) async -> Bool {
        if attempt.parameters != parameters { return true }
        guard let outcome = attempt.outcome.resolvedValue else { return false }
        switch outcome.result {
        case .success(let connection): return await !connection.isOpen
        case .failure: return time.now - outcome.finishedAt > Self.cachedFailureLifetime
        }
    }

    private func start(_ parameters: ConnectionString) -> Attempt {
        let outcome = PendingValue<Outcome>()
        let task = Task { [time, sessionSetupSQL] in
            let result = await Result.of { () async throws(SQLError) -> SQLConnection in
                let deadline = time.now + Self.timeout
                let connection = try await SQLConnection.open(parameters, by: deadline, time: time)
                if let sessionSetupSQL { try await connection.execute(sessionSetupSQL, by: deadline) }
                return connection
            }
            outcome.resolve(Outcome(result: result, finishedAt: time.now))
        }
        return Attempt(parameters: parameters, outcome: outcome, task: task)
    }
}
