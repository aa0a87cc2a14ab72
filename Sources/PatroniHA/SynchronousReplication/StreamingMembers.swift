// Determines which members can confirm commits in strict mode while none qualifies for `/sync`.

import PatroniClusterModel

/// The members that stream from the primary, whatever their agents report. A WAL receiver confirms commits even if its
/// server accepts no connections or its agent is down.
struct StreamingMembers: Sendable, Hashable {
    /// A member whose key has expired keeps its last known tags and site.
    private var members: [Member] = []

    mutating func update(_ input: SynchronousReplication.StepInput) {
        // The previous agent process has left the names of members in `synchronous_standby_names`.
        let isFirstStepOfRestartedAgent = members.isEmpty && input.sync.leader?.matches(input.me) == true
        let inherited = isFirstStepOfRestartedAgent ? SynchronousNames(parsing: input.status.standbyNames)?.names : nil
        members = input.members + members.filter { known in !input.members.contains { $0.name.matches(known.name) } }
        // If the key expired before this agent started, that setting or a retained slot shows that the client is a member.
        for stream in input.status.streams where !members.contains(where: { $0.name.matches(stream.name) }) {
            let wasAwaited = stream.replayed != nil && inherited?.contains { $0.matches(stream.name) } == true
            if wasAwaited || input.retainedSlots.contains(stream.name.slotName) {
                members.append(Member(name: stream.name))
            }
        }
    }

    /// Returns a `synchronous_standby_names` value that lets any eligible member confirm a commit, or nil if there is no
    /// such member. The value guarantees nothing about a particular member, so `/sync` must list no standby.
    func standbyNames(_ input: SynchronousReplication.StepInput) -> SynchronousNames? {
        let names = members.filter { member in
            !member.name.matches(input.me) && member.tags.canBeSynchronous && input.sitePolicy.allows(member.site)
                && input.status.streams.contains { $0.name.matches(member.name) && $0.isStreaming }
        }.map(\.name)
        if names.isEmpty { return nil }
        let usesAny = names.count > 1 || input.settings.synchronousMode == .quorum
        return usesAny ? .any(1, of: names) : .first(1, of: names)
    }
}
