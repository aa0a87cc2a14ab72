// Derives the deadlines of the running job, the fencer and the watchdog from the lease and the standbys' promises.

import Logging
import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// The parameter `isSuspended` of the methods is true if PostgreSQL has received the signal to suspend.
final class FencingController {
    private let config: ActiveConfiguration
    private let jobs: JobStatus
    private let lease: LeaseStatus
    private let takeoverLists: TakeoverLists
    private let flightRecord: FlightRecordKeeper
    private let leaseGuard: any LeaseGuard
    private let time: any TimeSource
    private let log: Logger

    init(
        config: ActiveConfiguration, jobs: JobStatus, lease: LeaseStatus, takeoverLists: TakeoverLists,
        flightRecord: FlightRecordKeeper, leaseGuard: any LeaseGuard, time: any TimeSource, log: Logger
    ) {
        self.config = config
        self.jobs = jobs
        self.lease = lease
        self.takeoverLists = takeoverLists
        self.flightRecord = flightRecord
        self.leaseGuard = leaseGuard
        self.time = time
        self.log = log
    }

    private var me: MemberName { config.memberName }
    private var now: Moment { time.now }

    /// Updates all deadlines. The running job might be about to promote, and the fencer must be able to act without this agent.
    func leaseDidChange(from previous: LeaderLease, isSuspended: Bool) {
        updateWriteDeadlines(previousLease: previous, isSuspended: isSuspended)
        leaseGuard.setWatchdogDeadline(lease.current.watchdogDeadline.end)
    }

    /// Updates the deadlines after a change to the successors' promises or to the suspension.
    func refreshDeadlines(isSuspended: Bool) { updateWriteDeadlines(previousLease: lease.current, isSuspended: isSuspended) }

    /// Passes the fencer the time at which the agent will suspend PostgreSQL unless the promises are renewed.
    func setFencerSuspensionDeadline() {
        // A time in the past would make the fencer conclude that the host has slept through it.
        let takeover = takeoverLists.allowances.earliestTakeoverTime(from: me)
        leaseGuard.setSuspensionDeadline(takeover.map { max(now, $0 - Heartbeat.suspensionMargin) })
    }

    func clearFencerSuspensionDeadline() { leaseGuard.setSuspensionDeadline(nil) }

    /// Logs and records that the fencer has killed PostgreSQL, if it has done so since the last call.
    func reportFencing() {
        guard let fencing = leaseGuard.takeFencingEvent() else { return }
        let age = now - fencing.at
        log.error(
            "the fencer ended PostgreSQL \(age.preciseDescription) ago (\(fencing.terminatedProcessCount) processes): another member could lead and this agent had not stopped it"
        )
        flightRecord.record(.fenced(processes: fencing.terminatedProcessCount, ago: age))
    }

    /// With asynchronous replication, a primary whose agent has died would acknowledge writes after its successor's promotion.
    /// The successors' promises therefore limit the job and the fencer as the lease does, until PostgreSQL is suspended.
    private func updateWriteDeadlines(previousLease: LeaderLease, isSuspended: Bool) {
        // A promotion rewrites the successor list first.
        let promised = jobs.isPromoting ? nil : takeoverLists.allowances.forSuccessorsKey.writeDeadline(for: me)
        jobs.allowPrimaryRole(until: lease.current.jobDeadline.end.map { min($0, promised ?? $0) })
        guard let limit = lease.current.fencingDeadlineUpdate(since: previousLease, at: now) else { return }
        // A job might start a new postmaster, which is not suspended.
        let staysSuspended = isSuspended && jobs.isIdle
        guard let end = limit.end, let promised, lease.current.watchdogDeadline != .unlimited, !staysSuspended else {
            return leaseGuard.allowWrites(until: limit.end)
        }
        // If the promises have expired, the suspension follows immediately. The fencer then keeps its deadline, which a previous
        // agent process might have set.
        let fencingTime = promised - Heartbeat.fencingMargin
        if fencingTime > now { leaseGuard.allowWrites(until: min(end, fencingTime + Fencing.marginBeforeLeaseExpiry)) }
    }
}
