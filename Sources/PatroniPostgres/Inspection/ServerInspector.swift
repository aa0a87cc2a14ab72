// Queries the status of the local server in each HA cycle.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport

/// Runs queries on a persistent connection to the local server. It reconnects automatically, and keeps the connection
/// after errors that leave it usable.
package actor ServerInspector {
    private let purpose: ConnectionPurpose
    private let hasStatementTimeout: Bool
    private let time: any TimeSource
    private var settings: PostgresSettings
    private var connection: SQLConnection?
    /// The former connection, if its last query has outlasted the caller's deadline.
    private var overdue: OverdueQuery?
    private let login: BackgroundLogin
    private var standbyTimeline: StandbyTimeline?
    /// The newest timeline on which this replica has been observed since the postmaster started.
    private var newestTimeline: (timeline: Timeline, postmasterStart: WallTime)?
    private var stallDetector = FlushStallDetector()
    /// How long a primary's WAL has been waiting to be flushed.
    private var walFlushStallDuration: Duration?
    /// The primary's flush LSN, and the snapshot in which that LSN was first seen.
    var lastFlush: (lsn: LSN, snapshot: String)?
    /// Whether the most recent status found acknowledged commits that a stalled primary has only in memory.
    private(set) var hasUnflushedCommits = false
    /// The reason why PostgreSQL rejected the agent's most recent login. Nil if the login succeeded or got no response.
    private(set) var loginRefusal: LoginRefusal?
    /// The time at which the server last read its configuration files, as of the most recent status.
    private(set) var lastReloadTime: WallTime?
    /// How the most recent status query failed. It is meaningful only after a status of `unresponsive`.
    private(set) var statusFailure = StatusFailure.noResponse
    /// Whether the most recent status query failed because its login has not completed.
    private(set) var hasLoginTimedOut = false
    /// `recovery_min_apply_delay` as of the most recent status, or nil if replay is not delayed.
    private(set) var applyDelay: String?

    /// SQL that sets a lock timeout shorter than the status query's deadline, so that a locked catalog causes an error
    /// instead of a hang.
    private static let setLockTimeoutSQL = "SET lock_timeout = 1000"
    /// Keeps the polling out of the statement log and the audit log. The agent changes the database only in other sessions.
    private static let disableStatementLogSQL = """
        SELECT set_config(name, value, false) FROM (VALUES ('log_statement', 'none'), ('log_duration', 'off'),
         ('log_min_duration_statement', '-1'), ('log_min_duration_sample', '-1'), ('log_transaction_sample_rate', '0'),
         ('pgaudit.log', 'none'))
         AS settings (name, value) WHERE current_setting('is_superuser') = 'on'
        """

    private struct StandbyTimeline {
        var timeline: Timeline
        /// The WAL receiver's timeline at the time of the query.
        var received: Timeline?
        /// Without a WAL receiver, any progress of the replay might have crossed a timeline switch (HA-224).
        var replayed: LSN?
        var postmasterStart: WallTime?
    }

    init(
        _ settings: PostgresSettings, _ purpose: ConnectionPurpose, hasStatementTimeout: Bool = true,
        time: any TimeSource = SystemClock()
    ) {
        self.hasStatementTimeout = hasStatementTimeout
        self.settings = settings
        self.purpose = purpose
        self.time = time
        login = BackgroundLogin(
            sessionSetupSQL: "\(Self.setLockTimeoutSQL); \(Self.disableStatementLogSQL)", time: time)
    }

    /// Creates a session for periodic queries that can take long.
    package static func forSlowQueries(_ settings: PostgresSettings) -> ServerInspector {
        ServerInspector(settings, .patroni, hasStatementTimeout: false)
    }

    /// Applies new settings to future connections. The current connection is closed if its connection string has
    /// changed.
    package func update(_ settings: PostgresSettings) {
        if settings.localConnection(purpose) != self.settings.localConnection(purpose) {
            (connection, overdue) = (nil, nil)
        }
        self.settings = settings
    }

    /// Closes the connection. Call this before stopping the server, because a smart shutdown waits for all connections.
    func close() async {
        (connection, overdue) = (nil, nil)
        await login.cancel()
    }

    // MARK: Status

    /// Queries the server's status without pg_isready (HA-039, HA-153). `leaderTimeline` is the cluster's current
    /// timeline. A replica's timeline is normally cached, but it is queried on every call while it differs from
    /// `leaderTimeline` (HA-321).
    func status(
        of postmaster: Postmaster?, leaderTimeline: Timeline? = nil, by deadline: Moment
    ) async -> ServerStatus {
        guard let postmaster, !postmaster.hasExited else { return .stopped }
        (loginRefusal, statusFailure, hasLoginTimedOut, hasUnflushedCommits) = (nil, .noResponse, false, false)
        // If there is no connection yet, postmaster.pid is checked first. A connection attempt to a starting server
        // would provide no more information.
        if connection == nil, await postmaster.status(by: deadline) == .starting { return .starting }
        do throws(SQLError) {
            let server = try await queryRunningServer(leaderTimeline: leaderTimeline, by: deadline)
            if server.isPrimary { await loadCatalogsForStall(by: deadline) }
            if walFlushStallDuration ?? .zero >= FlushStallDetector.stallDurationBeforeWriteTest {
                hasUnflushedCommits = await hasCommitted(sinceFlushOf: server.position, by: deadline)
            }
            guard let problem = await checkWALFlush(by: deadline) else { return .running(server) }
            statusFailure = .storageFault
            return .unresponsive(problem)
        } catch {
            if postmaster.hasExited { return .stopped }
            loginRefusal = LoginRefusal(error)
            statusFailure = StatusFailure(error)
            if case .cannotConnect(.timedOut, _) = error { hasLoginTimedOut = true }
            switch error {
            case .cannotConnect(.noServerListening, _), .cannotConnect(.startingOrStopping, _): return .starting
            case .cannotConnect, .server, .timedOut, .connectionLost, .cancelled:
                return .unresponsive(error.description)
            }
        }
    }

    /// Runs the status query (HA-038). If the connection is lost, the query is retried once on a new connection.
    func queryRunningServer(leaderTimeline: Timeline? = nil, by deadline: Moment) async throws(SQLError)
        -> RunningServer
    {
        let rows: [SQLRow]
        do throws(SQLError) { rows = try await query(StatusQuery.statement, by: deadline) } catch {
            // The query is read-only, so a retry is safe. The server might just have been restarted.
            guard case .connectionLost = error else { throw error }
            rows = try await query(StatusQuery.statement, by: deadline)
        }
        guard let snapshot = rows.first.flatMap(StatusQuery.Snapshot.init) else {
            throw .server(ServerErrorResponse(sqlState: "02000", message: "the status query returned no rows"))
        }
        var server = snapshot.server
        lastReloadTime = snapshot.lastReloadTime
        applyDelay = snapshot.applyDelay
        if case .primary(let flushed) = server.recovery, let inserted = snapshot.insertLSN {
            walFlushStallDuration = stallDetector.record(flushed: flushed, inserted: inserted, at: time.now)
        } else {
            walFlushStallDuration = nil
        }
        if !server.isPrimary {
            server.timeline = await standbyTimeline(snapshot, leaderTimeline: leaderTimeline, by: deadline)
        } else {
            standbyTimeline = nil
        }
        return server
    }

    /// Runs the queries of a storage stall, which would block the connection if they had to read catalogs. Any schema change
    /// can empty the backend's caches, so they run as often as the status query.
    private func loadCatalogsForStall(by deadline: Moment) async {
        guard purpose == .heartbeat else { return }
        _ = await hasCommitted(since: "9000000000000001:9000000000000001:", by: deadline)
        _ = try? await TestWrite.remainsBlocked(until: time.now, time: time) { sql, parameters throws(SQLError) in
            try await query(sql, parameters, by: deadline)
        }
    }

    /// Tests the primary's storage with a small write if WAL flushing has stalled. Returns a description of the problem
    /// if the write times out, and otherwise nil.
    private func checkWALFlush(by deadline: Moment) async -> String? {
        guard let walFlushStallDuration, walFlushStallDuration >= FlushStallDetector.stallDurationBeforeWriteTest else {
            return nil
        }
        let problem =
            "PostgreSQL responds to queries, but has not flushed WAL to disk for \(walFlushStallDuration.wholeSeconds) s"
        do throws(SQLError) {
            // The persistent connection works even if blocked clients occupy all connection slots.
            let isBlocked = try await TestWrite.remainsBlocked(until: deadline, time: time) {
                sql, parameters throws(SQLError) in try await query(sql, parameters, by: deadline)
            }
            if isBlocked { return problem }
            let connection = try await SQLConnection.open(settings.localConnection(purpose), by: deadline, time: time)
            // This write uses a local commit, because it tests storage and not replication.
            _ = try await connection.execute("SET synchronous_commit = local; \(Self.setLockTimeoutSQL)", by: deadline)
            _ = try await connection.query(TestWrite.statement, by: deadline)
            await connection.close()
            stallDetector.reset()
            return nil
        } catch {
            guard case .timedOut = error else { return nil }
            return problem
        }
    }

    /// Returns the WAL senders for the status page.
    func walSenders(by deadline: Moment) async throws(SQLError) -> [WalSender] {
        try await query(WalSender.statement, by: deadline).map(WalSender.init)
    }

    // MARK: Other queries on this connection

    /// Runs a statement on the persistent connection.
    package func query(
        _ sql: String, _ parameters: [String?] = [], by deadline: Moment
    ) async throws(SQLError) -> [SQLRow] {
        try await withConnection(by: deadline) { connection, deadline throws(SQLError) in
            try await connection.query(sql, parameters, by: deadline)
        }
    }

    /// Runs a prepared statement on the persistent connection.
    func query(
        _ statement: PreparedStatement, _ parameters: [String?] = [], by deadline: Moment
    ) async throws(SQLError) -> [SQLRow] {
        try await withConnection(by: deadline) { connection, deadline throws(SQLError) in
            try await connection.query(statement, parameters, by: deadline)
        }
    }

    private typealias Body<Value> = @Sendable (SQLConnection, _ deadline: Moment) async throws(SQLError) -> Value

    /// Runs `body` on the persistent connection. It runs again on a new connection if that one has been closed.
    private func withConnection<Value: Sendable>(by deadline: Moment, _ body: @escaping Body<Value>)
        async throws(SQLError) -> Value
    {
        if let answered = overdue, answered.end.resolvedValue != nil {
            (connection, overdue) = (answered.connection, nil)
            await login.cancel()
        }
        // A connection from before a server restart throws `alreadyClosed` and is replaced.
        if let connection {
            do throws(SQLError) { return try await run(body, on: connection, by: deadline) } catch {
                if error != .alreadyClosed { throw error }
            }
        }
        let opened: SQLConnection
        do throws(SQLError) {
            opened = try await login.connect(
                settings.localConnection(purpose, statementTimeout: hasStatementTimeout), by: deadline)
        } catch {
            // Clients that reconnect to a hung server take all its connections, so that refusal is no response.
            guard let waiting = overdue, LoginRefusal(error)?.isForLackOfRoom == true else { throw error }
            guard await waiting.end.value(by: deadline, time: time) != nil else { throw OverdueQuery.timeout }
            opened = waiting.connection
        }
        (connection, overdue) = (opened, nil)
        return try await run(body, on: opened, by: deadline)
    }

    /// The HA loop's query continues after the deadline, because its connection might be the last one that the agent gets.
    private func run<Value: Sendable>(_ body: @escaping Body<Value>, on connection: SQLConnection, by deadline: Moment)
        async throws(SQLError) -> Value
    {
        guard purpose == .heartbeat, time.now < deadline else { return try await body(connection, deadline) }
        let (result, end) = (PendingValue<Result<Value, SQLError>>(), PendingValue<Void>())
        let task = Task {
            let outcome = await Result.of { () async throws(SQLError) in try await body(connection, .distantFuture) }
            end.resolve(())
            result.resolve(outcome)
        }
        if let result = await result.value(by: deadline, time: time) { return try result.get() }
        if self.connection === connection {
            (self.connection, overdue) = (nil, OverdueQuery(on: connection, task: task, end: end))
        }
        throw OverdueQuery.timeout
    }

    /// Returns the persistent connection, and opens it first if necessary.
    func openConnection(by deadline: Moment) async throws(SQLError) -> SQLConnection {
        try await withConnection(by: deadline) { connection, _ throws(SQLError) in
            guard await connection.isOpen else { throw .alreadyClosed }
            return connection
        }
    }

    // MARK: Replica timeline

    private func checkpointTimeline(by deadline: Moment) async -> Timeline? {
        let binaries = PostgresBinaries(binDirectory: settings.binDirectory, programNames: settings.binaryNames)
        let reader = ControlDataReader(dataDirectory: settings.dataDirectory, binaries: binaries, time: time)
        return try? await reader.read(by: min(deadline, time.now + .milliseconds(500))).newestTimeline
    }

    /// Returns the timeline that a replica is replaying. The result of IDENTIFY_SYSTEM is cached, because the command
    /// needs a new connection. It is repeated only if the timeline might have changed or differs from the leader's.
    private func standbyTimeline(
        _ snapshot: StatusQuery.Snapshot, leaderTimeline: Timeline?, by deadline: Moment
    ) async -> Timeline? {
        let start = snapshot.server.postmasterStartTime
        let replayed = snapshot.receivedTimeline == nil ? snapshot.server.standby?.replayed : nil
        if let known = standbyTimeline, known.postmasterStart == start, known.received == snapshot.receivedTimeline,
            known.replayed == replayed,
            leaderTimeline == nil || known.timeline == leaderTimeline,
            snapshot.receivedTimeline == nil || snapshot.receivedTimeline == known.timeline
        {
            return known.timeline
        }
        // Limit IDENTIFY_SYSTEM to two seconds, so that it cannot make the status query time out. If it fails, the
        // timeline is derived from the status query below.
        let identifyDeadline = min(deadline, time.now + .seconds(2))
        for asSuperuser in [false, true] {
            guard
                let system = try? await ReplicationCommands.identifySystem(
                    settings.localReplicationConnection(asSuperuser: asSuperuser), by: identifyDeadline, time: time)
            else { continue }
            standbyTimeline = StandbyTimeline(
                timeline: system.timeline, received: snapshot.receivedTimeline, replayed: replayed,
                postmasterStart: start)
            if let start { newestTimeline = (system.timeline, start) }
            return system.timeline
        }
        // Use the newest timeline from any source. This is safe because replay never returns to an older timeline while
        // PostgreSQL is running. The checkpoint's timeline alone is not enough: the latest checkpoint can precede a
        // promotion, and a replica that has all WAL would then look outdated and never be promoted.
        let checkpoint = snapshot.receivedTimeline == nil ? await checkpointTimeline(by: deadline) : nil
        let seen = newestTimeline.flatMap { $0.postmasterStart == start ? $0.timeline : nil }
        let newest = [snapshot.receivedTimeline, checkpoint, seen].compactMap(\.self).max()
        if let newest, let start { newestTimeline = (newest, start) }
        return newest
    }
}
