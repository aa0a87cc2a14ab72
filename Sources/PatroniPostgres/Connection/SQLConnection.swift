// One connection to PostgreSQL. Each connection has a dedicated thread, so that a hung server blocks nothing else. The
// thread waits in poll(2) until the caller's deadline. Only `openClientSession` uses a blocking libpq call to connect.

import CLibpq
import Glibc
import PatroniPlatform
import PatroniSupport

/// A connection that is open from its creation until it fails, times out or is released.
package actor SQLConnection {
    private nonisolated let executor: ThreadExecutor
    package nonisolated var unownedExecutor: UnownedSerialExecutor { executor.asUnownedSerialExecutor() }

    private let time: any TimeSource
    private nonisolated let cancellationWakeUp: PollWakeUpEvent
    private var handle: LibpqHandle?
    private var preparedStatements: Set<PreparedStatement> = []
    /// The PostgreSQL parameters that the agent sets for this session. Nil on a replication connection, which does not
    /// accept SQL.
    private var session: SessionParameters?

    /// The server version in `server_version_num` format, such as 150018. It is set when the connection is established.
    package private(set) var serverVersion = 0
    /// The PID of the backend that serves this connection.
    private(set) var backendPID: Int32 = 0
    /// The address of the connected server, which matters if the connection string lists several hosts.
    package private(set) var serverAddress: ServerAddress?

    /// Opens a connection. If there are several hosts or addresses, the time until the deadline is divided among them.
    package static func open(
        _ parameters: ConnectionString, by deadline: Moment, time: any TimeSource = SystemClock()
    ) async throws(SQLError) -> SQLConnection {
        let connection = try SQLConnection(time)
        // libpq resolves host names synchronously and without a timeout. Shortly after the deadline, the attempt is
        // therefore abandoned on its thread. If it connects later, the connection is closed.
        let result = await withDeadline(deadline + .milliseconds(200), time: time) {
            () -> Result<Void, SQLError> in
            do throws(SQLError) { return .success(try await connection.connect(parameters, by: deadline)) } catch {
                return .failure(error)
            }
        }
        guard let result else { throw .cannotConnect(.timedOut, message: "host name lookup timed out") }
        try result.get()
        return connection
    }

    /// Opens a connection, runs one statement and closes the connection.
    @discardableResult
    package static func queryOnce(
        _ server: ConnectionString, _ sql: String, _ parameters: [String?] = [], by deadline: Moment,
        time: any TimeSource
    ) async throws(SQLError) -> [SQLRow] {
        let connection = try await open(server, by: deadline, time: time)
        // If the query throws, releasing the connection closes it.
        let rows = try await connection.query(sql, parameters, by: deadline)
        await connection.close()
        return rows
    }

    private init(_ time: any TimeSource) throws(SQLError) {
        guard let wakeUp = PollWakeUpEvent() else {
            throw .cannotConnect(.other, message: "could not allocate a file descriptor: \(Errno.last)")
        }
        executor = ThreadExecutor()
        self.cancellationWakeUp = wakeUp
        self.time = time
    }

    /// Whether neither the agent nor the server has closed the connection. The check sends nothing, but it consumes any
    /// input that has arrived.
    package var isOpen: Bool {
        if let handle, !handle.isStillOpen { self.handle = nil }
        return handle != nil
    }

    package func close() { handle = nil }

    /// Runs one statement with the parameters `$1`, `$2` and so on. All values are transferred in text format.
    package nonisolated func query(
        _ sql: String, _ parameters: [String?] = [], by deadline: Moment
    ) async throws(SQLError) -> [SQLRow] {
        try await runCancellably { connection throws(SQLError) in try connection.run(sql, parameters, deadline) }
    }

    /// Runs a query that reads PostgreSQL settings. The query sees the values that the server is configured with, not
    /// the overrides that the agent applies to its own session (``SessionParameters``).
    package nonisolated func queryWithConfiguredSettings(
        _ sql: String, _ parameters: [String?] = [], by deadline: Moment
    ) async throws(SQLError) -> [SQLRow] {
        try await runCancellably { connection throws(SQLError) in
            do throws(SQLError) {
                try connection.run(script: connection.session?.beginWithConfiguredValuesSQL ?? "BEGIN", deadline)
                let rows = try connection.run(sql, parameters, deadline)
                try connection.run(script: "ROLLBACK", deadline)
                return rows
            } catch {
                // Close the connection, so that its next user does not inherit the open transaction.
                connection.close()
                throw error
            }
        }
    }

    /// Runs a frequently used statement, which is prepared once per connection.
    package nonisolated func query(
        _ statement: PreparedStatement, _ parameters: [String?] = [], by deadline: Moment
    ) async throws(SQLError) -> [SQLRow] {
        try await runCancellably { connection throws(SQLError) in
            try connection.prepare(statement, deadline)
            return try connection.sendAndReadRows(statement.sql, deadline) { pg in
                Self.withCStrings(parameters) { values in
                    PQsendQueryPrepared(pg, statement.name, Int32(parameters.count), values, nil, nil, 0)
                }
            }
        }
    }

    /// Runs one or more statements or a replication command, and returns the rows of the last one.
    @discardableResult
    package nonisolated func execute(_ script: String, by deadline: Moment) async throws(SQLError) -> [SQLRow] {
        try await runCancellably { connection throws(SQLError) in try connection.run(script: script, deadline) }
    }

    /// Tests whether a replication stream can start, by running `command`, waiting up to `timeout` for data and closing
    /// the connection. Throws the server's error if the stream fails to start.
    nonisolated func probeReplicationStream(_ command: String, for timeout: Duration, by deadline: Moment)
        async throws(SQLError)
    {
        try await runCancellably { connection throws(SQLError) in
            try connection.readStartOfStream(command: command, dataTimeout: timeout, by: deadline)
        }
    }

    private nonisolated func connect(_ parameters: ConnectionString, by deadline: Moment) async throws(SQLError) {
        try await runCancellably { connection throws(SQLError) in
            try connection.startConnecting(parameters.overridingReadOnlyDefault(), by: deadline)
            if parameters["replication"] == nil { try connection.configureSession(parameters, deadline) }
        }
    }

    private func configureSession(_ parameters: ConnectionString, _ deadline: Moment) throws(SQLError) {
        let encoding = PQparameterStatus(handle?.pgConn, "server_encoding").map { String(cString: $0) }
        let session = SessionParameters(
            version: serverVersion, encoding: encoding, pgOptionsValue: parameters["options"])
        self.session = session
        try run(script: session.setStatementsSQL, deadline)
    }

    private func run(_ sql: String, _ parameters: [String?], _ deadline: Moment) throws(SQLError) -> [SQLRow] {
        try sendAndReadRows(sql, deadline) { pg in
            Self.withCStrings(parameters) { PQsendQueryParams(pg, sql, Int32(parameters.count), nil, $0, nil, nil, 0) }
        }
    }

    @discardableResult
    private func run(script: String, _ deadline: Moment) throws(SQLError) -> [SQLRow] {
        try sendAndReadRows(script, deadline) { pg in PQsendQuery(pg, script) }
    }

    private func prepare(_ statement: PreparedStatement, _ deadline: Moment) throws(SQLError) {
        if preparedStatements.contains(statement) { return }
        _ = try sendAndReadRows(statement.sql, deadline) { pg in
            PQsendPrepare(pg, statement.name, statement.sql, 0, nil)
        }
        preparedStatements.insert(statement)
    }

    /// Runs `work` on the connection's thread, and interrupts its poll if the caller's task is cancelled.
    private nonisolated func runCancellably<Value: Sendable>(
        _ work: @Sendable (isolated SQLConnection) throws(SQLError) -> Value
    ) async throws(SQLError) -> Value {
        let result: Result<Value, SQLError> = await withTaskCancellationHandler {
            await runOnConnectionThread(work)
        } onCancel: {
            cancellationWakeUp.signal()
        }
        return try result.get()
    }

    /// Runs `work` on the connection's dedicated thread. This must be an actor method. A closure passed directly to
    /// `withTaskCancellationHandler` can run on Swift's cooperative thread pool and block it, even if the closure is
    /// isolated to the actor.
    private func runOnConnectionThread<Value: Sendable>(
        _ work: @Sendable (isolated SQLConnection) throws(SQLError) -> Value
    ) async -> Result<Value, SQLError> {
        executor.preconditionOnThread()
        do throws(SQLError) { return .success(try work(self)) } catch { return .failure(error) }
    }
}

