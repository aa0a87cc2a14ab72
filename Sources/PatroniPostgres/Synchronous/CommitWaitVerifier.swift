// Verifies that commits wait for standbys, which `synchronous_standby_names` alone does not prove.

import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization

/// Verifies that PostgreSQL has set the shared memory flag that makes commits wait for synchronous standbys. Only the
/// checkpointer updates the flag, when it rereads the configuration. It does not do so during a fast checkpoint or
/// restartpoint, or while it syncs files. Until then, `SHOW` and `pg_stat_replication` report synchronous standbys
/// although commits are acknowledged without them.
///
/// Once the flag is set, it stays set until `synchronous_standby_names` is empty again.
@PostgresActor
struct CommitWaitVerifier {
    /// How long one verification attempt on a primary looks for a commit that is waiting for a standby. The HA loop
    /// retries a failed attempt.
    private static let attemptTimeout: Duration = .milliseconds(400)
    private static let checkpointerBusyFailure = JobFailure(
        "the checkpointer is busy and has not reloaded the configuration, so commits are not synchronous yet")
    private static let emptyNamesFailure = JobFailure(
        """
        synchronous_standby_names is still empty after a reload. HINT: Check for an ALTER SYSTEM override and for \
        errors in the configuration files.
        """)

    private let instance: LocalInstance
    private let tracker: PostmasterTracker
    private let connections: ServerConnections
    private let time: any TimeSource

    init(_ base: BaseComponents) {
        instance = base.instance
        tracker = base.tracker
        connections = base.connections
        time = base.time
    }

    /// Throws unless commits wait for a standby, or will wait as soon as this replica is promoted.
    func verifyCommitsWait(by deadline: Moment) async throws(JobFailure) {
        let attemptDeadline = min(deadline, time.now + Self.attemptTimeout)
        let sql = """
            SELECT pg_catalog.pg_is_in_recovery() AS is_standby, pg_catalog.current_setting('track_activities') = 'on' AS is_tracked
            """
        guard let row = try? await connections.statusInspector.query(sql, by: deadline).first else {
            let signal = ServerFiles(instance.settings).standbySignal
            let isStarting = await tracker.runningPostmaster?.status(by: deadline) == .starting
            let isReplica = await offPool(by: time.now + .seconds(1), time: time) { FileReading.exists(signal) } == true
            if isStarting || isReplica { return try await verifyCheckpointerHasReloadedWithoutSession(by: deadline) }
            throw JobFailure("could not query PostgreSQL to verify that commits are synchronous")
        }
        // PostgreSQL 13 reports no wait events without `track_activities`.
        if !row.bool("is_tracked"), instance.version ?? .max < 140_000 {
            return try await verifyCheckpointerHasReloadedWithoutSession(by: deadline)
        }
        if row.bool("is_standby") { return try await verifyCheckpointerHasReloaded(by: deadline) }
        // A waiting commit blocks its session, so the shared one is used only if a login is rejected or slow.
        var session = try? await connections.openSuperuserConnection(by: attemptDeadline)
        if session == nil { session = try? await connections.maintenanceConnection(by: attemptDeadline) }
        guard let session else {
            throw JobFailure("could not connect to PostgreSQL to verify that commits are synchronous")
        }
        guard await detectWaitingCommit(on: session, by: min(deadline, time.now + Self.attemptTimeout)) else {
            throw Self.checkpointerBusyFailure
        }
    }

    /// Waits until a new session shows `names` as `synchronous_standby_names`, which proves that every server process
    /// has been signalled to reload.
    ///
    /// The postmaster accepts no connection between reading its files and signalling its children, and each child
    /// processes the signal before it does anything else.
    func waitForReload(names: String?, by deadline: Moment) async {
        let start = time.now
        let waitDeadline = min(deadline, start + .milliseconds(500))
        while time.now < waitDeadline {
            guard let shown = await synchronousStandbyNamesInNewSession(by: waitDeadline) else {
                // If the reload cannot be confirmed through a new session, wait 100 ms instead. That is long enough
                // unless the host is heavily loaded.
                return await time.sleep(until: start + .milliseconds(100))
            }
            if shown == names ?? "" { return }
            await time.sleep(until: time.now + .milliseconds(5))
        }
    }

    /// Returns whether a commit was seen waiting for a standby, which proves in every PostgreSQL version that
    /// synchronous replication is in effect. A nearby standby acknowledges within a fraction of a millisecond, so
    /// `session` commits repeatedly while another connection polls.
    private func detectWaitingCommit(on session: SQLConnection, by deadline: Moment) async -> Bool {
        let sql = "SELECT 1 FROM pg_catalog.pg_stat_get_activity(NULL) WHERE wait_event = 'SyncRep' LIMIT 1"
        while time.now < deadline {
            let commit = TestCommit(on: session, by: deadline)
            while commit.isInProgress {
                guard let rows = try? await connections.statusInspector.query(sql, by: deadline) else { return false }
                if !rows.isEmpty { return true }
            }
            await time.sleep(until: time.now + .milliseconds(5))
        }
        return false
    }

