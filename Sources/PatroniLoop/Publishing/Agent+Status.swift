// The snapshot that health checks read, taken after every change to it.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension Agent {
    /// Health checks never ask the agent; they read the last snapshot.
    func publishStatusBoard() { parts.status.publish(snapshot) }

    private var snapshot: StatusSnapshot {
        let control: ControlData? = if case .holds(let control) = look.directory { control } else { nil }
        var leaderUntil: Moment?
        if case .held(let until) = lease.claim { leaderUntil = until }
        var snapshot = StatusSnapshot(
            name: me, scope: local.scope, version: PatroniVersion.text, state: state, role: role,
            server: told(look.status), serverSeen: serverSight.lookedAt, sharedTimeline: sharedTimeline,
            systemIdentifier: control?.systemIdentifier,
            pendingRestartReason: look.pendingRestart.isEmpty ? nil : look.pendingRestart,
            scheduledRestart: requests.scheduledRestart, cluster: cluster, settings: settings,
            dcsLastSeen: storeSight.lastSeen?.secondsSince1970 ?? 0, failsafeMembers: contact.failsafe.published,
            failsafeUntil: [lease.agreedUntil, lease.promise?.until].compactMap { $0 }.max(),
            tags: Tags(local.tags.published),
            leaderUntil: leaderUntil,
            nextTurn: pace.lastTurn + settings.loopWait, hasWatchdogFailed: parts.leaseGuard.defect != nil)
        snapshot.program = .own
        snapshot.conditions = look.conditions
        snapshot.slotProblems = look.slotProblems
        snapshot.sealing = contact.counts
        // The leader's own key in this view of the DCS is up to two cycles old.
        if let names = contact.heartbeatFailures.names, let own = cluster?.members.firstIndex(where: { $0.name == me })
        {
            snapshot.cluster?.members[own].sealing?.unanswered = names
        }
        snapshot.neighbours = contact.citus.neighbours
        snapshot.failsafeLeader = lease.promise?.leader
        snapshot.duplicateWarning = duplicateWarning
        snapshot.loss = journal.loss
        snapshot.lastCluster = storeSight.lastClusterWithLeader
        let backlog = parts.host.logBacklog
        (snapshot.logQueueSize, snapshot.logRecordsLost) = (backlog.waiting, backlog.lost)
        return snapshot
    }
}