// MARK: client sessions

extension SQLConnection {
    /// Opens a connection for a user's own SQL, as psql would. The agent's session parameters are not applied, notices
    /// go to standard error, and errors keep libpq's exact message. Only `connect_timeout` limits the wait.
    ///
    /// - Parameter connectionString: Keywords and values, or a URI.
    package static func openClientSession(_ connectionString: String) async throws(SQLError) -> SQLConnection {
        let connection = try SQLConnection(SystemClock())
        try await connection.runCancellably { connection throws(SQLError) in
            connection.handle = try LibpqHandle.connect(connectionString)
        }
        return connection
    }

    /// Runs a script without a deadline, and returns the result of its last statement. The error has libpq's message
    /// unchanged, including the severity and the position in the statement.
    package nonisolated func executeClientScript(_ script: String) async throws(SQLError) -> SQLResult {
        try await runCancellably { connection throws(SQLError) in
            guard let handle = connection.handle else { throw .alreadyClosed }
            do throws(SQLError) {
                guard PQsendQuery(handle.pgConn, script) == 1 else { throw .connectionLost(handle.lastErrorMessage) }
                try connection.flushOutput(of: handle, statement: script, by: .distantFuture)
                return try connection.readResults(from: handle, statement: script, by: .distantFuture)
            } catch {
                if error.isConnectionUnusable { connection.close() }
                guard let state = error.sqlState else { throw .connectionLost(handle.verbatimErrorMessage) }
                throw .server(ServerErrorResponse(sqlState: state, message: handle.verbatimErrorMessage))
            }
        }
    }
}