    /// Verifies that a replica's checkpointer has read `synchronous_standby_names`. A replica cannot run a test commit,
    /// so the checkpointer must instead be idle both before and after a new reload.
    ///
    /// Between checkpoints a reload wakes the checkpointer, and during a spread checkpoint it rereads the configuration
    /// before each 100 ms pause. An earlier reload is not sufficient, because PostgreSQL 15 to 17 can lose a wake-up at
    /// the end of a checkpoint.
    private func verifyCheckpointerHasReloaded(by deadline: Moment) async throws(JobFailure) {
        guard let before = await checkpointerIdleEvent(by: deadline) else { throw Self.checkpointerBusyFailure }
        try tracker.reload()
        // Open a new session to confirm the reload. The postmaster accepts no connection until it has signalled all of
        // its processes.
        guard let shown = await synchronousStandbyNamesInNewSession(by: deadline) else {
            return try await verifyCheckpointerHasReloadedWithoutSession(by: deadline)
        }
        guard !shown.isEmpty else { throw Self.emptyNamesFailure }
        await time.sleep(until: time.now + .milliseconds(200))
        guard await checkpointerIdleEvent(by: deadline) == before else { throw Self.checkpointerBusyFailure }
    }

    /// Verifies the same on a replica that is starting, or has no connection for the agent. Between two moments at which the checkpointer
    /// sleeps, it must have read as many bytes as the configuration file has. It reads no other file of that size, and
    /// updates the flag before it sleeps again.
    private func verifyCheckpointerHasReloadedWithoutSession(by requested: Moment) async throws(JobFailure) {
        // A login that hangs has used up the time.
        let deadline = max(requested, time.now + .seconds(1))
        let files = try await instance.server().files
        let reader = OfflineSettingsReader(files: files, binaries: instance.binaries)
        guard await reader.value("synchronous_standby_names", by: deadline)?.isEmpty == false else {
            throw Self.emptyNamesFailure
        }
        guard let pid = await tracker.runningPostmaster?.children().first(where: \.isCheckpointer)?.pid,
            let size = await offPool({ try? FileReading.bytes(files.mainConfigurationFile, limit: .max >> 1).count })
        else { throw Self.checkpointerBusyFailure }
        var before: UInt64?
        while time.now < deadline {
            let bytesRead = await offPool { () -> UInt64? in
                let counters = ProcessIO(of: pid)
                return ProcessTable.entry(pid)?.state == "S" && ProcessIO(of: pid) == counters
                    ? counters?.bytesRead : nil
            }
            if let before, let bytesRead, bytesRead >= before + UInt64(size) { return }
            if before == nil, let bytesRead {
                before = bytesRead
                try tracker.reload()
            }
            await time.sleep(until: time.now + .milliseconds(10))
        }
        throw Self.checkpointerBusyFailure
    }

    /// Returns `synchronous_standby_names` as a new session sees it, or nil if PostgreSQL does not respond.
    private func synchronousStandbyNamesInNewSession(by deadline: Moment) async -> String? {
        guard let session = try? await connections.openSuperuserConnection(by: deadline) else { return nil }
        let sql = "SELECT pg_catalog.current_setting('synchronous_standby_names')"
        let shown = (try? await session.query(sql, by: deadline))?.first?[0]
        await session.close()
        return shown
    }

    /// Returns the checkpointer's wait event if it is idle, and nil otherwise.
    private func checkpointerIdleEvent(by deadline: Moment) async -> String? {
        let sql = """
            SELECT wait_event FROM pg_catalog.pg_stat_get_activity(NULL)
            WHERE backend_type = 'checkpointer' AND wait_event IN ('CheckpointerMain', 'CheckpointWriteDelay')
            """
        return (try? await connections.statusInspector.query(sql, by: deadline))?.first?[0]
    }
}

/// A test commit that runs in the background with `synchronous_commit = on`. It waits for a standby if synchronous
/// replication is in effect, regardless of the configured `synchronous_commit`.
private final class TestCommit: Sendable {
    private let inProgressFlag = Mutex(true)
    var isInProgress: Bool { inProgressFlag.withLock { $0 } }

    /// Starts the test commit. It can run up to five seconds past `deadline`, because cancelling a waiting commit makes
    /// PostgreSQL log a warning.
    init(on session: SQLConnection, by deadline: Moment) {
        let script = "BEGIN; SET LOCAL synchronous_commit = on; \(TestWrite.statement); COMMIT"
        Task {
            _ = try? await session.execute(script, by: deadline + .seconds(5))
            inProgressFlag.withLock { $0 = false }
        }
    }
}
