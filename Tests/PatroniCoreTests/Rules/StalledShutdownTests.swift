// A leader abandons a shutdown on stalled storage only for a replica that can take over.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA

@Suite("Stalled shutdown") struct StalledShutdownTests {
    private static let exiting = NotAnsweringTests.sealing.with { $0.isAgentShuttingDown = true }

    private static func isAbandoned(
        _ observation: Observation, peers: [PeerStatus] = [.standby("beta"), .standby("gamma")],
        storage: [MemberName: Bool] = ["beta": true, "gamma": true]
    ) -> Bool {
        var facts = CycleFacts()
        (facts.peers, facts.storageOfPeers) = (peers, storage)
        return Situation(observation, RuleState(), facts).shouldAbandonStalledShutdown
    }

    @Test func `an exiting agent releases the lock unless the replicas have stalled too`() {
        #expect(Self.isAbandoned(Self.exiting))
        #expect(Self.isAbandoned(Self.exiting, storage: [:]))
        #expect(!Self.isAbandoned(Self.exiting, storage: ["beta": false, "gamma": false]))
    }

    @Test func `the lock is released before the checkpoint only if the winner has all WAL`() {
        func hasSuccessor(_ peers: PeerStatus...) -> Bool {
            var facts = CycleFacts()
            facts.peers = peers
            return Situation(Self.exiting, RuleState(), facts).hasSuccessor(withWALUpTo: LSN(200))
        }
        #expect(hasSuccessor(.standby("beta", at: 199), .standby("gamma", at: 200)))
        #expect(!hasSuccessor(.standby("beta", at: 199), .silent("gamma")))
        #expect(!hasSuccessor(.silent("beta"), .silent("gamma")))
    }

    @Test func `the lock is released before the checkpoint only if the winner can commit`() {
        func hasSuccessor(_ observation: Observation, gamma: PeerStatus, storage: [MemberName: Bool] = [:]) -> Bool {
            var facts = CycleFacts()
            (facts.peers, facts.storageOfPeers) = ([.standby("beta", at: 200), gamma], storage)
            return Situation(observation, RuleState(), facts).hasSuccessor(withWALUpTo: LSN(200))
        }
        let strict = NotAnsweringTests.synchronous.settings { $0.isSynchronousModeStrict = true }
        #expect(hasSuccessor(strict, gamma: .standby("gamma")))
        #expect(!hasSuccessor(strict, gamma: .silent("gamma")))
        #expect(hasSuccessor(NotAnsweringTests.synchronous, gamma: .silent("gamma")))
        #expect(!hasSuccessor(NotAnsweringTests.synchronous, gamma: .silent("gamma"), storage: ["beta": false]))
    }

    @Test func `a replica that lags too far to be elected is not a successor`() {
        #expect(!Self.isAbandoned(Self.exiting.cluster { $0.status.leaderLSN = LSN(1 << 30) }))
    }

    @Test func `an asynchronous restart is abandoned only for a manual failover`() {
        #expect(!Self.isAbandoned(NotAnsweringTests.sealing))
        #expect(Self.isAbandoned(NotAnsweringTests.sealing.asked(.failover(to: "beta"))))
    }

    @Test func `a restart with quorum commit is abandoned only if enough voters respond`() {
        #expect(Self.isAbandoned(NotAnsweringTests.quorum))
        #expect(!Self.isAbandoned(NotAnsweringTests.quorum, peers: [.standby("beta"), .silent("gamma")]))
    }
}