// MARK: Polling

extension SQLConnection {
    private enum Readiness { case ready, timedOut, cancelled }

    /// Waits until the socket is ready, the deadline passes or the task is cancelled.
    private func wait(_ socket: Int32, _ events: Int32, _ deadline: Moment, mayCancel: Bool = true) -> Readiness {
        var sockets = [pollfd(fd: socket, events: Int16(events), revents: 0)]
        return wait(&sockets, deadline, mayCancel: mayCancel)
    }

    /// Waits for any of several sockets, and sets `revents` in each.
    private func wait(_ sockets: inout [pollfd], _ deadline: Moment, mayCancel: Bool = true) -> Readiness {
        sockets.append(pollfd(fd: mayCancel ? cancellationWakeUp.descriptor : -1, events: Int16(POLLIN), revents: 0))
        defer { sockets.removeLast() }
        while true {
            if mayCancel, Task.isCancelled { return .cancelled }
            let remaining = (deadline - time.now).inNanoseconds
            if remaining <= 0 { return .timedOut }
            // The timeout is rounded up so that the loop does not spin during the last millisecond, and is capped at
            // one minute.
            let count = poll(&sockets, nfds_t(sockets.count), Int32(min(60_000, remaining / 1_000_000 + 1)))
            if count <= 0 { continue }
            if sockets.dropLast().contains(where: { $0.revents != 0 }) { return .ready }
            cancellationWakeUp.clear()
        }
    }

    fileprivate func startConnecting(_ parameters: ConnectionString, by deadline: Moment) throws(SQLError) {
        var race = ConnectionRace(parameters.splitByAddress())
        var winner: LibpqHandle?
        while winner == nil {
            let nextWakeUp = try race.startDueAttempts(at: time.now, by: deadline)
            var sockets = race.sockets
            switch wait(&sockets, nextWakeUp) {
            case .ready: winner = race.advanceReadyAttempts(polledSockets: sockets)
            case .timedOut: if time.now >= deadline { throw race.timeoutError }
            case .cancelled: throw .cancelled
            }
        }
        guard let handle = winner else { return }
        PQsetErrorVerbosity(handle.pgConn, PQERRORS_DEFAULT)
        guard PQsetnonblocking(handle.pgConn, 1) == 0 else { throw handle.connectError }
        serverVersion = Int(PQserverVersion(handle.pgConn))
        backendPID = PQbackendPID(handle.pgConn)
        serverAddress = handle.serverAddress
        self.handle = handle
    }

    /// Sends one request and reads the complete response.
    fileprivate func sendAndReadRows(
        _ what: String, _ deadline: Moment, _ send: (OpaquePointer) -> Int32
    ) throws(SQLError) -> [SQLRow] {
        guard isOpen, let handle else { throw .alreadyClosed }
        if Task.isCancelled { throw .cancelled }
        // The deadline might have passed while this request waited behind another statement. Nothing has been sent yet,
        // so the connection stays open.
        if time.now >= deadline { throw .timedOut(Self.shortenedForErrorMessage(what)) }
        do throws(SQLError) {
            guard send(handle.pgConn) == 1 else { throw .connectionLost(handle.lastErrorMessage) }
            try flushOutput(of: handle, statement: what, by: deadline)
            return try readResults(from: handle, statement: what, by: deadline).rows
        } catch {
            if error.isConnectionUnusable { self.handle = nil }
            throw error
        }
    }

    private func flushOutput(of handle: LibpqHandle, statement what: String, by deadline: Moment) throws(SQLError) {
        while true {
            let remaining = PQflush(handle.pgConn)
            if remaining == 0 { return }
            if remaining < 0 { throw .connectionLost(handle.lastErrorMessage) }
            switch wait(PQsocket(handle.pgConn), POLLIN | POLLOUT, deadline, mayCancel: false) {
            case .ready: if PQconsumeInput(handle.pgConn) == 0 { throw .connectionLost(handle.lastErrorMessage) }
            case .timedOut, .cancelled: throw .timedOut(Self.shortenedForErrorMessage(what))
            }
        }
    }

