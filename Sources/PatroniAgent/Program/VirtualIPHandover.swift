// Requests a switchover if the leader cannot serve the virtual IP and another member can.

import Logging
import PatroniAPI
import PatroniClusterModel
import PatroniDiagnostics
import PatroniPlatform
import PatroniPorts
import PatroniSupport

struct VirtualIPHandover: Sendable {
    /// How long the problem must last. It is longer than a restart of patroni-vip or the negotiation of a link.
    static let tolerance = Duration.seconds(10)
    /// The minimum time between two requests, in case the switchover is cancelled.
    private static let retryInterval = Duration.seconds(60)

    let status: StatusHolder
    let backend: any APIBackend
    let time: any TimeSource
    let log: Logger

    func run() async {
        var due: Moment?
        while !Task.isCancelled {
            let snapshot = status.current
            if snapshot.cluster?.leaderName == snapshot.name, snapshot.state == .running,
                let problem = await VirtualIPReport.read(snapshot.virtualIP, time: time)?.outage
            {
                due = due ?? time.now + Self.tolerance
                if due.map({ time.now >= $0 }) == true, await requestSwitchover(because: problem) {
                    due = time.now + Self.retryInterval
                }
            } else {
                due = nil
            }
            await time.sleep(until: time.now + .seconds(snapshot.virtualIP == nil ? 10 : 1))
        }
    }

    /// Returns whether a request was sent.
    private func requestSwitchover(because problem: String) async -> Bool {
        let (me, settings) = (status.current.name, status.current.settings)
        guard !settings.isPaused, let cluster = try? await backend.readCluster(), cluster.leaderName == me,
            cluster.failover == nil, cluster.operation == .idle
        else { return false }
        let check = await HandoverCheck(FailoverRequest(leader: me, candidate: nil), in: cluster, settings) {
            await backend.fetchJSON("why", from: $0)
        }
        let candidates = check.candidates.filter { $0.losses.isEmpty && $0.member.replicationState == "streaming" }
        guard let candidate = candidates.map(\.member).max(by: { $0.tags.failoverPriority < $1.tags.failoverPriority })
        else { return false }
        log.warning("switching over to \"\(candidate.name)\", because \(problem) on this node")
        _ = await backend.writeFailover(FailoverRequest(leader: me, candidate: candidate.name), ifVersion: nil)
        backend.wakeLoop()
        return true
    }
}
