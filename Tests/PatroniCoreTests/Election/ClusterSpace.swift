// The sets of small clusters over which the election's properties are checked.

import PatroniClusterModel

/// Every combination of one former leader, one to three other members, and the cluster's attributes. The product of all
/// attributes has more than 10^20 clusters, so each space varies those that interact, and `random` varies all at once.
struct ClusterSpace: Sendable, CustomStringConvertible {
    typealias Node = SmallCluster.Node

    let description: String
    let leaders: [Node]
    let members: [Node]
    let clusters: [SmallCluster]

    private static let down = [Node(server: .unreachable)]
    private static let modes: [SmallCluster.Mode] = [.asynchronous, .synchronous, .quorumOfNone, .quorumOfOne]
    private static let positions = [Node()].varying(\.lsn, SmallCluster.lsns)
    private static let closePositions = [Node()].varying(\.lsn, Array(SmallCluster.lsns.dropFirst()))

    static let all = [
        ClusterSpace(
            description: "data and votes",
            leaders: down + closePositions.varying(\.listing, [.listed, .listedForReplacedData]),
            members: down.varying(\.listing, [.listed, .unlisted])
                + positions.varying(\.timeline, [1, 2]).varying(\.obstacle, [.none, .watchdog])
                .varying(\.listing, Node.Listing.allCases),
            clusters: [SmallCluster()].varying(\.mode, modes)),
        ClusterSpace(
            description: "requests and a restored DCS",
            leaders: down + closePositions.varying(\.obstacle, [.none, .noFailoverTag]),
            members: down
                + closePositions.varying(\.timeline, [2, 3]).varying(\.obstacle, [.none, .noFailoverTag])
                .varying(\.listing, [.listed, .unlisted]),
            clusters: [SmallCluster()].varying(\.mode, modes).varying(\.request, SmallCluster.Request.allCases)
                .varying(\.hasDCSLostChanges, [false, true])),
        ClusterSpace(
            description: "servers and rebuilds",
            leaders: [Node()].varying(\.server, Node.Server.allCases).varying(\.isReturning, [false, true]),
            members: [Node()].varying(\.server, [.unreachable, .cloning, .starting, .primary])
                + closePositions.varying(\.isRebuilding, [false, true]).varying(\.isStreaming, [false, true])
                .varying(\.obstacle, [.none, .missingFromFailsafeKey]),
            clusters: [SmallCluster()].varying(\.mode, SmallCluster.Mode.allCases)),
        ClusterSpace(
            description: "preferences", leaders: down + [Node(priority: 2)].varying(\.isReturning, [false, true]),
            members: closePositions.varying(\.priority, [1, 2]).varying(\.isInLastSite, [false, true])
                .varying(\.isPodDisrupted, [false, true]).varying(\.hasBacklog, [false, true]),
            clusters: [SmallCluster()].varying(\.mode, [.asynchronous, .quorumOfOne])
                .varying(\.request, [.none, .switchover])),
        ClusterSpace(
            description: "members that run Patroni", leaders: down,
            members: down
                + closePositions.varying(\.timeline, [1, 2]).varying(\.obstacle, [.none, .noFailoverTag])
                .varying(\.priority, [1, 2]).varying(\.listing, [.listed, .unlisted]).varying(
                    \.runsPatroni, [false, true]),
            clusters: [SmallCluster()].varying(\.mode, [.asynchronous, .synchronous, .quorumOfOne])),
        ClusterSpace(
            description: "check_timeline: false, and standby clusters", leaders: down + closePositions,
            members: positions.varying(\.timeline, [1, 2, 3]).varying(\.isStreaming, [false, true]),
            clusters: ([SmallCluster(allowsOlderTimeline: true)].varying(\.mode, modes)
                + [SmallCluster(isStandbyCluster: true)]).varying(\.request, SmallCluster.Request.allCases)),
        ClusterSpace(
            description: "facts that only one member has",
            leaders: down + [Node(server: .starting)] + closePositions,
            members: closePositions.varying(\.privateFact, Node.PrivateFact.allCases)
                .varying(\.obstacle, [.none, .noFailoverTag]),
            clusters: [SmallCluster()].varying(\.mode, modes).varying(\.request, [.none, .failoverToSecond])),
    ]

