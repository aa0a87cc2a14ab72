// Queries several members concurrently, so that an unresponsive member does not delay the others.

import PatroniClusterModel

extension [Member] {
    /// Runs the query for every member and returns all results. The closure must enforce its own deadline.
    package func queryAll<Answer: Sendable>(_ query: @escaping @Sendable (Member) async -> Answer) async -> [MemberName:
        Answer]
    {
        await withTaskGroup(of: (MemberName, Answer).self) { group in
            for member in self { group.addTask { (member.name, await query(member)) } }
            return await group.reduce(into: [:]) { $0[$1.0] = $1.1 }
        }
    }
}
