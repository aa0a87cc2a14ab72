// Tracks members that have disappeared from the DCS.

import PatroniClusterModel
import PatroniSupport

/// A member that has failed is remembered until it returns or `removed_members` lists it. One that has shut down cleanly
/// is forgotten after an hour, because that is how a member leaves a cluster.
package struct AbsentMemberTracker: Sendable {
    /// When each absent member disappeared from the DCS.
    package private(set) var absentSince: [MemberName: WallTime] = [:]
    private var knownMembers: [MemberName: Member] = [:]
    /// The members that have failed before this process started.
    private var adoptedFailures: Set<MemberName> = []

    package init() {}

    /// Records which members are present.
    package mutating func update(with cluster: Cluster, _ settings: ClusterSettings, at now: WallTime) {
        func isAccountedFor(_ name: MemberName) -> Bool { cluster.hasMember(name) || !settings.expects(name) }
        for name in knownMembers.keys where absentSince[name] == nil { absentSince[name] = now }
        absentSince = absentSince.filter { name, since in
            !isAccountedFor(name) && (knownMembers[name]?.hasFailed == true || now - since < .seconds(3600))
        }
        adoptedFailures = adoptedFailures.filter { !isAccountedFor($0) }
        knownMembers = knownMembers.filter { absentSince[$0.key] != nil }
        for member in cluster.members { knownMembers[member.name] = member }
    }

    /// Takes over what another agent remembers, so that a rolling restart of the agents loses nothing.
    package mutating func adopt(failedMembers: [MemberName]) { adoptedFailures.formUnion(failedMembers) }

    package var missingMembers: [MemberName] { adoptedFailures.union(absentSince.keys).sorted() }

    package var failedMembers: [MemberName] {
        adoptedFailures.union(absentSince.keys.filter { knownMembers[$0]?.hasFailed == true }).sorted()
    }

    /// All members to query, including absent ones. A member whose DCS key has expired might still be running.
    package var allMembers: [Member] { knownMembers.values.sorted { $0.name < $1.name } }
}

extension Member {
    /// Whether the last known key of an absent member shows that it has not left on purpose. A pod disappears only if it
    /// is deleted, which can happen before its last state was read.
    fileprivate var hasFailed: Bool { pod?.isNodeUnready ?? (state != .stopped) }
}
