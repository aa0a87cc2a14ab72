// Determines which members can confirm commits in strict mode while none qualifies for `/sync`.

import PatroniClusterModel

/// The members that stream from the primary, whatever their agents report. A WAL receiver confirms commits even if its
/// server accepts no connections or its agent is down.
struct StreamingMembers: Sendable, Hashable {
    /// A member whose key has expired keeps its last known tags and site until it disconnects.
    private var members: [Member] = []

    mutating func update(_ input: SynchronousReplication.StepInput) {
        let expired = members.filter { known in !input.members.contains { $0.name.matches(known.name) } }
        members = (input.members + expired).filter { member in
            !member.name.matches(input.me)
                && input.status.streams.contains { $0.name.matches(member.name) && $0.isStreaming }
        }
    }

    /// Returns a `synchronous_standby_names` value that lets any eligible member confirm a commit, or nil if there is no
    /// such member. The value guarantees nothing about a particular member, so `/sync` must list no standby.
    func standbyNames(_ input: SynchronousReplication.StepInput) -> SynchronousNames? {
        let names = members.filter { $0.tags.canBeSynchronous && input.sitePolicy.allows($0.site) }.map(\.name)
        if names.isEmpty { return nil }
        let usesAny =
            input.status.supportsQuorumCommit && (names.count > 1 || input.settings.synchronousMode == .quorum)
        return usesAny ? .any(1, of: names) : .first(1, of: names)
    }
}
