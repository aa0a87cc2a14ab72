// Starts cluster operations, and the faults that are aimed at them.

import PatroniClusterModel
import PatroniSupport

extension SimulationWorld {
    func startOperation(_ kind: ClusterOperation.Kind, on host: Int) {
        let driver = OperationDriver(on: host, in: self)
        Task { @Sendable in await driver.run(kind) }
    }

    func abortOperation() {
        let driver = OperationDriver(on: members.count - 1, in: self)
        Task { @Sendable in await driver.abort() }
    }

    /// Counts a step of an operation, and starts the faults that are waiting for it.
    func recordOperationStep() {
        statistics.operationSteps += 1
        fireTriggers(.operationStep(statistics.operationSteps))
    }

    func killCommands() { for process in commandProcesses where !process.isDead { process.die(at: now) } }

    func setCommandsFrozen(_ isFrozen: Bool) {
        for process in commandProcesses where !process.isDead {
            if isFrozen { process.isFrozen = true } else { process.thaw() }
        }
    }

    /// Restores the DCS from its backup as soon as every agent has read the current state. An agent cannot detect the
    /// loss of a change that it has never read.
    func rollBackDCS() {
        guard now + .seconds(30) < startMoment + plan.faultsEnd, let backup = dcsFaults.backup else { return }
        let current = dcs.cluster
        guard activeFaults == 0, current.leaderName != nil, current.failover == nil,
            members.allSatisfy({ member in
                guard let process = member.agentProcess, let seen = process.lastObservedCluster else { return false }
                return !member.wasInMaintenanceMode && !process.isShutdownRequested
                    && seen.leaderName == current.leaderName && seen.sync.version == current.sync.version
                    && seen.newestReservedTimeline == current.newestReservedTimeline
                    && seen.restore == current.restore && seen.upgrade == current.upgrade
            })
        else { return schedule(after: .milliseconds(300)) { self.rollBackDCS() } }
        trace.log(now, .fault, "the DCS is restored from its backup")
        statistics.dcsRollbacks += 1
        setDCSOutage(isOn: true, renewsSessions: true)
        dcs.restore(backup)
        invariantChecker.dcsWasRestored()
        setDCSOutage(isOn: false, renewsSessions: true)
    }
}
