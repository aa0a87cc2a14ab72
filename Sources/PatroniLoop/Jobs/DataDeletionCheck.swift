// Verifies that another copy of the data exists before this member's data directory is deleted.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class DataDeletionCheck {
    private let config: ActiveConfiguration
    private let lease: LeaseStatus
    private let dcs: any DCSClient
    private let monitor: any ServerMonitoring
    private let time: any TimeSource

    init(
        config: ActiveConfiguration, lease: LeaseStatus, dcs: any DCSClient, monitor: any ServerMonitoring,
        time: any TimeSource
    ) {
        self.config = config
        self.lease = lease
        self.dcs = dcs
        self.monitor = monitor
        self.time = time
    }

    private var me: MemberName { config.memberName }
    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    /// Returns nil if the data can be deleted and cloned from `source`, or the reason why it must be kept.
    func reasonToKeepData(cloningFrom source: CloneSource) async -> String? {
        await deletionObstacle(cloningFrom: source).map { "not removing the data directory: \($0)" }
    }

    /// Returns why the data must not be deleted for a clone from `source`, or nil. The DCS is read again, because the
    /// leader might have failed since the rules decided, and this member might be its successor. This member might even
    /// hold the leader lock already, through a request whose response was lost.
    private func deletionObstacle(cloningFrom source: CloneSource) async -> String? {
        let sourceName: MemberName
        switch source {
        case .remote:
            do throws(JobFailure) { _ = try settings.requireRemoteSource() } catch { return error.explanation }
            return nil
        case .backup: return "the cluster has no leader"
        case .leader(let name), .replica(let name): sourceName = name
        }
        if lease.current.hasPendingLockRequest { return "this member is trying to acquire the leader lock" }
        let state: Cluster
        do throws(DCSError) { state = try await dcs.readLatestCluster(by: lease.dcsRequestDeadline()) } catch {
            return "could not read the current leader from the DCS: \(error)"
        }
        guard let leader = state.leader?.name else { return "the cluster has no leader" }
        if leader == me { return "this member is the leader" }
        if state.sync.leader?.matches(me) == true {
            return """
                the /sync key still shows this member as the leader, so "\(leader)" might not have completed its \
                takeover
                """
        }
        guard let member = state.member(sourceName) else {
            return "source member \"\(sourceName)\" is no longer registered in the DCS"
        }
        let isAlive = await monitor.isReachable(member, by: now + Timeouts.query)
        return isAlive ? nil : "source member \"\(sourceName)\" is not responding"
    }
}
