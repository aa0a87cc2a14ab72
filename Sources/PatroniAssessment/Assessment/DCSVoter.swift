// The voting members of the managed etcd, and their distribution over sites.

import PatroniClusterModel
import PatroniSupport

package struct DCSVoter: Sendable, Hashable {
    package var name: String
    package var site: Site?
    package var isHealthy: Bool

    package init(name: String, site: Site?, isHealthy: Bool = true) {
        (self.name, self.site, self.isHealthy) = (name, site, isHealthy)
    }

    init?(_ json: JSON) {
        guard let name = json["name"]?.string else { return nil }
        self.init(name: name, site: Site(named: json["site"]?.string), isHealthy: json["healthy"] == true)
    }

    var json: JSON { ["name": .string(name), "site": JSON(site?.text), "healthy": .bool(isHealthy)] }
}

extension Assessment {
    /// The voters of the managed etcd, or none if the DCS is external. The site in a member key takes precedence,
    /// because an operator can change it after the setup.
    package var dcsVoters: [DCSVoter] {
        (etcdReports.first { !$0.voters.isEmpty }?.voters ?? []).map { reported in
            var voter = reported
            if let member = facts.cluster.member(MemberName(voter.name)) { voter.site = member.site }
            return voter
        }
    }
}

extension [DCSVoter] {
    /// Returns why etcd would lose quorum together with the node of `member`, or nil if it would not.
    func quorumProblem(withoutNodeOf member: MemberName) -> FailureReadiness.Problem? {
        let remaining = count { $0.isHealthy && $0.name != member.text }
        guard contains(where: { $0.name == member.text }), remaining <= count / 2 else { return nil }
        let unhealthy = filter { !$0.isHealthy }.map(\.name)
        return .init(
            cause: unhealthy.isEmpty ? .dcsPlacement : .dcsMemberDown,
            text: "etcd would lose quorum, because \(remaining) of its \(count) voting members would remain",
            advice: unhealthy.isEmpty
                ? "Add nodes or a witness (\"patroni join --witness\") until etcd has three members."
                : "Restore etcd on \(unhealthy.joinedAsList("and")).")
    }

    /// Returns why etcd would lose quorum together with `site`, or nil if it would not.
    func quorumProblem(without site: Site) -> FailureReadiness.Problem? {
        let rest = filter { $0.site != site }
        guard !isEmpty, rest.count(where: \.isHealthy) <= count / 2 else { return nil }
        guard rest.count <= count / 2 else {
            let names = rest.filter { !$0.isHealthy }.map(\.name).joinedAsList("and")
            return .init(
                cause: .dcsMemberDown, text: "etcd would lose quorum, because it is already unavailable on \(names)",
                advice: "Restore etcd on \(names).")
        }
        let bySite = Dictionary(grouping: compactMap(\.site)) { $0 }
        let smallest = bySite.min { ($0.value.count, $0.key) < ($1.value.count, $1.key) }
        let location = smallest.flatMap { bySite.count > 2 ? "site \($0.key)" : nil } ?? "a third site"
        return .init(
            cause: .dcsPlacement,
            text: "etcd would lose quorum, because \(count - rest.count) of its \(count) voting members are in \(site)",
            advice: """
                Add a witness in \(location) ("patroni join --witness --site NAME"). Every site must have fewer than \
                half of the voting members.
                """)
    }
}
