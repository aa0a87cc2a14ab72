// Tests whether a new client could write, because the server's role and state alone do not show that.

import PatroniConfiguration
import PatroniDiagnostics
import PatroniPlatform
import PatroniSupport

/// A single write test. It opens a new session and checks its settings. It then either writes an empty logical message
/// to the WAL or observes the commits of other sessions.
struct WriteProbe: Sendable {
    let settings: PostgresSettings
    var time: any TimeSource = SystemClock()

    /// The timeout for each step of the test. It is longer than a healthy server needs. It must be shorter than the
    /// session's `statement_timeout`, because PostgreSQL reports success if that timeout interrupts the wait for a
    /// synchronous standby.
    private static let stepTimeout: Duration = .milliseconds(1500)

    /// Runs the test. Returns nil if the server is not a primary.
    func run(_ kind: WriteProbeKind = .commit, by deadline: Moment) async -> WriteReport? {
        let at = time.wallTime
        do throws(SQLError) {
            let connection = try await open(by: deadline)
            let row = try await connection.queryWithConfiguredSettings(Self.settingsQuery, by: stepDeadline(deadline))
                .first
            guard let row, !row.bool("in_recovery") else {
                await connection.close()
                return nil
            }
            var report = WriteReport(
                .written, at: at, synchronousStandbyNames: row["names"] ?? "", synchronousCommit: row["level"] ?? "on")
            if row.bool("read_only") {
                report.outcome = .readOnly("default_transaction_read_only")
            } else if row.bool("is_full") {
                report.outcome = .connectionRefused(
                    "all connections are taken (max_connections is \(row["most"] ?? "unknown"))")
                report.refusalCause = .connectionLimit
            } else if kind == .commit {
                report.outcome = await write(connection, by: deadline)
            } else {
                report.outcome = try await checkForBlockedCommits(connection, by: deadline)
            }
            if report.outcome == .written, await isDiskFull(by: deadline) {
                report.outcome = .connectionRefused(
                    "no table can grow because the disk is full (No space left on device)")
                report.refusalCause = .diskFull
            }
            await connection.close()
            return report
        } catch {
            return WriteReport(Self.outcome(of: error), at: at)
        }
    }

    /// Queries the settings that affect writes, and whether ordinary clients can still connect. The probe's own
    /// connection does not prove that, because it can use a slot reserved for superusers.
    private static let settingsQuery = """
        SELECT pg_catalog.pg_is_in_recovery() AS in_recovery,
         pg_catalog.current_setting('default_transaction_read_only') = 'on' AS read_only,
         pg_catalog.current_setting('synchronous_standby_names') AS names,
         pg_catalog.current_setting('synchronous_commit') AS level, pg_catalog.current_setting('max_connections') AS most,
         (SELECT pg_catalog.count(*) FROM pg_catalog.pg_stat_activity WHERE backend_type = 'client backend')
          > pg_catalog.current_setting('max_connections')::int
            - pg_catalog.current_setting('superuser_reserved_connections')::int AS is_full
        """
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
        guard let space, let space else { return false }
        return space.availableBytes < Self.pageSize
    }

    private static let pageSize = 8192

    private func checkForBlockedCommits(
        _ connection: SQLConnection, by deadline: Moment
    ) async throws(SQLError) -> WriteReport.Outcome {
        let first = try await connection.query(Self.commitsQuery, by: stepDeadline(deadline)).first
        if first?.bool("is_alone") == true { return .unconfirmedByStandbys }
        let waiting = Self.waitingTransactions(first)
        if waiting.isEmpty { return .written }
        // Query again after a pause, and report a problem only if the same transaction is still waiting for a standby.
        // This avoids a false alarm for a long transaction that had only just started to commit.
        await time.sleep(until: time.now + .milliseconds(500))
        let second = try await connection.query(Self.commitsQuery, by: stepDeadline(deadline)).first
        return waiting.isDisjoint(with: Self.waitingTransactions(second)) ? .written : .unconfirmedByStandbys
    }

    private static func waitingTransactions(_ row: SQLRow?) -> Set<Substring> {
        Set((row?["waiting"] ?? "").split(separator: ","))
    }

    /// Queries whether any connected standby can confirm commits, and which transactions are waiting for confirmation.
    /// Transactions are identified by their start time, because a procedure can commit many times in one statement.
    private static let commitsQuery = """
        SELECT pg_catalog.current_setting('synchronous_standby_names') <> ''
          AND pg_catalog.current_setting('synchronous_commit') NOT IN ('off', 'local')
          AND NOT EXISTS (SELECT FROM pg_catalog.pg_stat_replication WHERE sync_state IN ('sync', 'quorum')) AS is_alone,
         (SELECT pg_catalog.string_agg(pg_catalog.concat_ws(' ', pid, xact_start), ',') FROM pg_catalog.pg_stat_activity
          WHERE wait_event = 'SyncRep' AND xact_start < pg_catalog.clock_timestamp() - interval '3 seconds') AS waiting
        """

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
