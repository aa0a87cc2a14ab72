// The reachability and latency between the nodes of the simulated network.

/// A node of the simulated network.
enum NetworkNode: Hashable {
    case member(Int)
    case dcs
    /// The site that a standby cluster replicates from.
    case remoteSite
}

/// The directed links between nodes. Members come first by index, followed by the DCS and the remote site.
struct ModelNetwork {
    private let nodeCount: Int
    /// The number of active faults that block each directed link.
    private var blockingFaultCounts: [Int]
    private var delays: [Duration]
    /// The latency of each link in the absence of faults.
    private var distances: [Duration]

    init(members: Int) {
        nodeCount = members + 2
        blockingFaultCounts = Array(repeating: 0, count: nodeCount * nodeCount)
        delays = Array(repeating: .zero, count: nodeCount * nodeCount)
        distances = delays
    }

    private func linkIndex(from: NetworkNode, to: NetworkNode) -> Int {
        nodeIndex(of: from) * nodeCount + nodeIndex(of: to)
    }

    private func nodeIndex(of node: NetworkNode) -> Int {
        switch node {
        case .member(let index): index
        case .dcs: nodeCount - 2
        case .remoteSite: nodeCount - 1
        }
    }

    func isOpen(from: NetworkNode, to: NetworkNode) -> Bool { blockingFaultCounts[linkIndex(from: from, to: to)] == 0 }
    func delay(from: NetworkNode, to: NetworkNode) -> Duration {
        let link = linkIndex(from: from, to: to)
        return distances[link] + delays[link]
    }

    /// Whether no direction is blocked or delayed.
    var isHealthy: Bool { blockingFaultCounts.allSatisfy { $0 == 0 } && delays.allSatisfy { $0 == .zero } }

    func isHealthy(between nodes: [NetworkNode]) -> Bool {
        nodes.allSatisfy { from in
            nodes.allSatisfy { isOpen(from: from, to: $0) && delays[linkIndex(from: from, to: $0)] == .zero }
        }
    }

    mutating func block(from: NetworkNode, to: NetworkNode) { blockingFaultCounts[linkIndex(from: from, to: to)] += 1 }
    mutating func unblock(from: NetworkNode, to: NetworkNode) {
        blockingFaultCounts[linkIndex(from: from, to: to)] -= 1
    }
    mutating func setDistance(from: NetworkNode, to: NetworkNode, _ latency: Duration) {
        distances[linkIndex(from: from, to: to)] = latency
    }

    mutating func addDelay(from: NetworkNode, to: NetworkNode, by extra: Duration) {
        delays[linkIndex(from: from, to: to)] += extra
    }
}
