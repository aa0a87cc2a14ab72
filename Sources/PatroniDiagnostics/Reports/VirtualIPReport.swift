// The state of the virtual IP on one node, and the cluster's summary of those states.

import PatroniClusterModel
import PatroniSupport

/// The status that the patroni-vip service records for the agent.
package struct VirtualIPServiceStatus: Sendable, Hashable {
    package var updatedAt: Moment
    /// Why the service cannot manage an address.
    package var errors: [String]
    /// For each address, the MAC address of another host that also uses it.
    package var conflicts: [String: String]
    /// Whether the interface of an address is down or has no carrier. ``errors`` has the details.
    package var isLinkDown = false
    /// A problem that does not keep the service from managing the addresses.
    package var warning: String?

    package init(updatedAt: Moment, errors: [String] = [], conflicts: [String: String] = [:]) {
        (self.updatedAt, self.errors, self.conflicts) = (updatedAt, errors, conflicts)
    }

    package init?(_ json: JSON?) {
        guard let json, let nanoseconds = json["updated_at"]?.int else { return nil }
        let conflicts = json["conflicts"]?.object?.pairs.map { ($0.key, $0.value.string ?? "") } ?? []
        self.init(
            updatedAt: Moment(nanoseconds: nanoseconds), errors: json["errors"]?.array?.compactMap(\.string) ?? [],
            conflicts: Dictionary(conflicts) { $1 })
        (isLinkDown, warning) = (json["link_down"] == true, json["warning"]?.string)
    }

    package var json: JSONObject {
        let pairs = conflicts.sorted { $0.key < $1.key }.map { ($0.key, JSON.string($0.value)) }
        var fields: JSONObject = [
            "updated_at": .int(updatedAt.nanoseconds), "errors": .array(errors.map(JSON.string)),
            "conflicts": .object(JSONObject(pairs)),
        ]
        if isLinkDown { fields["link_down"] = true }
        fields["warning"] = warning.map(JSON.string)
        return fields
    }
}

/// The field `virtual_ip` of `GET /why`.
package struct VirtualIPReport: Sendable, Hashable {
    package var configured: [String]
    /// The configured addresses that are assigned to this node.
    package var assigned: [String]
    /// Nil if the patroni-vip service is not running.
    package var service: VirtualIPServiceStatus?
    /// The configured addresses on which PostgreSQL is not configured to listen.
    package var notListening: [String] = []

    package init(configured: [String], assigned: [String], service: VirtualIPServiceStatus?) {
        (self.configured, self.assigned, self.service) = (configured, assigned, service)
    }

    package init?(_ json: JSON?) {
        guard let configured = json?["configured"]?.array, let assigned = json?["assigned"]?.array else { return nil }
        self.init(
            configured: configured.compactMap(\.string), assigned: assigned.compactMap(\.string),
            service: VirtualIPServiceStatus(json?["service"]))
        notListening = json?["not_listening"]?.array?.compactMap(\.string) ?? []
    }

    /// Whether the node would serve clients on all of `addresses` if it became the leader.
    package func canHold(_ addresses: [String]) -> Bool {
        service?.errors.isEmpty == true && notListening.isEmpty && addresses.allSatisfy(configured.contains)
    }

    /// Why clients cannot reach this node through every configured address, or nil if they can.
    package var outage: String? {
        if let address = configured.first(where: { !assigned.contains($0) }) {
            return "virtual IP \(address) is not assigned"
        }
        if service?.isLinkDown == true { return "the interface of the virtual IP is down or has no carrier" }
        return notListening.first.map { "PostgreSQL does not listen on virtual IP \($0)" }
    }

    package var json: JSON {
        [
            "configured": .array(configured.map(JSON.string)), "assigned": .array(assigned.map(JSON.string)),
            "service": service.map { .object($0.json) } ?? .null,
            "not_listening": .array(notListening.map(JSON.string)),
        ]
    }
}

