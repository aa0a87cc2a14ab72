// Failsafe mode seen from a standby: the promise not to take over, given to a primary that has lost the store.

import PatroniClusterModel
import PatroniSupport

/// The leader named here may go on; this member doesn't take over before `until`. Only time ends a promise.
package struct FailsafePromise: Sendable, Hashable, Codable {
    package var leader: MemberName
    package var connectionURL: String?
    package var apiURL: String?
    /// Where the leader's replication slots stand (HA-214, HA-217).
    package var slots: [String: LSN]?
    package var until: Moment

    private enum CodingKeys: String, CodingKey { case leader, connectionURL, apiURL, slots, until }

    package init(
        leader: MemberName, connectionURL: String? = nil, apiURL: String? = nil, slots: [String: LSN]? = nil,
        until: Moment
    ) {
        self.leader = leader
        self.connectionURL = connectionURL
        self.apiURL = apiURL
        self.slots = slots
        self.until = until
    }

    package func isValid(at now: Moment) -> Bool { now < until }

    /// The cluster with the leader that the store no longer names, and with the positions of its slots (HA-217).
    package func applied(to cluster: Cluster) -> Cluster {
        var result = cluster
        result.leader = Leader(name: leader)
        if let slots { result.status.slots = slots }
        if !result.members.contains(where: { $0.name == leader }) {
            result.members.append(Member(name: leader))
            result.members.sort { $0.name < $1.name }
        }
        for index in result.members.indices {
            let member = result.members[index]
            if member.name == leader {
                result.members[index].connectionURL = connectionURL ?? member.connectionURL
                result.members[index].apiURL = apiURL ?? member.apiURL
                result.members[index].role = .primary
                result.members[index].state = .running
            } else if member.tags.upstream != nil, let position = slots?[member.name.slotName] {
                // The member's slot on the leader stands still. The leader's report is newer than the member's own key (HA-215).
                result.members[index].position = position
            }
        }
        return result
    }
}

/// Why a member does not agree that another one goes on without the store.
package enum FailsafeRefusal: Sendable, Hashable {
    /// This member leads, or is about to (API-203).
    case leadsItself
    /// This member knows of another leader, which may still lead.
    case otherLeader(MemberName)

    package var text: String {
        switch self {
        case .leadsItself: "Running as a leader"
        case .otherLeader(let name): "Another leader is known: \(name)"
        }
    }
}

/// What this member knows about failsafe mode at one moment.
package struct FailsafeView: Sendable, Hashable, Codable {
    /// The members to ask before going on without the store; nil: this member is not in the map and can't go on without it.
    package var circle: [MemberName: String]?
    /// What this member has promised to another.
    package var promise: FailsafePromise?
    /// The member that held the leader key when the store was last read, and when that was.
    package var lastLeader: Sighting?
    /// Since when the agent runs. It doesn't know the promises that an earlier agent gave.
    package var startedAt: Moment?
    /// Members that have told this agent that they no longer lead, and that earlier promises to them no longer count.
    package var left: [MemberName]?

    private enum CodingKeys: String, CodingKey { case circle, promise, lastLeader, startedAt, left }

    package struct Sighting: Sendable, Hashable, Codable {
        package var name: MemberName
        package var at: Moment

        private enum CodingKeys: String, CodingKey { case name, at }

        package init(name: MemberName, at: Moment) {
            self.name = name
            self.at = at
        }
    }

    package init(
        circle: [MemberName: String]? = nil, promise: FailsafePromise? = nil, lastLeader: Sighting? = nil,
        startedAt: Moment? = nil
    ) {
        self.circle = circle
        self.promise = promise
        self.lastLeader = lastLeader
        self.startedAt = startedAt
    }

    /// The store as the rules see it: where it names no leader, the member that holds this member's promise leads (HA-019).
    func applied(to store: StoreView, me: MemberName, at now: Moment) -> StoreView {
        guard case .cluster(let cluster) = store, cluster.isUnlocked, let promise, promise.isValid(at: now),
            promise.leader != me
        else { return store }
        return .cluster(promise.applied(to: cluster))
    }
}

extension Situation {
    /// The leader to which this member has promised not to take over.
    package var promisedTo: MemberName? {
        guard let promise = observation.failsafe.promise, promise.isValid(at: observation.now), promise.leader != me
        else { return nil }
        return promise.leader
    }

    /// May `asker` go on without the store? Nil: yes (HA-216). `isTakingTheKey`: a request for the leader key is under
    /// way, and its result is not known yet.
    package func failsafeRefusal(to asker: MemberName, isTakingTheKey: Bool) -> FailsafeRefusal? {
        if asker == me || isTakingTheKey || mayBeWritable || willBeWritable { return .leadsItself }
        if leaseLeft > .zero || holdsLeaderKey { return .leadsItself }
        if let promised = promisedTo, promised != asker { return .otherLeader(promised) }
        // A member that was seen with the leader key may have renewed it a moment before.
        if let last = observation.failsafe.lastLeader, last.name != asker, isWithin(settings.ttl, of: last.at) {
            return last.name == me ? .leadsItself : .otherLeader(last.name)
        }
        return nil
    }
}
