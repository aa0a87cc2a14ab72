// The properties that every election must have, checked against definitions that use none of the election's code.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSupport

@Suite("Election properties") struct ElectionPropertyTests {
    @Test(arguments: ClusterSpace.all) func `a sample of each space has them`(_ space: ClusterSpace) {
        var random = SeededRandom(seed: 1)
        #expect((0..<1500).compactMap { _ in space.sample(&random).violation }.first == nil)
    }

    @Test func `clusters with random attributes have them`() {
        var random = SeededRandom(seed: 1)
        #expect((0..<8000).compactMap { _ in ClusterSpace.random(&random).violation }.first == nil)
    }
}

@Suite("Exhaustive election") struct ExhaustiveElectionTests {
    @Test(arguments: ClusterSpace.all) func `every cluster has the properties`(_ space: ClusterSpace) {
        var (count, violation) = (0, String?.none)
        space.forEach { cluster in
            (count, violation) = (count + 1, cluster.violation)
            return violation == nil
        }
        print("\(space): \(count) clusters")
        #expect(violation == nil)
    }
}

extension SmallCluster {
    private static let afterAllWaits = Duration.seconds(3600)

    private var replicas: [Node] { nodes.filter { $0.server == .replica } }

    /// Describes the first property that this cluster's election lacks.
    fileprivate var violation: String? { violatedProperty.map { "\($0): \(self)" } }

    private var violatedProperty: String? {
        let cluster = cluster
        guard let observer = replicas.first else { return nil }
        var rankings: Set<[MemberName]> = []
        var hasPromotion = false
        for node in replicas where !node.runsPatroni {
            let early = situation(of: node, in: cluster).election
            let late = situation(of: node, in: cluster, yielded: Self.afterAllWaits).election
            rankings.insert(early.ranking.map(\.name))
            let takesLock = (
                early: early.reason(against: early.own) == nil, late: late.reason(against: late.own) == nil
            )
            if takesLock.early || takesLock.late, !isSafe(node) { return "safety of \(node.name)" }
            if takesLock.early, node.privateFact == .failedPromotion, node.name != manualChoice {
                return "\(node.name) repeats a failed promotion"
            }
            if takesLock.early, let better = betterCopy(than: node) { return "\(node.name) loses WAL of \(better)" }
            if early.winner == node.name, !takesLock.early { return "the winner \(node.name) waits" }
            hasPromotion = hasPromotion || takesLock.late
        }
        if nodes.contains(where: { $0.privateFact != .none }) {
            return !hasPromotion && replicas.contains(where: isEvidentlyPromotable) ? "progress" : nil
        }
        if rankings.count > 1 { return "agreement" }
        if nodes.contains(where: \.runsPatroni) {
            let hasDeadlock = !hasPromotion && !replicas.contains { $0.runsPatroni && patroniTakesLock($0, cluster) }
            var unmixed = self
            for index in nodes.indices { unmixed.nodes[index].runsPatroni = true }
            let isPossible = replicas.contains { isEvidentlyPromotable($0) && unmixed.patroniTakesLock($0, cluster) }
            return hasDeadlock && isPossible ? "progress with Patroni" : nil
        }
        if !hasPromotion, replicas.contains(where: isEvidentlyPromotable) { return "progress" }
        let outcome = situation(of: observer, in: cluster).election.outcome
        if !isSymmetric(outcome) { return "symmetry" }
        let larger = with(nodes + [Node(server: .cloning, listing: .unlisted)])
        if larger.situation(of: observer, in: larger.cluster).election.outcome != outcome { return "indifference" }
        return rulesAgreeWithElection(for: observer, cluster) ? nil : "the rules differ from the election"
    }

    // MARK: Safety

    private func isSafe(_ node: Node) -> Bool {
        if node.obstacle == .watchdog || node.obstacle == .noFailoverTag && !isReturning(node) { return false }
        if node.name == manualChoice { return true }
        if node.obstacle == .missingFromFailsafeKey || nodes.contains(where: { $0.server == .primary }) {
            return false
        }
        // The members of a standby cluster acknowledge no commits, and get any missing WAL from the source.
        if isStandbyCluster, request == .switchoverToSecond, node.name == nodes[1].name { return true }
        let isSyncLeader = mode != .asynchronous && node.name == nodes[0].name && !isClone(node)
        // With quorum commit, a promotion keeps the voters, and the leader can fail before any replica has followed it.
        let isKeptVoter =
            ![.asynchronous, .synchronous].contains(mode) && node.listing != .unlisted && !isClone(node)
            && replicas.allSatisfy { $0.reportedTimeline < Self.recordedTimeline }
        if node.reportedTimeline < Self.recordedTimeline, !isSyncLeader, !isKeptVoter, !allowsOlderTimeline,
            !isStandbyCluster
        {
            return false
        }
        if node.lsn == Self.lsns[0], !isSyncLeader, !isReturning(node) { return false }
        let hasBetterCopy = (mode == .asynchronous ? nodes : standbys).contains {
            $0.server == .replica && $0.obstacle == .none && $0.reportedTimeline == node.reportedTimeline
                && $0.lsn > node.lsn
        }
        if node.lsn == Self.lsns[0], hasBetterCopy { return false }
        return hasEverySynchronousCommit(node) || ([nodes[0]] + standbys).allSatisfy(isClone)
    }

