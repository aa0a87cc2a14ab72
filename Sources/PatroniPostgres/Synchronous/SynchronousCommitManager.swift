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
    private let log: Logger
    private let verifier: CommitWaitVerifier
    private let liveness: LivenessMonitor

    /// The `synchronous_standby_names` value that was last applied, and the revision of the ``ConfigurationWriter`` at
    /// that time. If neither has changed, an HA cycle skips the update.
    private var lastAppliedNames: (names: SynchronousStandbyNamesSource, revision: Int)?
    /// The PID of the postmaster for which the agent has verified that commits wait for a synchronous standby. Nil if
    /// this is unverified or no standby is required.
    private(set) var commitWaitVerifiedPID: Int32?

    init(_ base: BaseComponents) {
        instance = base.instance
        tracker = base.tracker
        connections = base.connections
        writer = base.writer
        scripts = base.scripts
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
        let isChanged = try await writer.applySynchronousSettings()
        let revision = writer.revision
        if isChanged {
            let value = writer.writtenParameters.synchronousValues.standbyNames
            log.info("set synchronous_standby_names to '\(value ?? "")'")
            // On a replica the setting has no effect yet, and Patroni runs no callback there.
            if instance.memberRole == .primary { await scripts.didReload(as: .primary) }
            await verifier.waitForReload(names: value, by: deadline)
        }
        if !names.requiresStandby {
            commitWaitVerifiedPID = nil
        } else if commitWaitVerifiedPID != postmaster.pid {
            try await verifier.verifyCommitsWait(by: deadline)
            commitWaitVerifiedPID = postmaster.pid
        }
        lastAppliedNames = (names, revision)
        if isChanged { await emitWALRecord(by: deadline) }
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
