// The cluster, as the store last showed it or as this member has changed it since.

import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

struct StoreSight: Sendable {
    /// Nil when the store did not answer in this turn.
    private(set) var cluster: Cluster?
    private(set) var lastClusterWithLeader: Cluster?
    private(set) var lastSeen: WallTime?
    /// The store has answered at least once.
    private(set) var hasBeenMet = false
    /// The request about the leader key that is under way.
    private(set) var keyRequest: Task<LeaderKeyAnswer, Never>?
    /// The slots of absent members that this leader keeps.
    var retainedSlots = RetainedSlots()
    var duplicates: DuplicateDetector
    var rollbacks = RollbackDetector()
    var secondCopy = SecondCopy()

    init(_ instance: AgentInstance) { duplicates = DuplicateDetector(instance) }

    mutating func see(_ cluster: Cluster, at time: WallTime) {
        self.cluster = cluster
        lastSeen = time
        if !cluster.isUnlocked { lastClusterWithLeader = cluster }
    }

    mutating func isSilent() { cluster = nil }
    mutating func met() { hasBeenMet = true }
    mutating func ask(_ request: Task<LeaderKeyAnswer, Never>?) { keyRequest = request }

    // MARK: changes by this member, which the next view will show

    mutating func leads(_ name: MemberName) {
        if cluster?.leader?.name != name { cluster?.leader = Leader(name: name) }
    }

    mutating func letGo(_ name: MemberName) {
        if cluster?.leader?.name == name { cluster?.leader = nil }
    }

    mutating func claimed(_ timeline: Timeline) {
        cluster?.claimedTimeline = timeline
        rollbacks.recordClaim(timeline)
    }

    mutating func wrote(_ successors: TakeoverList) {
        cluster?.successors = successors
        rollbacks.recordWrite(successors)
    }

    mutating func wrote(_ sync: SyncState, version: KeyVersion?) {
        var sync = sync
        sync.version = version
        cluster?.sync = sync
        rollbacks.recordWrite(sync)
    }
}
