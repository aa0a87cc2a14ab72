// The replicas to which a leader with a full volume hands over.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA

@Suite struct EarlyTakeoverTests {
    private func successors(_ replicas: PeerStatus..., isStrict: Bool = false) -> [MemberName] {
        var (cluster, settings) = (Cluster.healthy, ClusterSettings())
        if isStrict {
            (settings.synchronousMode, settings.isSynchronousModeStrict) = (.on, true)
            cluster.sync = SyncState(leader: "alpha", standbys: ["beta"])
        }
        return cluster.readySuccessors(among: replicas, withWALUpTo: LSN(200), settings)
    }

    @Test func `a replica that lags is not ready`() {
        #expect(successors(.standby("beta", at: 199), .standby("gamma", at: 200)) == ["gamma"])
    }

    @Test func `the standby of a strict pair is not ready`() {
        #expect(successors(.standby("beta", at: 200), isStrict: true).isEmpty)
        #expect(successors(.standby("beta", at: 200), .standby("gamma", at: 200), isStrict: true) == ["beta"])
    }
}
