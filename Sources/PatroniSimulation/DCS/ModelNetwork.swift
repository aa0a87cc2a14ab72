// The reachability and latency between the nodes of the simulated network.

/// A node of the simulated network.
enum NetworkNode: Hashable {
    case member(Int)
    case dcs
    /// The site that a standby cluster replicates from.
    case remote
}

/// The directed links between nodes. Members come first by index, followed by the DCS and the remote site.
struct ModelNetwork {
    private let size: Int
    /// For each direction, the number of faults that block it.
    private var blocks: [Int]
    private var delays: [Duration]

    init(members: Int) {
        size = members + 2
        blocks = Array(repeating: 0, count: size * size)
        delays = Array(repeating: .zero, count: size * size)
    }

    private func index(_ from: NetworkNode, _ to: NetworkNode) -> Int { number(from) * size + number(to) }

    private func number(_ node: NetworkNode) -> Int {
        switch node {
        case .member(let index): index
        case .dcs: size - 2
        case .remote: size - 1
        }
    }

    func isOpen(_ from: NetworkNode, _ to: NetworkNode) -> Bool { blocks[index(from, to)] == 0 }
    func delay(_ from: NetworkNode, _ to: NetworkNode) -> Duration { delays[index(from, to)] }

    /// Whether no direction is blocked or delayed.
    var isHealthy: Bool { blocks.allSatisfy { $0 == 0 } && delays.allSatisfy { $0 == .zero } }

    mutating func block(_ from: NetworkNode, _ to: NetworkNode) { blocks[index(from, to)] += 1 }
    mutating func unblock(_ from: NetworkNode, _ to: NetworkNode) { blocks[index(from, to)] -= 1 }
    mutating func slow(_ from: NetworkNode, _ to: NetworkNode, by extra: Duration) { delays[index(from, to)] += extra }
}
