// Finds out whether commits wait for standbys at all: `synchronous_standby_names` alone doesn't tell.

import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization

/// A flag in PostgreSQL's shared memory says whether any commit waits. Only the checkpointer changes it, when it reads the
/// configuration; it doesn't read it during a fast checkpoint or restartpoint, or while it flushes one to the disk. Until then
/// SHOW and `pg_stat_replication` report synchronous standbys, and commits are acknowledged without them.
///
/// Once the flag is on it stays on until the names are empty again.
extension LocalDatabase {
    /// How long a primary is watched for a waiting commit; the caller repeats the check.
    private static let watchTime: Duration = .milliseconds(400)

    private static let checkpointerIsBusy = JobFailure(
        "PostgreSQL's checkpointer is busy and has not read it, so commits don't wait")

    /// Throws unless commits wait for a standby, or will wait as soon as this standby is promoted.
    func verifyCommitsWait(by deadline: Moment) async throws(JobFailure) {
        let end = min(deadline, time.now + Self.watchTime)
        guard
            let row = try? await inspection.query("SELECT pg_catalog.pg_is_in_recovery() AS is_standby", by: deadline)
                .first
        else { throw JobFailure("could not query PostgreSQL to verify the setting") }
        if row.bool("is_standby") { return try await verifyCheckpointerHasRead(by: deadline) }
        guard let session = await session(by: end), await seesCommitWait(session, by: end) else {
            throw Self.checkpointerIsBusy
        }
    }

    private func session(by end: Moment) async -> SQLConnection? {
        try? await SQLConnection.open(
            reaching.localConnection(.patroni, statementTimeout: false), by: end, time: time)
    }

    /// The proof, in all versions, is a commit that waits: commits wait only when the flag is on. A nearby standby confirms
    /// within a fraction of a millisecond, so one session commits again and again while another one watches.
    private func seesCommitWait(_ session: SQLConnection, by end: Moment) async -> Bool {
        let look = "SELECT 1 FROM pg_catalog.pg_stat_get_activity(NULL) WHERE wait_event = 'SyncRep' LIMIT 1"
        while time.now < end {
            let commit = TestCommit(on: session, by: end)
            while commit.isUnderWay {
                guard let rows = try? await inspection.query(look, by: end) else { return false }
                if !rows.isEmpty { return true }
            }
            await time.sleep(until: time.now + .milliseconds(5))
        }
        return false
    }

    /// A standby has no commits. There the checkpointer gets a reload while it rests, and is seen to rest again: between two
    /// checkpoints it wakes up for that, and in a slow one it reads the configuration before each pause of 100 ms. An earlier
    /// reload may have been missed: PostgreSQL 15 to 17 can lose a wake-up at the end of a checkpoint.
    private func verifyCheckpointerHasRead(by end: Moment) async throws(JobFailure) {
        guard let before = await checkpointersRest(by: end) else { throw Self.checkpointerIsBusy }
        do throws(PostmasterError) { try postmaster?.reload() } catch { throw JobFailure(error.description) }
        // The postmaster accepts no connection before it has signalled all of its processes.
        guard let shown = await namesOfNewSession(by: end) else {
            throw JobFailure("could not connect to PostgreSQL to verify the setting")
        }
        guard !shown.isEmpty else {
            throw JobFailure(
                "it is still empty after a reload; check for ALTER SYSTEM and errors in the configuration files")
        }
        await time.sleep(until: time.now + .milliseconds(200))
        guard await checkpointersRest(by: end) == before else { throw Self.checkpointerIsBusy }
    }

    /// Nil if PostgreSQL does not respond.
    private func namesOfNewSession(by end: Moment) async -> String? {
        guard let session = await session(by: end) else { return nil }
        let question = "SELECT pg_catalog.current_setting('synchronous_standby_names')"
        let shown = (try? await session.query(question, by: end))?.first?[0]
        await session.close()
        return shown
    }

    private func checkpointersRest(by end: Moment) async -> String? {
        let question = """
            SELECT wait_event FROM pg_catalog.pg_stat_get_activity(NULL)
            WHERE backend_type = 'checkpointer' AND wait_event IN ('CheckpointerMain', 'CheckpointWriteDelay')
            """
        return (try? await inspection.query(question, by: end))?.first?[0]
    }

    /// The postmaster reads its files before it tells its processes to read theirs, and accepts no connection meanwhile. So a
    /// session that begins with the new names shows that all processes have been told; each reads before it does anything else.
    func seeReload(_ names: String?, by deadline: Moment) async {
        let told = time.now
        let end = min(deadline, told + .milliseconds(500))
        while time.now < end {
            guard let shown = await namesOfNewSession(by: end) else {
                // The server refuses connections for another reason: this pause is enough on all but a very busy machine.
                return await time.sleep(until: told + .milliseconds(100))
            }
            if shown == names ?? "" { return }
            await time.sleep(until: time.now + .milliseconds(5))
        }
    }
}

/// A commit that waits for a synchronous standby if any does, whatever `synchronous_commit` says elsewhere.
private final class TestCommit: Sendable {
    private let state = Mutex(true)
    var isUnderWay: Bool { state.withLock { $0 } }

    /// The commit goes on for a while after the last look: PostgreSQL logs a warning when a commit gives up waiting.
    init(on session: SQLConnection, by end: Moment) {
        let script = """
            BEGIN; SET LOCAL synchronous_commit = on;
            SELECT pg_catalog.pg_logical_emit_message(true, 'patroni', ''); COMMIT
            """
        Task {
            _ = try? await session.execute(script, by: end + .seconds(5))
            state.withLock { $0 = false }
        }
    }
}
