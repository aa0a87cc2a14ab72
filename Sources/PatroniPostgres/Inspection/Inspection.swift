// Asking the local server how it is: one prepared query a turn.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport

/// Keeps one connection to the local server and asks it. Connects again by itself; closes nothing on errors that leave
/// the connection good.
actor Inspection {
    private let purpose: ConnectionPurpose
    private let time: any TimeSource
    private var settings: PostgresSettings
    private var connection: SQLConnection?
    private let login: BackgroundLogin
    private var standbyTimeline: StandbyTimeline?
    /// The newest timeline that this standby was seen on in the postmaster's life.
    private var newestTimeline: (timeline: Timeline, postmasterStart: WallTime)?
    private var writes = WriteWatch()
    /// For how long the WAL of a primary has been waiting for the disk.
    private var waiting: Duration?
    /// Why the server last refused a login; nil: it accepted, or did not answer.
    private(set) var refusal: LoginRefusal?
    /// When the server last read its configuration files, by its last status.
    private(set) var reloaded: WallTime?
    /// How the last status query failed. Meaningful only after a status of `unresponsive`.
    private(set) var failure = StatusFailure.noResponse
    /// `recovery_min_apply_delay` according to the last status; nil if replay is not delayed.
    private(set) var applyDelay: String?

    /// Shorter than a status query's deadline, so that a locked catalog causes an error instead of silence.
    private static let lockTimeout = "SET lock_timeout = 1000"

    private struct StandbyTimeline {
        var timeline: Timeline
        /// What the WAL receiver received on when the timeline was asked for.
        var received: Timeline?
        /// The timeline of the last checkpoint, which moves on when the WAL comes from an archive (HA-224).
        var checkpoint: Timeline?
        var postmasterStart: WallTime?
    }

    init(_ settings: PostgresSettings, _ purpose: ConnectionPurpose, time: any TimeSource = SystemTime()) {
        self.settings = settings
        self.purpose = purpose
        self.time = time
        login = BackgroundLogin(setup: Self.lockTimeout, time: time)
    }

    /// New settings count from the next connection on; the old one is closed when they reach the server differently.
    func update(_ settings: PostgresSettings) {
        if settings.localConnection(purpose) != self.settings.localConnection(purpose) { connection = nil }
        self.settings = settings
    }

    /// Lets go of the connection, e.g. before the server is stopped: a smart shutdown waits for it.
    func close() async {
        connection = nil
        await login.cancel()
    }

    // MARK: the status

    /// The server's status by its own answers, without pg_isready (HA-039, HA-153). `leaderTimeline` is the timeline of
    /// the cluster; a standby's own is asked for again as long as it differs (HA-321).
    func status(
        of postmaster: Postmaster?, leaderTimeline: Timeline? = nil, by deadline: Moment
    ) async -> ServerStatus {
        guard let postmaster, !postmaster.hasExited else { return .stopped }
        refusal = nil
        failure = .noResponse
        // Before the first connection postmaster.pid is read: a server that starts would say no more than that file does.
        if connection == nil, await postmaster.status(by: deadline) == .starting { return .starting }
        do throws(SQLError) {
            let server = try await running(leaderTimeline: leaderTimeline, by: deadline)
            guard let problem = await writingProblem(by: deadline) else { return .running(server) }
            failure = .storageFault
            return .unresponsive(problem)
        } catch {
            if postmaster.hasExited { return .stopped }
            refusal = LoginRefusal(error)
            failure = StatusFailure(error)
            switch error {
            case .cannotConnect(.refused, _), .cannotConnect(.startingUp, _): return .starting
            case .cannotConnect, .server, .timedOut, .connectionLost, .cancelled:
                return .unresponsive(error.description)
            }
        }
    }

    /// The status query's answer (HA-038). A connection that breaks meanwhile is replaced once.
    func running(leaderTimeline: Timeline? = nil, by deadline: Moment) async throws(SQLError) -> RunningServer {
        let rows: [SQLRow]
        do throws(SQLError) { rows = try await query(StatusQuery.statement, by: deadline) } catch {
            // The query only reads, so asking once more does no harm; the server may have been restarted just now.
            guard case .connectionLost = error else { throw error }
            rows = try await query(StatusQuery.statement, by: deadline)
        }
        guard let answer = rows.first.flatMap(StatusQuery.Answer.init) else {
            throw .server(ServerComplaint(sqlState: "02000", message: "the status query returned no row"))
        }
        var server = answer.server
        reloaded = answer.reloaded
        applyDelay = answer.applyDelay
        if case .primary(let flushed) = server.recovery, let inserted = answer.inserted {
            waiting = writes.look(flushed: flushed, inserted: inserted, at: time.now)
        } else {
            waiting = nil
        }
        if !server.isPrimary {
            server.timeline = await standbyTimeline(answer, leaderTimeline: leaderTimeline, by: deadline)
        } else {
            standbyTimeline = nil
        }
        return server
    }

    /// Why a primary that answers is of no use; nil: it can write, or has nothing to write.
    private func writingProblem(by deadline: Moment) async -> String? {
        guard let waiting, waiting >= WriteWatch.patience else { return nil }
        do throws(SQLError) {
            let connection = try await SQLConnection.open(settings.localConnection(purpose), by: deadline, time: time)
            // No standby has to confirm this write: whether replication works is another question.
            _ = try await connection.execute("SET synchronous_commit = local; \(Self.lockTimeout)", by: deadline)
            _ = try await connection.query(
                "SELECT pg_catalog.pg_logical_emit_message(true, 'patroni', '')", by: deadline)
            await connection.close()
            writes.wasHarmless()
            return nil
        } catch {
            guard case .timedOut = error else { return nil }
            return "it answers, but nothing that it writes has reached the disk for \(waiting.wholeSeconds) s"
        }
    }

    /// The walsenders, for the status page.
    func walSenders(by deadline: Moment) async throws(SQLError) -> [WalSender] {
        try await query(WalSender.statement, by: deadline).map(WalSender.init)
    }

    // MARK: other queries on this connection

    /// Runs a statement on the kept connection.
    func query(
        _ sql: String, _ parameters: [String?] = [], by deadline: Moment
    ) async throws(SQLError) -> [SQLRow] {
        try await onConnection(by: deadline) { connection throws(SQLError) in
            try await connection.query(sql, parameters, by: deadline)
        }
    }

    /// Runs a prepared statement on the kept connection.
    func query(
        _ statement: PreparedStatement, _ parameters: [String?] = [], by deadline: Moment
    ) async throws(SQLError) -> [SQLRow] {
        try await onConnection(by: deadline) { connection throws(SQLError) in
            try await connection.query(statement, parameters, by: deadline)
        }
    }

    private func onConnection(
        by deadline: Moment, _ ask: (SQLConnection) async throws(SQLError) -> [SQLRow]
    ) async throws(SQLError) -> [SQLRow] {
        // A connection from before a restart is closed by now, and says so.
        if let connection {
            do throws(SQLError) { return try await ask(connection) } catch { if error != .wasClosed { throw error } }
        }
        let opened = try await login.connect(settings.localConnection(purpose), by: deadline)
        connection = opened
        return try await ask(opened)
    }

    // MARK: a standby's timeline

    /// IDENTIFY_SYSTEM gives the timeline that is replayed. It costs a connection, so it is asked only when something
    /// suggests a change, or as long as this standby is not on the leader's timeline.
    private func standbyTimeline(
        _ answer: StatusQuery.Answer, leaderTimeline: Timeline?, by deadline: Moment
    ) async -> Timeline? {
        let start = answer.server.postmasterStart
        if let known = standbyTimeline, known.postmasterStart == start, known.received == answer.receivedTimeline,
            known.checkpoint == answer.checkpointTimeline,
            leaderTimeline == nil || known.timeline == leaderTimeline,
            answer.receivedTimeline == nil || answer.receivedTimeline == known.timeline
        {
            return known.timeline
        }
        // This must not cost the status itself: it gets part of the time that is left, and there is a second best answer.
        let patience = min(deadline, time.now + .seconds(2))
        for asSuperuser in [false, true] {
            guard
                let system = try? await ReplicationCommands.identify(
                    settings.localReplicationConnection(asSuperuser: asSuperuser), by: patience, time: time)
            else { continue }
            standbyTimeline = StandbyTimeline(
                timeline: system.timeline, received: answer.receivedTimeline, checkpoint: answer.checkpointTimeline,
                postmasterStart: start)
            if let start { newestTimeline = (system.timeline, start) }
            return system.timeline
        }
        // The last checkpoint may lie before a promotion: judged by its timeline, a standby that has all WAL would never take over.
        // Replay returns to no older timeline while PostgreSQL runs.
        let seen = newestTimeline.flatMap { $0.postmasterStart == start ? $0.timeline : nil }
        let newest = [answer.receivedTimeline, answer.checkpointTimeline, seen].compactMap(\.self).max()
        if let newest, let start { newestTimeline = (newest, start) }
        return newest
    }
}
