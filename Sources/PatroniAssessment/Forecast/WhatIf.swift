// The hypothetical events that an operator can request a forecast for.

import PatroniClusterModel

package enum WhatIf: Sendable, Hashable {
    /// The member's host fails, including its agent, PostgreSQL and the other members on its Kubernetes node.
    case hostFailure(MemberName)
    /// The member keeps running but can reach neither the DCS nor the other members.
    case networkPartition(MemberName)
    /// All nodes in the site fail, including its DCS servers.
    case siteFailure(Site)
    case dcsOutage
    /// A switchover to the given member, or to the best candidate if it is nil.
    case switchover(to: MemberName?)

    /// The event as a clause that follows "if".
    package var conditionText: String {
        switch self {
        case .hostFailure(let name): "\(name) fails"
        case .networkPartition(let name): "\(name) is isolated by a network partition"
        case .siteFailure(let site): "site \(site) fails"
        case .dcsOutage: "the DCS becomes unreachable"
        case .switchover(let name): "you switch over" + (name.map { " to \($0)" } ?? "")
        }
    }

    /// The event in the syntax of `patronictl what-if`, which is also its value in JSON output.
    package var text: String {
        switch self {
        case .hostFailure(let name): "\(name) dies"
        case .networkPartition(let name): "\(name) is cut off"
        case .siteFailure(let site): "site \(site) dies"
        case .dcsOutage: "the store is gone"
        case .switchover(let name): name.map { "switchover to \($0)" } ?? "switchover"
        }
    }
}
