// Keeps a primary that is shutting down from acknowledging a commit after the lease has ended.

import Logging
import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// A crash would withhold the remaining WAL from the replicas, and discard the WAL that is not flushed yet. Sessions that
/// outlast the lease are therefore only suspended, until the DCS shows whether this member is still the leader.
final class ShutdownFence {
    /// The result of a stop request. It has no value while PostgreSQL is stopping.
    typealias StopResult = PendingValue<Result<Void, JobFailure>>

    private let config: ActiveConfiguration
    private let lease: LeaseStatus
    private let leaseKeeper: LeaseKeeper
    private let dcs: any DCSClient
    private let postmaster: any PostmasterControl
    private let time: any TimeSource
    private let log: Logger

    init(
        config: ActiveConfiguration, lease: LeaseStatus, leaseKeeper: LeaseKeeper, dcs: any DCSClient,
        postmaster: any PostmasterControl, time: any TimeSource, log: Logger
    ) {
        self.config = config
        self.lease = lease
        self.leaseKeeper = leaseKeeper
        self.dcs = dcs
        self.postmaster = postmaster
        self.time = time
        self.log = log
    }

    private var now: Moment { time.now }

    private var areCommitsAllowed: Bool { lease.fencingTime.map { now < $0 } ?? true }

    /// Takes over a shutdown whose sessions the previous agent process might have suspended.
    func adoptPreviousShutdown(isolation: isolated any Actor = #isolation) async {
        guard await postmaster.isShutdownWaitingForSessions(ignoringWALSenders: false) else { return }
        if areCommitsAllowed { await postmaster.resumeSessions() }
        let result = StopResult()
        Task { [postmaster] in
            await postmaster.waitForExit()
            result.resolve(.success(()))
        }
        _ = start(result, notBefore: now)
    }

    /// Supervises a fast shutdown until it can no longer commit. No session is suspended before `graceEnd`. Cancel the
    /// task only if PostgreSQL is known to be past its last commit.
    func start(_ result: StopResult, notBefore graceEnd: Moment, isolation: isolated any Actor = #isolation)
        -> Task<Void, Never>
    {
        Task { await enforce(result, notBefore: graceEnd, isolation: isolation) }
    }

    private func enforce(
        _ result: StopResult, notBefore graceEnd: Moment, isolation: isolated any Actor
    ) async {
        var (areSuspended, hasRenewedLock) = (false, false)
        while result.resolvedValue == nil {
            if await postmaster.isFenced() || Task.isCancelled {
                leaseKeeper.record(.writesStopped)
                // A suspended process that cannot commit, such as an autovacuum worker, would block the shutdown.
                if areSuspended { await postmaster.resumeSessions() }
                return
            }
            if areCommitsAllowed {
                if exchange(&areSuspended, with: false) {
                    log.warning("resuming the sessions of PostgreSQL, because this member is still the leader")
                    await postmaster.resumeSessions()
                }
            } else if now >= graceEnd, result.resolvedValue == nil {
                guard await postmaster.suspendSessions() else {
                    return await stopImmediately(because: "it can still commit after the lease has ended", result)
                }
                if !exchange(&areSuspended, with: true) { endLease() }
                let state = try? await dcs.readLatestCluster(by: now + config.settings.retryTimeout)
                if state == nil { hasRenewedLock = false }
                if let state, !areCommitsAllowed {
                    guard state.leaderName == config.memberName else {
                        return await stopImmediately(because: "this member is no longer the leader", result)
                    }
                    // The sessions get one lease after each outage. The lock would not expire after that, because it can
                    // share its DCS session with the member key.
                    if hasRenewedLock {
                        log.error("releasing the leader lock, because the sessions of PostgreSQL have not exited")
                        await leaseKeeper.release(lastLSN: nil)
                    } else {
                        hasRenewedLock = await leaseKeeper.request(.renew(reportingLSN: false)).outcome == .held
                    }
                }
            }
            _ = await result.value(by: now + .milliseconds(areSuspended ? 500 : 100), time: time)
        }
    }

    private func endLease(isolation: isolated any Actor = #isolation) {
        log.error(
            """
            the leader lock is about to expire and PostgreSQL can still commit, suspending its remaining sessions \
            until the DCS responds
            """)
        leaseKeeper.endLeaseWithoutReleasingLock()
        leaseKeeper.record(.fencingUnneeded)
    }

    private func stopImmediately(because reason: String, _ result: StopResult) async {
        // The server might have exited and been started again.
        guard result.resolvedValue == nil else { return }
        log.error("stopping PostgreSQL in immediate mode: \(reason)")
        result.resolve(
            await Result.of { () async throws(JobFailure) in
                try await postmaster.stop(.immediate, by: now + .seconds(1))
            })
    }
}
