// Requests a switchover if the leader cannot serve the virtual IP and another member can.

import Logging
import PatroniAPI
import PatroniAssessment
import PatroniClusterModel
import PatroniDiagnostics
import PatroniPlatform
import PatroniPorts
import PatroniSupport

struct VirtualIPHandover: Sendable {
    /// Decides when a switchover is requested.
    struct Schedule {
        /// How long both the problem and the candidate must last. It is longer than a restart of patroni-vip, and than
        /// the time between the returns of the links after a switch has restarted.
        private static let tolerance = Duration.seconds(10)
        /// The minimum time between two requests, in case the switchover is cancelled.
        private static let retryInterval = Duration.seconds(60)

        private var neededSince: Moment?
        private var lastRequest: Moment?

        mutating func record(isNeeded: Bool, at now: Moment) { neededSince = isNeeded ? neededSince ?? now : nil }
        mutating func recordRequest(at now: Moment) { lastRequest = now }

        func isDue(at now: Moment) -> Bool {
            neededSince.map { now - $0 >= Self.tolerance } == true
                && lastRequest.map { now - $0 >= Self.retryInterval } != false
        }
    }

    let status: StatusHolder
    let backend: any APIBackend
    let time: any TimeSource
    let log: Logger

    func run() async {
        var schedule = Schedule()
        while !Task.isCancelled {
            let snapshot = status.current
            if snapshot.cluster?.leaderName == snapshot.name, snapshot.state == .running,
                let problem = await VirtualIPReport.read(snapshot.virtualIP, time: time)?.outage,
                let candidate = await findCandidate(snapshot)
            {
                schedule.record(isNeeded: true, at: time.now)
                if schedule.isDue(at: time.now), await requestSwitchover(to: candidate, because: problem) {
                    schedule.recordRequest(at: time.now)
                }
            } else {
                schedule.record(isNeeded: false, at: time.now)
            }
            await time.sleep(until: time.now + .seconds(snapshot.virtualIP == nil ? 10 : 1))
        }
    }

    private func findCandidate(_ snapshot: StatusSnapshot) async -> MemberName? {
        guard !snapshot.settings.isPaused, let cluster = snapshot.cluster else { return nil }
        let request = FailoverRequest(leader: snapshot.name, candidate: nil)
        let check = await HandoverCheck(request, in: cluster, snapshot.settings) {
            await backend.fetchJSON(HandoverCheck.endpoint, from: $0)
        }
        let candidates = check.candidates.filter { $0.losses.isEmpty && $0.member.replicationState == "streaming" }
        return candidates.map(\.member).max { $0.tags.failoverPriority < $1.tags.failoverPriority }?.name
    }

    /// Returns whether a request was sent.
    private func requestSwitchover(to candidate: MemberName, because problem: String) async -> Bool {
        let me = status.current.name
        guard let cluster = try? await backend.readCluster(), cluster.leaderName == me, cluster.failover == nil,
            cluster.operation == .idle, cluster.configuration?.values["pause"].flatMap(Tags.parseBoolean) != true
        else { return false }
        log.warning("switching over to \"\(candidate)\", because \(problem) on this node")
        _ = await backend.writeFailover(FailoverRequest(leader: me, candidate: candidate), ifVersion: nil)
        backend.wakeLoop()
        return true
    }
}
