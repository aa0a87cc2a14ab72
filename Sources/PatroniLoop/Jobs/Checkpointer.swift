// Requests the checkpoints that follow a promotion and precede a planned stop.

import Logging
import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class Checkpointer {
    private static let timeoutBeforeStop: Duration = .seconds(3600)

    private var isCheckpointing = false

    private let config: ActiveConfiguration
    private let postgres: PostgresStateCache
    private let lease: LeaseStatus
    private let requests: RequestQueue
    private let wakeUp: WakeUpSignal
    private let postmaster: any PostmasterControl
    private let time: any TimeSource
    private let log: Logger

    init(
        config: ActiveConfiguration, postgres: PostgresStateCache, lease: LeaseStatus, requests: RequestQueue,
        wakeUp: WakeUpSignal, postmaster: any PostmasterControl, time: any TimeSource, log: Logger
    ) {
        self.config = config
        self.postgres = postgres
        self.lease = lease
        self.requests = requests
        self.wakeUp = wakeUp
        self.postmaster = postmaster
        self.time = time
        self.log = log
    }

    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    /// Runs a checkpoint in the background if there has been none since the promotion. Other members need it for
    /// pg_rewind, which reads this server's timeline from the last checkpoint (HA-130). The check uses the server's
    /// state, so it also detects a promotion by a previous agent process.
    func checkpointIfPromoted(isolation: isolated any Actor = #isolation) {
        guard postgres.latest.needsCheckpointAfterPromotion, lease.isValid, !isCheckpointing else { return }
        isCheckpointing = true
        Task {
            _ = isolation
            while postgres.latest.needsCheckpointAfterPromotion, !requests.isClosed {
                do throws(JobFailure) {
                    try await postmaster.checkpoint(by: now + .seconds(600))
                    break
                } catch {
                    log.warning(
                        """
                        checkpoint after promotion failed, will retry (other members cannot run pg_rewind until \
                        it succeeds): \(error)
                        """)
                    await time.sleep(until: now + postgres.retryDelay(loopWait: settings.loopWait))
                }
            }
            isCheckpointing = false
            wakeUp.wake(.checkpointFinished)
        }
    }

    /// Runs a checkpoint to shorten the shutdown that follows, and returns whether it has completed.
    ///
    /// A checkpoint of a large database can take many minutes, during which clients can still write. The wait ends early
    /// if `isNeeded` becomes false, if the lease is about to expire, or if PostgreSQL has not responded for `ttl`,
    /// because the rules do not replace a hung primary during a job.
    @discardableResult
    func checkpointBeforeStop(while isNeeded: () -> Bool = { true }) async -> Bool {
        // The checkpoint would crash PostgreSQL, and a shutdown can hang during the restart that follows.
        if postgres.latest.diagnosticConditions.directoryOnFullVolume != nil { return false }
        let deadline = now + Self.timeoutBeforeStop
        var lastResponse = now
        let checkpoint = Task { [postmaster] () -> JobFailure? in
            do throws(JobFailure) { try await postmaster.checkpoint(by: deadline) } catch { return error }
            return nil
        }
        defer { checkpoint.cancel() }
        while now < deadline, now - lastResponse < settings.ttl, !lease.isAboutToExpire {
            guard isNeeded(), !Task.isCancelled else { return false }
            if postgres.status.running != nil { lastResponse = now }
            let nextCheck = now + .milliseconds(250)
            guard let failure = await withDeadline(nextCheck, time: time, { await checkpoint.value }) else {
                continue
            }
            if let failure {
                log.warning("checkpoint before shutdown failed, so the shutdown might take longer: \(failure)")
            }
            return failure == nil
        }
        log.warning("timed out waiting for the checkpoint before shutdown")
        return false
    }
}
