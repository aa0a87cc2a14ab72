// The replicas to which a leader with a full volume hands over.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA

@Suite struct EarlyTakeoverTests {
    private func successors(_ replicas: PeerStatus..., isStrict: Bool = false, disconnected: MemberName? = nil)
        -> [MemberName]
    {
        var (cluster, settings) = (Cluster.healthy, ClusterSettings())
        if let disconnected { cluster.change(disconnected) { $0.replicationState = nil } }
        if isStrict {
            (settings.synchronousMode, settings.isSynchronousModeStrict) = (.on, true)
            cluster.sync = SyncState(leader: "alpha", standbys: ["beta"])
        }
        return cluster.readySuccessors(among: replicas, withWALUpTo: LSN(200), settings)
    }

    @Test func `a replica that lags is not ready`() {
        #expect(successors(.standby("beta", at: 199), .standby("gamma", at: 200)) == ["gamma"])
    }

    @Test func `a replica that is not streaming confirms no commits of the successor`() {
        let (beta, gamma) = (PeerStatus.standby("beta", at: 200), PeerStatus.standby("gamma", at: 200))
        #expect(successors(beta, gamma, isStrict: true, disconnected: "gamma").isEmpty)
    }

    @Test func `the standby of a strict pair is not ready`() {
        #expect(successors(.standby("beta", at: 200), isStrict: true).isEmpty)
        #expect(successors(.standby("beta", at: 200), .standby("gamma", at: 200), isStrict: true) == ["beta"])
    }
}
