// The questions that an operator can ask about the future.

import PatroniClusterModel

package enum WhatIf: Sendable, Hashable {
    /// The machine is gone, agent and PostgreSQL with it.
    case dies(MemberName)
    /// The member runs, and reaches neither the store nor the others.
    case isCutOff(MemberName)
    case storeIsGone
    /// Nil: to the best candidate.
    case switchover(to: MemberName?)

    package var text: String {
        switch self {
        case .dies(let name): "\(name) dies"
        case .isCutOff(let name): "\(name) is cut off"
        case .storeIsGone: "the store is gone"
        case .switchover(let name): name.map { "switchover to \($0)" } ?? "switchover"
        }
    }
}
