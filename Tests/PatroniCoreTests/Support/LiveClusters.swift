// Live clusters for questions about the future: alpha leads, beta and gamma stream, and all of them answer.

@testable import PatroniAssessment
@testable import PatroniClusterModel
@testable import PatroniDiagnostics
@testable import PatroniSupport

extension LiveCluster {
    static var healthy: LiveCluster { make(.healthy, ClusterSettings()) }

    /// Commits wait for one of them; sealed failover is possible.
    static func synchronous(_ mode: SynchronousMode = .on, _ standbys: [MemberName] = ["beta"]) -> LiveCluster {
        var cluster = Cluster.healthy
        for index in cluster.members.indices { cluster.members[index].sealedFailoverStatus = SealedFailoverStatus() }
        cluster.sync = SyncState(
            leader: "alpha", quorum: mode == .quorum ? standbys.count - 1 : 0, standbys: standbys,
            version: KeyVersion(5))
        var settings = ClusterSettings()
        (settings.synchronousMode, settings.sealedFailoverSilence) = (mode, .seconds(2))
        return make(cluster, settings)
    }

    private static func make(_ cluster: Cluster, _ settings: ClusterSettings) -> LiveCluster {
        LiveCluster(
            cluster: cluster, settings: settings, wallTime: .noon,
            reports: [
                "alpha": MemberReport(server: .primary(LSN(100))),
                "beta": MemberReport(server: .standby(LSN(100), isStreaming: true)),
                "gamma": MemberReport(server: .standby(LSN(100), isStreaming: true)),
            ])
    }

    func with(_ change: (inout LiveCluster) -> Void) -> LiveCluster {
        var copy = self
        change(&copy)
        return copy
    }

    func settings(_ change: (inout ClusterSettings) -> Void) -> LiveCluster {
        with { live in
            change(&live.settings)
            live.minimumLeaderLockLifetime = live.settings.ttl
        }
    }

    func tagged(_ name: MemberName, _ key: String, _ value: JSON = true) -> LiveCluster {
        with { live in live.cluster.change(name) { $0.tags.values[key] = value } }
    }

    func silent(_ name: MemberName) -> LiveCluster { with { $0.reports[name] = nil } }
}
