// The DCS is restored from a backup, or re-created empty, while the agents keep running.

import PatroniClusterModel
import PatroniSupport

struct DCSRestore: Hashable {
    /// Whether the DCS is re-created without any key.
    var isEmpty = false
    /// How long the DCS is unavailable before the restore.
    var outage = Duration.zero
    /// If set, the leader's host fails this long after the restore.
    var leaderFailsAfter: Duration?
}

extension SimulationWorld {
    /// The period after a DCS restore during which the primary must not be demoted (invariant 11), unless another fault
    /// occurs.
    private static let stabilityPeriodAfterDCSRestore = Duration.seconds(20)

    /// Waits until the cluster is healthy and then restores the DCS. The wait is necessary because agents detect a
    /// restore by comparing the DCS with their previous read. An agent that was down or isolated until the restore
    /// cannot detect it.
    func restoreDCS(_ restore: DCSRestore) {
        guard now + restore.outage + .seconds(45) < startMoment + plan.faultsEnd, let backup = dcsFaults.backup else {
            return
        }
        guard activeFaults == 0, ClusterHealth.problem(in: self) == nil, dcs.cluster.failover == nil,
            members.allSatisfy({
                !$0.wasInMaintenanceMode && $0.agentProcess?.operatorJobCount == 0
                    && $0.agentProcess?.isShutdownRequested == false
            })
        else { return schedule(after: .seconds(5)) { self.restoreDCS(restore) } }
        let before = faultAndCommandCount
        setDCSOutage(isOn: true, renewsSessions: true)
        schedule(after: restore.outage) {
            if self.faultAndCommandCount == before {
                self.replaceDCS(with: restore.isEmpty ? ModelDCS() : backup, restore)
            }
            self.setDCSOutage(isOn: false, renewsSessions: true)
        }
    }

    private var faultAndCommandCount: Int { statistics.faults + statistics.operatorCommandCount }

    private func replaceDCS(with backup: ModelDCS, _ restore: DCSRestore) {
        trace.log(now, .fault, restore.isEmpty ? "the DCS is re-created empty" : "the DCS is restored from its backup")
        if restore.outage == .zero { expectPrimaryToStay() }
        dcs.restore(backup)
        invariantChecker.dcsWasRestored()
        guard let delay = restore.leaderFailsAfter else { return }
        let links = [
            FaultChain.Link(.oneWayPartition(from: 0, to: 1), for: .seconds(40)),
            FaultChain.Link(.nodeCrash(0), after: .milliseconds(500), for: .seconds(90)),
        ]
        schedule(after: delay) { self.begin(FaultChain(start: .zero, links: links)) }
    }

    /// Invariant 11: a restore of the DCS does not demote a healthy primary.
    private func expectPrimaryToStay() {
        guard let name = dcs.cluster.leaderName, let primary = postgresServers.server(named: name) else { return }
        let (before, starts) = (faultAndCommandCount, postgresServers[primary].startCount)
        schedule(after: Self.stabilityPeriodAfterDCSRestore) {
            self.postgresServers.advance(to: self.now)
            let hasStayed =
                self.dcs.cluster.leaderName == name && self.postgresServers.acceptsWrites(on: primary)
                && self.postgresServers[primary].startCount == starts
            if self.faultAndCommandCount == before, !hasStayed {
                self.recordViolation(
                    .primarySurvivesDCSRestore, "the restore of the DCS has demoted the healthy primary \(name)")
            }
        }
    }
}
