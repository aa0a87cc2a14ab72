// Resolves the `replicatefrom` tags of the members.

extension Cluster {
    /// Whether a member with this name and `replicatefrom` tag would replicate, through other replicas, from itself. Such
    /// a member ignores its tag and replicates from the leader.
    package func isInReplicationLoop(_ name: MemberName, replicatingFrom upstream: MemberName?) -> Bool {
        var next = upstream
        for _ in members {
            guard let current = next, current != leaderName else { return false }
            if current == name { return true }
            next = member(current)?.tags.replicateFrom
        }
        return false
    }

    /// Returns the member's `replicatefrom` tag, or nil if the tag is part of a loop.
    package func cascadingUpstream(of member: Member) -> MemberName? {
        let upstream = member.tags.replicateFrom
        return isInReplicationLoop(member.name, replicatingFrom: upstream) ? nil : upstream
    }

    /// Returns the replica from which the member streams if `leader` is the leader, or nil if it streams from `leader`.
    package func upstreamReplica(of name: MemberName, under leader: MemberName) -> MemberName? {
        member(name).flatMap(cascadingUpstream).flatMap { $0 != leader && hasMember($0) ? $0 : nil }
    }

    /// The members whose `replicatefrom` tags form a loop.
    package var membersInReplicationLoops: [MemberName] {
        members.filter { isInReplicationLoop($0.name, replicatingFrom: $0.tags.replicateFrom) }.map(\.name)
    }
}
