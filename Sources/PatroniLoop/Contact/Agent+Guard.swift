// What the agent tells the fencer and the watchdog about the lease, and what it learns from the fencer.

import Logging
import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension Agent {
    /// Passes every change of the lease on at once: to the running task, which may be about to promote, and to the fencer, which
    /// ends PostgreSQL when this agent can't.
    func passOn(_ old: LeaderLease) {
        if lease.claim != old.claim {
            parts.witness?.believes(in: lease.claim)
            // After a standstill the answer to a renewal can revive a lease that was over, and with it the right to write, which the
            // standbys' promises limit.
            stayInTouch()
        }
        limitWrites(since: old)
        parts.leaseGuard.leads(until: lease.alarm.end)
    }

    /// Where commits don't wait, a primary without an agent would acknowledge writes beside its successor. So the promises of the
    /// successors limit task and fencer as the lease does, until the agent has held PostgreSQL.
    func limitWrites(since old: LeaderLease) {
        // A promotion writes the list anew before anything else.
        let promised = job?.job == .promote ? nil : contact.allowance.successors.end(of: me)
        jobs.limitPrimary(until: lease.limitForTasks.end.map { min($0, promised ?? $0) })
        guard let news = lease.news(since: old, at: now) else { return }
        // A job may start a postmaster that has received no order.
        let isHeld = contact.hold.isOrdered && !jobs.isUnderway(.orderToServer) && job == nil
        guard let end = news.end, let promised, lease.alarm != .unlimited, !isHeld else {
            return parts.leaseGuard.allowWrites(until: news.end)
        }
        // Without promises the fencer keeps its deadline, which may be an earlier agent's: the hold follows at once.
        let strike = promised - Heartbeat.fencingMargin
        if strike > now { parts.leaseGuard.allowWrites(until: min(end, strike + Fencing.margin)) }
    }

    /// Tells the lease what PostgreSQL does now. The turn may not know it yet: a silent store can hold it up for long.
    func tellLease(_ look: ServerLook) {
        // A standby with a promotion request can open as a primary at any moment, so the fencer's deadline must stay.
        let status = look.hasPromotionRequest && look.status.running != nil ? .starting : look.status
        if look.isSuspended { contact.hold.inherit(at: now) }
        if status == .stopped { contact.hold.serverEnded() }
        let isStopping = job?.job.isDemotion == true
        // A primary that has crashed is started again as a primary.
        let comesBack = memory.role == .primary && !isStopping && !hasEnded
        let mayWrite = status == .stopped ? comesBack : status.isPrimary || !settings.isStandbyCluster
        lease.look(at: status, mayWrite: mayWrite, isStopping: isStopping)
    }

    /// An agent that stood still learns here what the fencer has done meanwhile.
    func hearFromGuard() {
        guard let strike = parts.leaseGuard.newStrike() else { return }
        let ago = now - strike.at
        log.error(
            "the fencer ended PostgreSQL \(ago.words) ago (\(strike.processes) processes): another member could lead and this agent had not stopped it"
        )
        record(.fenced(processes: strike.processes, ago: ago))
    }
}
