// Reports the result of an HA cycle in the log and in the flight record.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class CycleReporter {
    /// The reason with which the last cycle ended.
    private(set) var lastReason: Reason?
    private var filter = CycleLogFilter()
    private var isQueryingPeers = false

    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let flightRecord: FlightRecordKeeper
    private let rateLimiter: CycleRateLimiter
    private let peers: any PeerClient
    private let time: any TimeSource
    private let log: Logger

    init(
        config: ActiveConfiguration, cluster: ClusterCache, flightRecord: FlightRecordKeeper,
        rateLimiter: CycleRateLimiter, peers: any PeerClient, time: any TimeSource, log: Logger
    ) {
        self.config = config
        self.cluster = cluster
        self.flightRecord = flightRecord
        self.rateLimiter = rateLimiter
        self.peers = peers
        self.time = time
        self.log = log
    }

    private var me: MemberName { config.memberName }
    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    /// Logs the result of a cycle in Patroni's format (HA-007).
    func logResult(_ reason: Reason) {
        lastReason = reason
        let line = (settings.isPaused ? "PAUSE: " : "") + reason.logLine(for: me)
        // At debug level, repeated lines are logged too.
        let deduplicates = config.local.log.deduplicatesHACycleLogLines && log.logLevel == .info
        guard
            filter.recordIfShouldLog(
                line, isRoutine: reason.isLoggedAsNoAction, at: now, loopWait: settings.loopWait,
                deduplicates: deduplicates)
        else { return }
        // The lock owner is not logged while the cluster is stable (HA-345).
        if !reason.isLoggedAsNoAction {
            log.info("Lock owner: \(cluster.current?.leader?.name.text ?? "None"); I am \(me)")
        }
        log.log(level: reason.isWarning ? .warning : .info, "\(line)")
    }

    /// Adds a finished cycle to the flight record, unless the cycle changed nothing.
    func record(
        _ record: CycleRecord, of cycle: DecisionCycle, endedWith reason: Reason,
        isolation: isolated any Actor = #isolation
    ) {
        var record = record
        record.took = now - record.began
        let hasChanges = flightRecord.recordCycle(record, role: cycle.ruleState.role)
        let peerStates = cluster.current?.members.filter { $0.name != me }.map(\.state) ?? []
        if let warning = rateLimiter.recordCycle(
            startedAt: record.began, hasChanges: hasChanges, peerStates: peerStates)
        {
            log.warning("\(warning)")
        }
        reportWhyNoLeader(in: cycle, endedWith: reason)
    }

    /// While the cluster has no leader, reports why each member cannot be promoted.
    private func reportWhyNoLeader(
        in cycle: DecisionCycle, endedWith reason: Reason, isolation: isolated any Actor = #isolation
    ) {
        if case .cluster(let state) = cycle.observation.dcs, !state.isLeaderLockFree {
            return flightRecord.recordElectionReport(nil)
        }
        let situation = Situation(cycle.observation, cycle.ruleState, cycle.facts)
        guard let report = ElectionReport(situation, end: reason) else { return flightRecord.recordElectionReport(nil) }
        if cycle.facts.peers != nil { return flightRecord.recordElectionReport(report) }
        // The report needs the other members' status. The rules did not fetch it in this cycle, so fetch it now.
        guard !isQueryingPeers, flightRecord.beginPeerQueryIfDue(for: report) else { return }
        isQueryingPeers = true
        Task {
            _ = isolation
            let statuses = await peers.status(of: situation.otherMembers, by: now + .seconds(2))
            isQueryingPeers = false
            guard cluster.current?.isLeaderLockFree == true else { return }
            flightRecord.recordElectionReport(ElectionReport(situation, end: reason, peers: statuses))
        }
    }
}
