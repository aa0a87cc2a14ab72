// The topology of one Citus group, as the coordinator needs it.

/// The addresses of a group's primary and of the replicas that can serve reads (HA-331).
package struct CitusTopology: Sendable, Hashable {
    package var group: Int
    package var primary: Endpoint
    /// The readable replicas, without duplicates and sorted by host and port.
    package var secondaries: [Endpoint]

    package init(group: Int, primary: Endpoint, secondaries: [Endpoint] = []) {
        self.group = group
        self.primary = primary
        self.secondaries = Set(secondaries).subtracting([primary]).sorted {
            ($0.host, $0.port) < ($1.host, $1.port)
        }
    }

    /// Builds the topology with `leader` as the primary, regardless of the role that this member reports. Returns nil
    /// if the leader's address is unknown.
    package init?(group: Int, _ cluster: Cluster, leader: MemberName) {
        guard let primary = cluster.member(leader)?.address else { return nil }
        let standbys = cluster.members.filter { member in
            member.name != leader && member.isRunning && !member.tags.excludesLoadBalancing
        }
        self.init(group: group, primary: primary, secondaries: standbys.compactMap(\.address))
    }

    /// Returns the topology of each worker group that has a running primary. The other groups are omitted, because they
    /// notify the coordinator when their new primary is ready.
    package static func runningWorkers(_ groups: [Int: Cluster]) -> [CitusTopology] {
        groups.sorted { $0.key < $1.key }.compactMap { group, cluster in
            guard group != CitusGroup.coordinator, let leader = cluster.leaderMember, leader.role == .primary,
                leader.isRunning
            else { return nil }
            return CitusTopology(group: group, cluster, leader: leader.name)
        }
    }
}

extension Member {
    /// The member's host and port. The database is omitted because Citus determines it.
    fileprivate var address: Endpoint? { endpoint.map { Endpoint(host: $0.host, port: $0.port) } }
}
