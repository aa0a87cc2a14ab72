// Sets `synchronous_standby_names` and verifies that the new value is in effect.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

@PostgresActor
final class SynchronousCommitManager {
    private let instance: LocalInstance
    private let tracker: PostmasterTracker
    private let connections: ServerConnections
    private let writer: ConfigurationWriter
    private let scripts: ScriptRunner
    private let time: any TimeSource
    private let log: Logger
    private let verifier: CommitWaitVerifier
    private let liveness: LivenessMonitor

    /// The `synchronous_standby_names` value that was last applied, and the revision of the ``ConfigurationWriter`` at
    /// that time. If neither has changed, an HA cycle skips the update.
    private var lastAppliedNames: (names: SynchronousStandbyNamesSource, revision: Int)?
    /// The PID of the postmaster for which the agent has verified that commits wait for a synchronous standby. Nil if
    /// this is unverified or no standby is required.
    private(set) var commitWaitVerifiedPID: Int32?
    /// The last write of the configuration, which can outlast its caller's deadline if the disk stalls.
    private var lastWrite: PendingValue<Result<Void, JobFailure>>?
    /// Whether a write has changed the setting, and no caller has waited for the reload yet.
    private var hasUnconfirmedChange = false

    init(_ base: BaseComponents) {
        instance = base.instance
        tracker = base.tracker
        connections = base.connections
        writer = base.writer
        scripts = base.scripts
        time = base.time
        log = base.log
        verifier = CommitWaitVerifier(base)
        liveness = base.liveness
    }

    func synchronousStatus(by deadline: Moment) async -> SynchronousStatus? {
        let status = await liveness.observingIfSlow(tracker.postmaster) { [inspector = connections.statusInspector] in
            try? await inspector.synchronousStatus(by: deadline)
        }
        if status != nil { await liveness.reset() }
        return status
    }

    func setSynchronousNames(_ names: SynchronousStandbyNamesSource, by deadline: Moment) async throws(JobFailure) {
        writer.orderSynchronousNames(names)
        if let lastAppliedNames, lastAppliedNames == (names, writer.revision) { return }
        guard let postmaster = tracker.runningPostmaster else { return }
        lastAppliedNames = nil
        // The write can take effect even if it times out.
        if !names.requiresStandby { commitWaitVerifiedPID = nil }
        try await writeSettings(by: deadline)
        let isChanged = exchange(&hasUnconfirmedChange, with: false)
        let revision = writer.revision
        if isChanged {
            let value = writer.writtenParameters.synchronousValues.standbyNames
            log.info("set synchronous_standby_names to '\(value ?? "")'")
            // On a replica the setting has no effect yet, and Patroni runs no callback there.
            if instance.memberRole == .primary { await scripts.didReload(as: .primary) }
            await verifier.waitForReload(names: value, by: deadline)
        }
        if names.requiresStandby, commitWaitVerifiedPID != postmaster.pid {
            try await verifier.verifyCommitsWait(by: deadline)
            commitWaitVerifiedPID = postmaster.pid
        }
        lastAppliedNames = (names, revision)
        if isChanged { await emitWALRecord(by: deadline) }
    }

    /// The HA loop must renew the leader lock while the disk stalls, so a late write continues in the background. The next
    /// call waits for it, because it might contain an earlier value.
    private func writeSettings(by deadline: Moment) async throws(JobFailure) {
        let timeout = JobFailure("timed out writing the PostgreSQL configuration")
        if let lastWrite, await lastWrite.value(by: deadline, time: time) == nil { throw timeout }
        let write = PendingValue<Result<Void, JobFailure>>()
        lastWrite = write
        Task {
            do throws(JobFailure) {
                if try await writer.applySynchronousSettings() { hasUnconfirmedChange = true }
                write.resolve(.success(()))
            } catch { write.resolve(.failure(error)) }
        }
        try (await write.value(by: deadline, time: time) ?? .failure(timeout)).get()
    }

    /// Writes a WAL record for the standbys to acknowledge. The commit of that record does not wait for a standby (HA-395).
    private func emitWALRecord(by deadline: Moment) async {
        let record = """
            DO $$ BEGIN IF NOT pg_catalog.pg_is_in_recovery() THEN SET LOCAL synchronous_commit = off;
            PERFORM pg_catalog.txid_current(); END IF; END $$
            """
        do throws(SQLError) {
            _ = try await connections.maintenanceConnection(by: deadline).query(record, by: deadline)
        } catch { log.debug("could not write a WAL record for the synchronous standbys to acknowledge: \(error)") }
    }
}

extension SynchronousCommitManager: SynchronousCommitControl {}
