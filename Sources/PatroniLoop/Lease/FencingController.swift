// Derives the deadlines of the running job, the fencer and the watchdog from the lease and the standbys' promises.

import Logging
import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// Sets the deadlines after which PostgreSQL must not accept writes. In all methods, `isSuspended` is true if
/// PostgreSQL has received the signal to suspend.
final class FencingController {
    private var isAgentExiting = false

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

    /// Passes the changed lease to the running job, the fencer and the watchdog. The job might be about to promote
    /// PostgreSQL, and the fencer must be able to act without this agent.
    func leaseDidChange(from previous: LeaderLease, isSuspended: Bool) {
        updateWriteDeadlines(previousLease: previous, isSuspended: isSuspended)
        leaseGuard.setWatchdogDeadline(lease.current.watchdogDeadline.end)
    }

    /// Updates the deadlines after a change to the successors' promises or to the suspension.
    func refreshDeadlines(isSuspended: Bool) {
        updateWriteDeadlines(previousLease: lease.current, isSuspended: isSuspended)
    }

    /// Passes the fencer the time at which the agent will suspend PostgreSQL unless the promises are renewed.
    /// A server that needs no fencing, such as a replica that holds the leader lock, gets no deadline.
    func setFencerSuspensionDeadline() {
        guard lease.current.fencingDeadline != .unlimited else { return clearFencerSuspensionDeadline() }
        // Never pass a deadline in the past. The fencer would conclude that the host had been frozen and had missed the
        // deadline.
        let takeover = takeoverLists.writeDeadlines.writeDeadline(for: me)
        leaseGuard.setSuspensionDeadline(takeover.map { max(now, $0 - Heartbeat.suspensionMargin) })
    }

    func clearFencerSuspensionDeadline() { leaseGuard.setSuspensionDeadline(nil) }

    /// Whether the fencer's deadline has passed. The agent normally stops PostgreSQL earlier, so it was frozen or starved.
    var hasDeadlinePassed: Bool { leaseGuard.fencerDeadline.map { now >= $0 } ?? false }

    /// Call this method before a shutdown that is not a job.
    func recordAgentExit() {
        isAgentExiting = true
        leaseGuard.setKillDelay(.zero)
    }

    /// Returns true once after the fencer has suspended PostgreSQL.
    func takeFencerSuspension() -> Bool { leaseGuard.takeSuspension() }

    /// Logs and records that the fencer has killed PostgreSQL, if it has done so since the last call.
    func reportFencing() {
        guard let fencing = leaseGuard.takeFencingEvent() else { return }
        let age = now - fencing.at
        log.error(
            """
            the fencer killed PostgreSQL (\(fencing.terminatedProcessCount) processes) \(age.preciseDescription) ago \
            to prevent split-brain: another member could have become the leader, and the agent had not stopped \
            PostgreSQL in time
            """
        )
        flightRecord.record(.fenced(processes: fencing.terminatedProcessCount, ago: age))
    }

    /// Sets the write deadline for the running job and the fencer. Unless PostgreSQL is suspended, writes must stop
    /// when the lease expires or when a successor could take over, whichever is earlier. Without the second limit, an
    /// asynchronous primary whose agent has died would acknowledge writes after its successor's promotion.
    private func updateWriteDeadlines(previousLease: LeaderLease, isSuspended: Bool) {
        // A job or a shutdown would wait for a suspended server.
        defer { leaseGuard.setKillDelay(jobs.leavesServerRunning && !isAgentExiting ? config.settings.ttl : .zero) }
        // The successors' promises do not limit a promotion, because a promotion first rewrites the successor list.
        let promised = jobs.isPromoting ? nil : takeoverLists.writeDeadlines.forSuccessorsKey.writeDeadline(for: me)
        jobs.allowPrimaryRole(until: lease.current.jobDeadline.end.map { min($0, promised ?? $0) })
        guard let limit = lease.current.fencingDeadlineUpdate(since: previousLease, at: now) else { return }
        // A job might start a new postmaster, which is not suspended.
        let staysSuspended = isSuspended && jobs.leavesServerRunning
        guard let end = limit.end, let promised, lease.current.watchdogDeadline != .unlimited, !staysSuspended else {
            return leaseGuard.allowWrites(until: limit.end)
        }
        // If the successors' promises have expired, the agent suspends PostgreSQL immediately after this call. In that
        // case the fencer keeps its existing deadline, which a previous agent process might have set.
        let fencingTime = promised - Heartbeat.fencingMargin
        if fencingTime > now { leaseGuard.allowWrites(until: min(end, fencingTime + Fencing.marginBeforeLeaseExpiry)) }
    }
}