    private func isReturning(_ node: Node) -> Bool { node.isReturning && !isClone(node) }

    /// A commit is acknowledged if the leader and all but `quorum` standbys have it. Assumes the worst about each copy that
    /// cannot be compared with the node's.
    private func hasEverySynchronousCommit(_ node: Node) -> Bool {
        func mightHaveMore(_ other: Node) -> Bool {
            other.server != .replica || isClone(other) || other.reportedTimeline > node.reportedTimeline
                || other.lsn > node.lsn
        }
        if mode == .asynchronous || !mightHaveMore(nodes[0]) { return true }
        return standbys.count(where: mightHaveMore) < standbys.count - quorum
    }

    /// With asynchronous replication and no request, waiting would save the commits of a promotable replica that is ahead.
    private func betterCopy(than node: Node) -> MemberName? {
        guard mode == .asynchronous, request == .none, !hasDCSLostChanges else { return nil }
        return replicas.first {
            $0.lsn > node.lsn && isEvidentlyPromotable($0) && (isStandbyCluster || $0.timeline == Self.recordedTimeline)
        }?.name
    }

    // MARK: Progress

    /// Whether the node is safe, and nothing casts doubt on the DCS keys or on its data.
    private func isEvidentlyPromotable(_ node: Node) -> Bool {
        let allowsAnyTimeline = isStandbyCluster || allowsOlderTimeline && mode == .asynchronous && !hasDCSLostChanges
        guard node.obstacle == .none, node.lsn != Self.lsns[0], !isClone(node), !node.isRebuilding,
            ![.failedPromotion, .conflictingTimeline, .restoredWithoutLeader].contains(node.privateFact),
            !nodes.contains(where: { $0.server == .primary }),
            allowsAnyTimeline
                || node.timeline == Self.recordedTimeline && nodes.allSatisfy({ $0.timeline <= node.timeline })
        else { return false }
        if mode == .synchronous, node.listing == .unlisted, node.name != nodes[0].name { return false }
        // A leader on an older timeline might have been promoted after the recorded one.
        var doubting = self
        if nodes[0].reportedTimeline < node.timeline { doubting.nodes[0].server = .unreachable }
        return doubting.hasEverySynchronousCommit(node)
    }

    /// Patroni's election, according to HA-093 to HA-102, with the statuses that the members report to it.
    private func patroniTakesLock(_ node: Node, _ cluster: Cluster) -> Bool {
        let isListed = { (other: Node) in cluster.sync.contains(other.name) }
        guard node.obstacle == .none, mode != .synchronous || isListed(node) else { return false }
        let competitors = replicas.filter { other in
            let withdraws = PromotionEligibility(cluster, settings).mustWithdraw(
                other.name, at: LSN(other.lsn), on: Timeline(other.timeline), isUnconfirmedClone: false)
            return other.name != node.name && other.obstacle == .none && (other.runsPatroni || !withdraws)
                && (mode != .synchronous || isListed(other))
        }
        let yields = competitors.contains { other in
            other.lsn > node.lsn
                || other.lsn == node.lsn && other.priority > node.priority && (mode == .asynchronous || isListed(other))
        }
        return !yields
            && ([.asynchronous, .synchronous].contains(mode) || (competitors + [node]).count(where: isListed) > quorum)
    }

    // MARK: Symmetry and the rules

    private func isSymmetric(_ outcome: Election.Outcome) -> Bool {
        let renamed = with(nodes, names: ["d", "c", "b", "a"])
        guard let observer = renamed.replicas.first else { return false }
        switch (outcome, renamed.situation(of: observer, in: renamed.cluster).election.outcome) {
        case (.winner(let before), .winner(let after)):
            return nodes.first { $0.name == before }?.lsn == renamed.nodes.first { $0.name == after }?.lsn
        case (.wait, .wait), (.noQualifiedCandidate, .noQualifiedCandidate): return true
        default: return false
        }
    }

    private func rulesAgreeWithElection(for node: Node, _ cluster: Cluster) -> Bool {
        let situation = situation(of: node, in: cluster)
        let election = situation.election
        return switch LeaderRace.table.firstMatchingVerdict(for: situation)?.decision {
        case .act(.acquireLeaderLock, _)?: election.reason(against: election.own) == nil
        case .endCycle(let reason, _)?: election.reason(against: election.own) == reason
        default: QuorumVoterDisconnection.mustDisconnectFromFormerLeader(situation)
        }
    }
}
