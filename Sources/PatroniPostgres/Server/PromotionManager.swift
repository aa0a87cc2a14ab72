// Promotes PostgreSQL and tracks a promotion request until it takes effect.

import Glibc
import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage

/// Promotes PostgreSQL and maintains the ``PromotionMarker`` file. If the promotion does not complete before its
/// deadline or before the leader's lease expires, PostgreSQL is stopped.
@PostgresActor
final class PromotionManager {
    private let instance: LocalInstance
    private let tracker: PostmasterTracker
    private let connections: ServerConnections
    private let writer: ConfigurationWriter
    private let configuration: ConfigurationManager
    private let fencer: FencerGuard?
    private let time: any TimeSource
    private let log: Logger
    private let slotVerifier: LogicalSlotVerifier
    private let lostWAL: any LostWALRecording
    private let formerPrimary: FormerPrimaryRecovery
    private let shutdown: ShutdownSupervisor

    private var hasExitedDuringPromotion = false
    /// Whether the ``PromotionMarker`` exists, or nil until the data directory has been checked.
    private var hasPromotionMarker: Bool?

    init(
        _ base: BaseComponents, configuration: ConfigurationManager, slotVerifier: LogicalSlotVerifier,
        lostWAL: any LostWALRecording, formerPrimary: FormerPrimaryRecovery
    ) {
        instance = base.instance
        tracker = base.tracker
        connections = base.connections
        writer = base.writer
        fencer = base.fencer
        time = base.time
        log = base.log
        self.configuration = configuration
        self.slotVerifier = slotVerifier
        self.lostWAL = lostWAL
        self.formerPrimary = formerPrimary
        shutdown = ShutdownSupervisor(base)
    }

    /// Implements ``PostmasterControl/promote(_:by:onSignalled:)``.
    func promote(
        _ claim: TimelineIDReservation, by deadline: Moment, onSignalled: @Sendable () async -> Void
    ) async throws(JobFailure) {
        guard let postmaster = tracker.postmaster else { throw JobFailure("PostgreSQL is not running") }
        try await ForkSegments.complete(in: ServerFiles(instance.settings).walDirectory)
        try await formerPrimary.prepareForPromotion()
        // The primary's parameters and access rules must be in effect before the first write.
        await configuration.changeRole(isPrimary: true)
        let sharedMemory = await postmaster.pidFile(by: deadline)?.recoveryIdentity
        let hasReplacedRestoreCommand: Bool
        do throws(JobFailure) {
            hasReplacedRestoreCommand = try await limitArchiveAccess(for: claim)
            try await requestPromotion(of: postmaster, claim)
        } catch {
            // The job might have been cancelled, and a cancelled job cannot write files.
            if hasPromotionMarker != true {
                await JobToken.$current.withValue(JobToken()) { await configuration.changeRole(isPrimary: false) }
            }
            throw error
        }
        await onSignalled()
        let unverified = slotVerifier.unverifiedSlots
        if !unverified.isEmpty {
            log.warning(
                "Logical replication slots that might be unsafe to use after promote: \(unverified.joined(separator: ", "))"
            )
        }
        // Wait for the promotion in a separate task, so that cancelling the job does not interrupt the wait. A
        // promotion request cannot be withdrawn, so its result is needed in any case.
        let isPrimary = await Task { await waitForPromotion(of: postmaster, in: sharedMemory, by: deadline) }.value
        try await shutdown.stopPrimaryIfLeaseExpiredOrCancelled(postmaster, acceptsWrites: isPrimary)
        hasExitedDuringPromotion = !isPrimary && postmaster.hasExited
        if isPrimary {
            await removeMarker(by: time.now + .seconds(1))
            if hasReplacedRestoreCommand { await writer.writeAndReload() }
            lostWAL.serverWasPromoted()
            return
        }
        if hasExitedDuringPromotion {
            throw JobFailure("PostgreSQL exited during the promotion; see the server log for the reason")
        }
        // The job is cancelled if the agent exits in maintenance mode. In that case, leave PostgreSQL running to
        // complete the promotion by itself.
        if JobToken.current.isCancelled { throw JobFailure("cancelled while waiting for the promotion to complete") }
        let problem = time.now < deadline ? "a server process crashed during the promotion" : "the promotion timed out"
        // The server must be stopped, because the promotion could complete after another member has become the leader.
        try await shutdown.shutDown(
            postmaster, .immediate, by: time.now + ShutdownSupervisor.latePrimaryShutdownTimeout)
        throw JobFailure("\(problem), and PostgreSQL was stopped")
    }

    /// Keeps PostgreSQL from reading files that it has in `pg_wal` from the archive, in the two cases in which that is
    /// harmful. Returns whether `restore_command` was replaced.
    private func limitArchiveAccess(for claim: TimelineIDReservation) async throws(JobFailure) -> Bool {
        guard hasExitedDuringPromotion else {
            // PostgreSQL requests the history file of every skipped ID, and each request to a failing archive can be slow.
            return claim.skippedTimelines.isEmpty
                ? false : try await writer.replaceRestoreCommand(with: SkippedTimelines.preferringLocalHistoryFiles)
        }
        // PostgreSQL rereads its last WAL segment, and tries the archive first. If the old primary crashed while archiving
        // that segment, the archived copy can be truncated, and then every promotion on every member fails.
        let isReplaced = try await writer.replaceRestoreCommand { _ in "" }
        if isReplaced {
            log.warning(
                """
                promoting with restore_command disabled: PostgreSQL exited during the previous promotion, possibly \
                because of a truncated WAL segment in the archive
                """)
        }
        return isReplaced
    }

