// Asks several members at once, so that a silent one delays no other.

import PatroniClusterModel

extension [Member] {
    /// Returns when all have answered; `ask` sets the deadline.
    package func askAll<Answer: Sendable>(_ ask: @escaping @Sendable (Member) async -> Answer) async -> [MemberName:
        Answer]
    {
        await withTaskGroup(of: (MemberName, Answer).self) { group in
            for member in self { group.addTask { (member.name, await ask(member)) } }
            return await group.reduce(into: [:]) { $0[$1.0] = $1.1 }
        }
    }
}