/// Which member holds each virtual IP, and what is wrong. Both lists are empty if no member has a virtual IP.
package struct VirtualIPSummary: Sendable, Hashable {
    package private(set) var holders: [String] = []
    /// The most serious problem is first.
    package private(set) var problems: [ClusterProblem] = []

    /// - Parameters:
    ///   - reports: The report of each member that has responded, or nil if that member has no virtual IP.
    ///   - cluster: Determines the leader and the members that can become the leader.
    package init(reports: [MemberName: VirtualIPReport?], cluster: Cluster) {
        let members = reports.sorted { $0.key < $1.key }
        let addresses = Set(members.flatMap { $0.value?.configured ?? [] }).sorted()
        for address in addresses {
            let names = members.filter { $0.value?.assigned.contains(address) == true }.map(\.key.text)
            if !names.isEmpty { holders.append("Virtual IP \(address) is on \(names.joinedAsList("and")).") }
            if names.count > 1 {
                add(
                    "Address conflict: virtual IP \(address) is assigned to more than one node (\(names.joined(separator: ", "))).",
                    advice: "Check \"journalctl -u patroni-vip\" on these nodes.")
            } else if let mac = members.compactMap({ $0.value?.service?.conflicts[address] }).first {
                add(
                    "Address conflict: another host (MAC address \(mac)) also uses virtual IP \(address).",
                    advice: "Remove the address from that host.")
            }
            if let leader = cluster.leaderMember, leader.isRunning, let report = reports[leader.name],
                !names.contains(leader.name.text)
            {
                let advice =
                    report?.configured.contains(address) == true
                    ? "Check \"journalctl -u patroni-vip\"" : "Set virtual_ip.address"
                add(
                    """
                    The leader \(leader.name) does not hold virtual IP \(address), so clients of that address cannot \
                    reach the leader.
                    """, advice: "\(advice) on \(leader.name).")
            }
        }
        for (name, report) in members {
            let missing = addresses.filter { report?.configured.contains($0) != true }
            for address in missing where cluster.member(name)?.isEligibleForPromotion != false {
                add(
                    "Virtual IP \(address) is not configured on \(name).",
                    advice: "Set virtual_ip.address on \(name), and reload its agent.")
            }
            for address in report?.notListening ?? [] {
                add(
                    "PostgreSQL on \(name) does not listen on virtual IP \(address).",
                    advice: "Set the host in postgresql.listen to \"*\", and restart PostgreSQL.")
            }
            if let report { addServiceProblems(report, on: name) }
        }
        if let leader = cluster.leaderMember, leader.isRunning, reports[leader.name]??.outage != nil {
            let able = members.filter { $0.key != leader.name && $0.value?.canHold(addresses) == true }.map(\.key)
            addHandoverProblem(able: able, sync: cluster.sync)
        }
    }

    private mutating func add(_ message: String, advice: String = "") {
        problems.append(ClusterProblem(.virtualIP, message: message, advice: advice))
    }

    /// `able` lists the replicas that could serve the addresses.
    private mutating func addHandoverProblem(able: [MemberName], sync: SyncState) {
        if able.isEmpty {
            add("The leader does not switch over, because no other member can serve the virtual IP.")
        } else if sync.isEmpty || able.contains(where: sync.hasStandby) {
            add(
                """
                The leader switches over after 10 s, unless the cluster is in maintenance mode, an operation or a \
                switchover is pending, or a failover slot would be lost.
                """)
        } else {
            add(
                "The leader does not switch over, because no synchronous standby can serve the virtual IP.",
                advice: "To make another replica synchronous, tag the current standby nosync.")
        }
    }

    private mutating func addServiceProblems(_ report: VirtualIPReport, on name: MemberName) {
        guard let service = report.service else {
            return add(
                "The patroni-vip service is not running on \(name).",
                advice: "Run \"systemctl enable --now patroni-vip\".")
        }
        for text in service.errors + [service.warning].compactMap(\.self) {
            add("The patroni-vip service on \(name) reports: \(text)".withFullStop)
        }
    }
}
