// Requests a switchover if the leader cannot serve the virtual IP and another member can.

import Logging
import PatroniAPI
import PatroniClusterModel
import PatroniDiagnostics
import PatroniPlatform
import PatroniPorts
import PatroniSupport

struct VirtualIPHandover: Sendable {
    /// How long both the problem and the candidate must last. It is longer than a restart of patroni-vip, and than the
    /// time between the returns of the links after a switch has restarted.
    private static let tolerance = Duration.seconds(10)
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
                let problem = await VirtualIPReport.read(snapshot.virtualIP, time: time)?.outage,
                let candidate = await findCandidate(snapshot)
            {
                due = due ?? time.now + Self.tolerance
                if due.map({ time.now >= $0 }) == true, await requestSwitchover(to: candidate, because: problem) {
                    due = time.now + Self.retryInterval
                }
            } else {
                due = nil
            }
            await time.sleep(until: time.now + .seconds(snapshot.virtualIP == nil ? 10 : 1))
        }
    }

    private func findCandidate(_ snapshot: StatusSnapshot) async -> MemberName? {
        guard !snapshot.settings.isPaused, let cluster = snapshot.cluster else { return nil }
        let request = FailoverRequest(leader: snapshot.name, candidate: nil)
        let check = await HandoverCheck(request, in: cluster, snapshot.settings) {
            await backend.fetchJSON("why", from: $0)
        }
        let candidates = check.candidates.filter { $0.losses.isEmpty && $0.member.replicationState == "streaming" }
        return candidates.map(\.member).max { $0.tags.failoverPriority < $1.tags.failoverPriority }?.name
    }

    /// Returns whether a request was sent.
    private func requestSwitchover(to candidate: MemberName, because problem: String) async -> Bool {
        let me = status.current.name
        guard let cluster = try? await backend.readCluster(), cluster.leaderName == me, cluster.failover == nil,
            cluster.operation == .idle
        else { return false }
        log.warning("switching over to \"\(candidate)\", because \(problem) on this node")
        _ = await backend.writeFailover(FailoverRequest(leader: me, candidate: candidate), ifVersion: nil)
        backend.wakeLoop()
        return true
    }
}