    private func readResults(from handle: LibpqHandle, statement what: String, by deadline: Moment) throws(SQLError)
        -> SQLResult
    {
        var last = SQLResult()
        var failure: SQLError?
        var deadline = deadline
        var wasCancelled = false
        while true {
            while PQisBusy(handle.pgConn) == 1 {
                switch wait(PQsocket(handle.pgConn), POLLIN, deadline, mayCancel: !wasCancelled) {
                case .ready: if PQconsumeInput(handle.pgConn) == 0 { throw .connectionLost(handle.lastErrorMessage) }
                case .timedOut:
                    handle.cancelRunningStatement()
                    throw wasCancelled
                        ? .connectionLost("the server did not respond to a cancel request")
                        : .timedOut(Self.shortenedForErrorMessage(what))
                case .cancelled:
                    // The server has one second to confirm the cancellation before the connection is closed.
                    handle.cancelRunningStatement()
                    wasCancelled = true
                    deadline = min(deadline, time.now + .seconds(1))
                }
            }
            guard let result = PQgetResult(handle.pgConn) else { break }
            defer { PQclear(result) }
            switch PQresultStatus(result) {
            case PGRES_TUPLES_OK, PGRES_SINGLE_TUPLE: last = SQLResult(copying: result)
            case PGRES_COMMAND_OK, PGRES_EMPTY_QUERY: last = SQLResult()
            case PGRES_COPY_IN, PGRES_COPY_OUT, PGRES_COPY_BOTH:
                throw .connectionLost("COPY is not supported on this connection")
            default: failure = failure ?? handle.error(result)
            }
        }
        if wasCancelled {
            throw failure?.isConnectionUnusable == true ? .connectionLost(handle.lastErrorMessage) : .cancelled
        }
        if let failure { throw failure }
        if PQstatus(handle.pgConn) == CONNECTION_BAD { throw .connectionLost(handle.lastErrorMessage) }
        return last
    }

    fileprivate func readStartOfStream(command: String, dataTimeout timeout: Duration, by deadline: Moment)
        throws(SQLError)
    {
        guard isOpen, let handle else { throw .alreadyClosed }
        defer { self.handle = nil }
        guard PQsendQuery(handle.pgConn, command) == 1 else { throw .connectionLost(handle.lastErrorMessage) }
        try flushOutput(of: handle, statement: command, by: deadline)
        var end = deadline
        while true {
            if PQisBusy(handle.pgConn) == 0 {
                guard let result = PQgetResult(handle.pgConn) else { return }
                defer { PQclear(result) }
                if PQresultStatus(result) == PGRES_FATAL_ERROR { throw handle.error(result) }
                guard PQresultStatus(result) == PGRES_COPY_BOTH else { return }
                end = min(deadline, time.now + timeout)
                var bytes: UnsafeMutablePointer<CChar>?
                var count = PQgetCopyData(handle.pgConn, &bytes, 1)
                while count == 0 {
                    guard case .ready = wait(PQsocket(handle.pgConn), POLLIN, end) else { return }
                    if PQconsumeInput(handle.pgConn) == 0 { throw .connectionLost(handle.lastErrorMessage) }
                    count = PQgetCopyData(handle.pgConn, &bytes, 1)
                }
                if let bytes { PQfreemem(bytes) }
                // If data arrived, the stream works. Otherwise it has ended, and the next result contains the reason.
                if count > 0 { return }
                end = deadline
                continue
            }
            switch wait(PQsocket(handle.pgConn), POLLIN, end) {
            case .ready: if PQconsumeInput(handle.pgConn) == 0 { throw .connectionLost(handle.lastErrorMessage) }
            case .timedOut: throw .timedOut(Self.shortenedForErrorMessage(command))
            case .cancelled: throw .cancelled
            }
        }
    }

    private static func shortenedForErrorMessage(_ sql: String) -> String {
        let words = sql.split(whereSeparator: \.isWhitespace).joined(separator: " ")
        return words.count > 80 ? words.prefix(77) + "..." : words
    }

    /// Calls `body` with the strings as an array of C strings, which are valid until `body` returns.
    fileprivate static func withCStrings<Result>(
        _ texts: [String?], _ body: (UnsafePointer<UnsafePointer<CChar>?>?) -> Result
    ) -> Result {
        let copies = texts.map { text in text.map { strdup($0) } ?? nil }
        defer { for copy in copies { free(copy) } }
        let pointers = copies.map { $0.map { UnsafePointer($0) } }
        return pointers.withUnsafeBufferPointer { body($0.baseAddress) }
    }
}
