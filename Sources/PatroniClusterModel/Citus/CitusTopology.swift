// How a group of a Citus cluster stands, as its coordinator has to know it.

/// Where a group's primary is, and which standbys may be read from (HA-331).
package struct CitusTopology: Sendable, Hashable {
    package var group: Int
    package var primary: Endpoint
    /// Without duplicates, sorted by host and port.
    package var secondaries: [Endpoint]

    package init(group: Int, primary: Endpoint, secondaries: [Endpoint] = []) {
        self.group = group
        self.primary = primary
        self.secondaries = Set(secondaries).subtracting([primary]).sorted {
            ($0.host, $0.port) < ($1.host, $1.port)
        }
    }

    /// With `leader` as the primary, whatever role it reports; nil while its address is unknown.
    package init?(group: Int, _ cluster: Cluster, leader: MemberName) {
        guard let primary = cluster.member(leader)?.address else { return nil }
        let standbys = cluster.members.filter { member in
            member.name != leader && member.isRunning && !member.tags.excludesLoadBalancing
        }
        self.init(group: group, primary: primary, secondaries: standbys.compactMap(\.address))
    }

    /// All workers with a running primary. The others are about to change, and will send a notice.
    package static func settledWorkers(_ groups: [Int: Cluster]) -> [CitusTopology] {
        groups.sorted { $0.key < $1.key }.compactMap { group, cluster in
            guard group != CitusGroup.coordinator, let leader = cluster.leaderMember, leader.role == .primary,
                leader.isRunning
            else { return nil }
            return CitusTopology(group: group, cluster, leader: leader.name)
        }
    }
}

extension Member {
    /// Host and port only: Citus knows the database itself.
    fileprivate var address: Endpoint? { endpoint.map { Endpoint(host: $0.host, port: $0.port) } }
}
