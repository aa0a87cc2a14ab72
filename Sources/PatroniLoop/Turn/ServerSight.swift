// This member's PostgreSQL, as the agent last saw it.

import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport

struct ServerSight: Sendable {
    private(set) var look = ServerLook(directory: .empty, status: .stopped)
    /// When the last turn's look began.
    private(set) var lookedAt: Moment
    /// A look that has not come back yet. There is never a second one behind it.
    private(set) var lookUnderway: PendingAnswer<ServerLook>?
    /// As asked when the data directory was last seen empty.
    private(set) var mayCloneWithoutLeader = false
    /// Callbacks know that PostgreSQL runs.
    private(set) var isAnnounced = false
    var receiver = ReceiverWatch()

    init(at now: Moment) { lookedAt = now }

    /// `began`: nil for a look outside the turns.
    mutating func see(_ look: ServerLook, since began: Moment? = nil) {
        self.look = look
        if let began { lookedAt = began }
    }

    mutating func begin(_ look: PendingAnswer<ServerLook>) { lookUnderway = look }
    mutating func lookHasCome() { lookUnderway = nil }
    mutating func mayClone(withoutLeader isPossible: Bool) { mayCloneWithoutLeader = isPossible }
    mutating func announced() { isAnnounced = true }
}