    private func requestPromotion(of postmaster: Postmaster, _ claim: TimelineIDReservation) async throws(JobFailure) {
        try await skipTimelines(of: claim)
        let wasRequested = hasPromotionMarker == true
        try await createMarker()
        do throws(PostmasterError) { try await postmaster.promote(time: time) } catch {
            if !wasRequested { await removeMarker(by: time.now + .seconds(1)) }
            throw JobFailure(error.description)
        }
    }

    /// Returns whether a promotion request might still be pending. First removes the promotion marker file if the
    /// server is stopped or is already a primary.
    func updatePendingRequest(for status: ServerStatus, by deadline: Moment) async -> Bool {
        // Always remove the marker file if the server is stopped, because a base backup can contain the marker file of
        // its source server.
        if status == .stopped || status.isPrimary && hasPromotionMarker != false {
            await removeMarker(by: deadline)
        } else if hasPromotionMarker == nil {
            let path = PromotionMarker.path(in: instance.settings.dataDirectory)
            let exists = await offPool(by: deadline, time: time) { FileReading.exists(path) }
            hasPromotionMarker = hasPromotionMarker ?? exists
        }
        return hasPromotionMarker == true
    }

    /// Returns whether the server accepts writes by `deadline`. The startup process is signalled repeatedly, because it
    /// can otherwise miss the promotion request for five seconds. The wait ends early if `sharedMemory` is replaced, because the
    /// recovery after a crash has no such request.
    private func waitForPromotion(of postmaster: Postmaster, in sharedMemory: String?, by deadline: Moment) async
        -> Bool
    {
        let start = time.now
        var nextSignal = start + .milliseconds(100)
        while time.now < deadline, !postmaster.hasExited {
            if await acceptsWrites() {
                writer.recordPrimary(postmaster)
                return true
            }
            if JobToken.current.isCancelled { return false }
            if time.now > nextSignal {
                let current = await postmaster.pidFile(by: time.now + .seconds(1))?.recoveryIdentity
                if let sharedMemory, let current, current != sharedMemory { return false }
                try? postmaster.wakeStartupProcess()
                // PostgreSQL replays all WAL first, and would wait for max_standby_streaming_delay, which can be unlimited.
                await RecoveryConflict.terminateSessions(
                    blocking: "the promotion", on: connections.statusInspector, by: time.now + .seconds(2), log: log)
                // PostgreSQL logs every signal, so a long promotion gets fewer.
                nextSignal = time.now + min(max(.milliseconds(200), (time.now - start) / 10), .seconds(5))
            }
            await time.sleep(until: time.now + .milliseconds(5))
        }
        return false
    }

    /// Returns whether PostgreSQL has become a primary. If it rejects the agent's login, the result comes from
    /// `pg_control`, whose state changes at the same moment as the role.
    private func acceptsWrites() async -> Bool {
        do throws(SQLError) {
            return try await connections.statusInspector.queryRunningServer(by: time.now + .seconds(2)).isPrimary
        } catch {
            if case .cannotConnect(.startingOrStopping, _) = error {
                await time.sleep(until: time.now + .milliseconds(50))
            }
            guard LoginRefusal(error) != nil else { return false }
            if (try? await instance.controlDataReader.read(by: time.now + .seconds(1)))?.state == .inProduction {
                return true
            }
            // Pause before the caller retries, to limit the number of rejected logins in the server log.
            await time.sleep(until: time.now + .milliseconds(200))
            return false
        }
    }

    /// Writes placeholder history files for the timeline IDs that other promotions have reserved, so that PostgreSQL
    /// skips those IDs.
    private func skipTimelines(of claim: TimelineIDReservation) async throws(JobFailure) {
        guard let last = claim.skippedTimelines.last else { return }
        let wal = try await instance.server().files.walDirectory
        do throws(FileError) {
            try await changeFileUnlessJobCancelled(wal) { () throws(FileError) in
                try SkippedTimelines.writePlaceholders(
                    for: claim.skippedTimelines, parentTimeline: claim.currentTimeline, in: wal)
            }
        } catch {
            throw JobFailure(
                """
                could not write placeholder history files (these files make PostgreSQL skip timeline IDs that earlier \
                promotion attempts might have used): \(error)
                """)
        }
        log.info(
            """
            promoting to timeline \(claim.newTimeline), skipping timeline IDs up to \(last) because earlier promotion \
            attempts might have used them
            """)
    }

    private func createMarker() async throws(JobFailure) {
        let path = PromotionMarker.path(in: instance.settings.dataDirectory)
        do throws(FileError) {
            try await changeFileUnlessJobCancelled(path) { () throws(FileError) in try GroupAccess.createFile(path) }
        } catch { throw JobFailure(error.description) }
        hasPromotionMarker = true
        fencer?.setPromotionPending(true)
    }

    private func removeMarker(by deadline: Moment) async {
        let path = PromotionMarker.path(in: instance.settings.dataDirectory)
        hasPromotionMarker = false
        fencer?.setPromotionPending(false)
        _ = await offPool(by: deadline, time: time) { unlink(path.string) }
    }
}
