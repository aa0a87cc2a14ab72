// The safety and the progress of a synchronous sealed failover, in every cluster of up to four members.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSupport

@Suite("Sealed election properties") struct SealedElectionPropertyTests {
    @Test func `a sample of the clusters has them`() {
        var random = SeededRandom(seed: 1)
        let samples = (0..<1500).map { _ in ClusterSpace.sealedFailover.sample(&random) }
        #expect(samples.compactMap(\.sealedFailoverViolation).first == nil)
    }
}

extension ExhaustiveElectionTests {
    @Test func `every sealed failover has the properties`() {
        var (count, violation) = (0, String?.none)
        ClusterSpace.sealedFailover.forEach { cluster in
            (count, violation) = (count + 1, cluster.sealedFailoverViolation)
            return violation == nil
        }
        print("\(ClusterSpace.sealedFailover): \(count) clusters")
        #expect(violation == nil)
    }
}

extension SmallCluster {
    private static let syncVersion = KeyVersion(5)

    fileprivate var sealedFailoverViolation: String? {
        let (sealed, cluster) = (standbys.filter(\.hasSealed), clusterWithSeals)
        // An unsealed standby can confirm any further commit.
        let safe = sealed.filter { node in
            node.obstacle == .none && sealed.count(where: { $0.lsn <= node.lsn }) > quorum
                && LSN(node.lsn).lag(behind: LSN(Self.lastReportedLSN)) <= ClusterSettings().maximumLagOnFailover
        }
        let early = sealed.filter { takesOver($0, in: cluster, yielded: .zero) }
        let late = sealed.filter { takesOver($0, in: cluster, yielded: .seconds(3600)) }
        // A standby that has reported the failure is about to seal.
        let mostPendingWAL = standbys.filter { !$0.hasSealed && $0.server == .replica }.map(\.lsn).max() ?? 0
        let property: String? =
            if !Set((early + late).map(\.name)).isSubset(of: safe.map(\.name)) {
                "safety"
            } else if early.count > 1 {
                "agreement"
            } else if !safe.isEmpty, late.isEmpty || early.isEmpty && safe.contains(where: { $0.lsn >= mostPendingWAL })
            {
                "progress"
            } else if let winner = early.first,
                mostPendingWAL > winner.lsn || safe.contains(where: { $0.lsn > winner.lsn })
            {
                "the most WAL"
            } else {
                nil
            }
        return property.map { "\($0): \(self)" }
    }

    private var clusterWithSeals: Cluster {
        var cluster = cluster
        (cluster.leader, cluster.sync.version) = (Leader(name: nodes[0].name), Self.syncVersion)
        for node in nodes where node.server == .replica {
            cluster.change(node.name) {
                $0.sealedFailoverStatus = SealedFailoverStatus(
                    unreachableLeader: nodes[0].name, sealedTakeoverListVersion: node.hasSealed ? Self.syncVersion : nil
                )
                $0.sealedFailoverStatus?.hasWatchdogFailed = node.obstacle == .watchdog
            }
        }
        return cluster
    }

    private func takesOver(_ node: Node, in cluster: Cluster, yielded: Duration) -> Bool {
        let unsealed = situation(of: node, in: cluster, yielded: yielded)
        var observation = unsealed.observation
        observation.sealedFailover.seal = Seal(leader: nodes[0].name, takeoverListVersion: Self.syncVersion)
        observation.sealedFailover.isSealed = true
        let verdict = SealedFailover.table.firstMatchingVerdict(
            for: Situation(observation, unsealed.ruleState, CycleFacts()))
        if case .act(.takeOverInSealedFailover, _)? = verdict?.decision { return true }
        return false
    }
}
