// What this agent has written beside the data for this member's next agent.

import PatroniHA

struct DataNotes: Sendable {
    /// The lease's note on the disk; another one is only written when it differs.
    private(set) var written: LeaseNote?
    /// A claim that may end earlier than it says: `ttl` has been lowered since, and the next renewal shortens the lease.
    private(set) var doubted = Lease.none
    /// A note says that the cluster has had other members, which could take over.
    private(set) var hasNotedOthers = false

    mutating func wrote(_ note: LeaseNote?) { written = note }
    mutating func doubt(_ claim: Lease) { doubted = claim }
    mutating func notedOthers(_ isNoted: Bool) { hasNotedOthers = isNoted }
}
