// Tests whether a new client could write, because the server's role and state alone do not show that.

import PatroniConfiguration
import PatroniDiagnostics
import PatroniPlatform
import PatroniSupport

/// A single write test. It checks the settings of a session. It then either writes an empty logical message to the WAL
/// or observes the commits of other sessions.
struct WriteProbe: Sendable {
    let settings: PostgresSettings
    var time: any TimeSource = SystemClock()
    /// If nil, the test opens a connection of its own.
    var session: WriteProbeSession?

    /// The timeout for each step of the test. It is longer than a healthy server needs. It must be shorter than the
    /// session's `statement_timeout`, because PostgreSQL reports success if that timeout interrupts the wait for a
    /// synchronous standby.
    private static let stepTimeout: Duration = .milliseconds(1500)

    /// Runs the test. Returns nil if the server is not a primary.
    func run(_ kind: WriteProbeKind = .commit, by deadline: Moment) async -> WriteReport? {
        let at = time.wallTime
        do throws(SQLError) {
            var (connection, row) = try await queryState(by: deadline)
            if await session?.closeIfChanged(loginState: row?["login_state"]) == true {
                (connection, row) = try await queryState(by: deadline)
            }
            guard let row, !row.bool("in_recovery") else { return nil }
            return try await run(kind, on: connection, state: row, at: at, by: deadline)
        } catch {
            return WriteReport(Self.outcome(of: error), at: at)
        }
    }

    private func queryState(by deadline: Moment) async throws(SQLError) -> (SQLConnection, SQLRow?) {
        let connection =
            if let session { try await session.inspector.openConnection(by: stepDeadline(deadline)) } else {
                try await open(by: deadline)
            }
        return (connection, try await connection.query(Self.stateQuery, by: stepDeadline(deadline)).first)
    }

    private func run(
        _ kind: WriteProbeKind, on connection: SQLConnection, state row: SQLRow, at: WallTime, by deadline: Moment
    ) async throws(SQLError) -> WriteReport {
        var report = WriteReport(
            .written, at: at, synchronousStandbyNames: row["names"] ?? "", synchronousCommit: row["level"] ?? "on")
        // The test's own slot is free afterwards, because the shared session is closed if no other slot is left.
        let freeSlots = (row.int("free_slots") ?? 1) + 1
        if freeSlots <= 1 { await session?.inspector.close() }
        if row.bool("read_only") {
            report.outcome = .readOnly("default_transaction_read_only")
        } else if freeSlots <= 0 {
            report.outcome = .connectionRefused(
                "all connections are taken (max_connections is \(row["most"] ?? "unknown"))")
            report.refusalCause = .connectionLimit
        } else if kind == .readOnlyCheck {
            report.outcome = try await checkForBlockedCommits(since: row, connection, by: deadline)
        } else {
            report.outcome = await write(connection, by: deadline)
        }
        if report.outcome == .written, await isDiskFull(by: deadline) {
            report.outcome = .connectionRefused("no table can grow because the disk is full (No space left on device)")
            report.refusalCause = .diskFull
        }
        return report
    }

    /// Queries the settings that affect writes, the connection slots that ordinary clients can use, whether any
    /// connected standby can confirm commits, and which transactions are waiting for confirmation.
    ///
    /// `reset_val` is the value without the override of the agent's session. Transactions are identified by their start
    /// time, because a procedure can commit many times in one statement. `login_state` changes with the catalog rows
    /// that PostgreSQL reads only during a login.
    private static let stateQuery = PreparedStatement(
        "patroni_writes",
        """
        SELECT pg_is_in_recovery() AS in_recovery,
         (SELECT reset_val = 'on' FROM pg_settings WHERE name = 'default_transaction_read_only') AS read_only,
         current_setting('synchronous_standby_names') AS names, current_setting('synchronous_commit') AS level,
         current_setting('max_connections') AS most,
         (SELECT concat_ws(' ', r.xmin, r.rolvaliduntil < now(), (SELECT string_agg(xmin::text, ',' ORDER BY setdatabase, setrole)
           FROM pg_db_role_setting WHERE setrole IN (0, r.oid) AND setdatabase IN (0, d.oid)))
          FROM pg_authid AS r, pg_database AS d WHERE rolname = session_user AND datname = current_database()) AS login_state,
         current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int
          - coalesce(current_setting('reserved_connections', true), '0')::int
          - count(*) FILTER (WHERE backend_type = 'client backend') AS free_slots,
         current_setting('synchronous_standby_names') <> '' AND current_setting('synchronous_commit') NOT IN ('off', 'local')
          AND NOT EXISTS (SELECT FROM pg_stat_replication WHERE sync_state IN ('sync', 'quorum')) AS is_alone,
         string_agg(concat_ws(' ', pid, xact_start), ',')
          FILTER (WHERE wait_event = 'SyncRep' AND xact_start < clock_timestamp() - interval '3 seconds') AS waiting
        FROM pg_stat_activity
        """)

