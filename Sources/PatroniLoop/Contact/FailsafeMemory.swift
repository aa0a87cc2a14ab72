// What the agent remembers about failsafe mode. ``Failsafe`` in the core decides by it.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

struct FailsafeMemory: Sendable {
    var map = FailsafeMap()
    /// What the `failsafe` key holds, for `GET /failsafe`; nil: nothing that makes sense.
    private(set) var published: [MemberName: String]? = [:]
    private var lastLeader: FailsafeView.Sighting?
    let startedAt: Moment
    /// Leaders that have told this agent that they stopped.
    private var left: [MemberName] = []
    /// The members' WAL positions, from their answers when all of them agreed.
    private(set) var positions: [MemberName: LSN] = [:]

    init(startedAt: Moment) { self.startedAt = startedAt }

    mutating func read(_ cluster: Cluster, at now: Moment) {
        map.read(cluster.failsafe)
        published = cluster.failsafe
        lastLeader = cluster.isUnlocked ? nil : cluster.leader.map { .init(name: $0.name, at: now) }
    }

    /// From the agent before this one.
    mutating func inherit(_ circle: [MemberName: String]) { map = FailsafeMap(confirmed: circle) }
    mutating func published(_ map: [MemberName: String]) { published = map }
    mutating func agreed(_ positions: [MemberName: LSN]) { self.positions = positions }
    mutating func hasLeft(_ leader: MemberName) { if !left.contains(leader) { left.append(leader) } }

    func view(of me: MemberName, _ promise: FailsafePromise?) -> FailsafeView {
        var view = FailsafeView(
            circle: map.circle(of: me), promise: promise, lastLeader: lastLeader, startedAt: startedAt)
        if !left.isEmpty { view.left = left }
        return view
    }
}