    /// The former leader still holds the lock, and some of its synchronous standbys have sealed.
    static let sealedFailover = ClusterSpace(
        description: "sealed failover", leaders: down,
        members: down + [Node(listing: .unlisted)]
            + positions.varying(\.hasSealed, [false, true]).varying(\.obstacle, [.none, .noFailoverTag, .watchdog])
            .varying(\.priority, [1, 2]),
        clusters: [SmallCluster()].varying(\.mode, [.synchronous, .quorumOfNone, .quorumOfOne, .quorumOfTwo]))

    /// Calls `body` for every cluster, until it returns false. The order of the members after the second one is irrelevant.
    func forEach(_ body: (SmallCluster) -> Bool) {
        var others: [[Node]] = [[]]
        for index in members.indices { others += [[members[index]]] + members[index...].map { [members[index], $0] } }
        for cluster in clusters {
            for leader in leaders {
                for second in members.indices {
                    let isSecondNamed = [.switchoverToSecond, .failoverToSecond].contains(cluster.request)
                    for rest in isSecondNamed ? others[...] : Self.skipping(second, of: members.count, in: others) {
                        guard body(cluster.with([leader, members[second]] + rest)) else { return }
                    }
                }
            }
        }
    }

    /// Omits the combinations that begin with a member before `first`, which another order of the members has covered.
    private static func skipping(_ first: Int, of count: Int, in others: [[Node]]) -> ArraySlice<[Node]> {
        [[]] + others.dropFirst(1 + (0..<first).reduce(0) { $0 + 1 + count - $1 })
    }

    func sample(_ random: inout SeededRandom) -> SmallCluster {
        let others = (0..<random.pick([1, 2, 2, 3, 3, 3])).map { _ in random.pick(members) }
        return random.pick(clusters).with([random.pick(leaders)] + others)
    }

    static func random(_ random: inout SeededRandom) -> SmallCluster {
        let nodes = (0...random.number(1...3)).map { index in
            Node(
                server: random.chance(70) ? .replica : random.pick(Node.Server.allCases),
                lsn: random.pick(SmallCluster.lsns + [SmallCluster.lastReportedLSN]),
                timeline: random.pick([1, 2, 2, 2, 3]),
                obstacle: random.chance(60) ? .none : random.pick(Node.Obstacle.allCases),
                listing: random.chance(50) ? .listed : random.pick(Node.Listing.allCases),
                isRebuilding: random.chance(10), isStreaming: random.chance(20),
                isReturning: index == 0 && random.chance(30), priority: random.number(1...2),
                isInLastSite: random.chance(50), isPodDisrupted: random.chance(20), hasBacklog: random.chance(20),
                privateFact: random.chance(90) ? .none : random.pick(Node.PrivateFact.allCases))
        }
        let mode = random.pick(SmallCluster.Mode.allCases)
        return SmallCluster(
            mode: mode, request: random.chance(50) ? .none : random.pick(SmallCluster.Request.allCases),
            hasDCSLostChanges: random.chance(20), allowsOlderTimeline: random.chance(20),
            isStandbyCluster: mode == .asynchronous && random.chance(30)
        ).with(nodes)
    }
}

extension SmallCluster {
    func with(_ nodes: [Node], names: [MemberName] = ["a", "b", "c", "d", "e"]) -> SmallCluster {
        var copy = self
        copy.nodes = nodes
        for index in nodes.indices { copy.nodes[index].name = names[index] }
        return copy
    }
}

extension Array {
    /// Returns each element once for each of the values.
    fileprivate func varying<Value>(_ path: WritableKeyPath<Element, Value>, _ values: [Value]) -> [Element] {
        flatMap { element in
            values.map { value in
                var copy = element
                copy[keyPath: path] = value
                return copy
            }
        }
    }
}