    private static let flushTimeout = WriteReport.Outcome.timedOut(
        "a test write timed out waiting for the WAL to be flushed to disk")

    private func stepDeadline(_ deadline: Moment) -> Moment { min(deadline, time.now + Self.stepTimeout) }

    private func open(by deadline: Moment) async throws(SQLError) -> SQLConnection {
        try await SQLConnection.open(settings.localConnection(.restAPI), by: stepDeadline(deadline), time: time)
    }

    private func write(_ connection: SQLConnection, by deadline: Moment) async -> WriteReport.Outcome {
        do throws(SQLError) {
            let isBlocked = try await TestWrite.remainsBlocked(until: stepDeadline(deadline), time: time) {
                sql, parameters throws(SQLError) in try await connection.query(sql, parameters, by: deadline)
            }
            if isBlocked { return Self.flushTimeout }
            _ = try await connection.query(TestWrite.statement, by: stepDeadline(deadline))
            return .written
        } catch {
            guard case .timedOut = error else { return Self.outcome(of: error) }
        }
        // Retry with `synchronous_commit = local` to distinguish slow storage from a stalled standby.
        do throws(SQLError) {
            let second = try await open(by: deadline)
            _ = try await second.query("SET synchronous_commit = local", by: stepDeadline(deadline))
            _ = try await second.query(TestWrite.statement, by: stepDeadline(deadline))
            await second.close()
            return .unconfirmedByStandbys
        } catch {
            return Self.flushTimeout
        }
    }

    /// Returns whether the data volume is too full for a table to grow. The test write cannot detect that, because it
    /// writes only WAL, for which PostgreSQL has preallocated files.
    private func isDiskFull(by deadline: Moment) async -> Bool {
        let directory = settings.dataDirectory
        let space = await offPool(by: stepDeadline(deadline)) { try? FileSystemSpace.at(directory) }
        return space??.isFull == true
    }

    private func checkForBlockedCommits(
        since first: SQLRow, _ connection: SQLConnection, by deadline: Moment
    ) async throws(SQLError) -> WriteReport.Outcome {
        if first.bool("is_alone") { return .unconfirmedByStandbys }
        let waiting = Self.waitingTransactions(first)
        if waiting.isEmpty { return .written }
        // Query again after a pause, and report a problem only if the same transaction is still waiting for a standby.
        // This avoids a false alarm for a long transaction that had only just started to commit.
        await time.sleep(until: time.now + .milliseconds(500))
        let second = try await connection.query(Self.stateQuery, by: stepDeadline(deadline)).first
        return waiting.isDisjoint(with: Self.waitingTransactions(second)) ? .written : .unconfirmedByStandbys
    }

    private static func waitingTransactions(_ row: SQLRow?) -> Set<Substring> {
        Set((row?["waiting"] ?? "").split(separator: ","))
    }

    private static func outcome(of error: SQLError) -> WriteReport.Outcome {
        switch error {
        case .cannotConnect(.timedOut, _), .timedOut, .connectionLost, .cancelled: .timedOut("")
        // Insufficient resources, system errors and internal errors are not specific to the agent's role or database.
        case .cannotConnect(.rejectedByServer(let state), let message)
        where ["53", "58", "XX"].contains(where: state.hasPrefix):
            .connectionRefused(message)
        case .cannotConnect(.authenticationFailed, let message), .cannotConnect(.rejectedByServer, let message):
            .loginRefused(message)
        case .cannotConnect(_, let message): .connectionRefused(message)
        case .server(let response): .connectionRefused(response.message)
        }
    }
}
