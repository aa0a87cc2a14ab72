// A snapshot of the etcd cluster's membership and health, with checks for whether a member can be added or removed.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport

struct EtcdClusterStatus: Sendable, Equatable {
    struct Member: Sendable, Equatable {
        /// The member ID in decimal, as the JSON gateway returns it.
        var id: String
        /// The member's name, or an empty string if the member has never started.
        var name: String
        var peerURL: String
        var clientURL: String?
        var isLearner: Bool
        /// The member's status, or nil if it is not responding.
        var status: Status?

        /// Parses an entry of `cluster/member/list`.
        init(_ row: JSON) {
            id = row["ID"]?.string ?? ""
            name = row["name"]?.string ?? ""
            peerURL = row["peerURLs"].stringArray.first ?? ""
            clientURL = row["clientURLs"].stringArray.first { (try? EtcdSettings.validateMemberURL($0)) != nil }
            isLearner = row["isLearner"]?.bool ?? false
            status = row["status"]?.object.map { Status(.object($0)) }
        }

        var json: JSON {
            [
                "ID": .string(id), "name": .string(name), "peerURLs": [.string(peerURL)],
                "clientURLs": JSON(strings: clientURL.map { [$0] } ?? []), "isLearner": .bool(isLearner),
                "status": status?.json ?? .null,
            ]
        }

        var address: String { EtcdClusterStatus.host(of: peerURL) ?? "" }
        /// The name to show to the operator. Special characters are never included, because the name appears in
        /// suggested shell commands.
        var displayName: String {
            if NodeRecord.isValid(name: name) { return name }
            return (try? EtcdSettings.validateMemberURL(peerURL)) == nil ? "invalid-member" : address
        }
        /// Whether the member responds and has a leader, so that it counts toward quorum.
        var isHealthy: Bool { status?.leaderID != nil }
        var isLeader: Bool { status?.leaderID == id }
    }

    /// The response to `maintenance/status`, in which numbers are strings and zero values are omitted.
    struct Status: Sendable, Equatable {
        let json: JSON

        init(_ json: JSON) { self.json = json }

        var version: String { json["version"]?.string ?? "" }
        var leaderID: String? { json["leader"]?.string.flatMap { $0 == "0" ? nil : $0 } }
        var databaseSize: Int64 { Int64(json["dbSize"]?.string ?? "") ?? 0 }
        var databaseSizeInUse: Int64 { Int64(json["dbSizeInUse"]?.string ?? "") ?? databaseSize }
        var revision: String { json["header"]?["revision"]?.string ?? "0" }
        func hasAlarm(_ name: String) -> Bool { json["errors"].stringArray.contains { $0.contains("alarm:\(name)") } }
    }

    var members: [Member]

    var voters: [Member] { members.filter { !$0.isLearner } }
    /// The display names of the unhealthy voters.
    private var unhealthyVoterNames: [String] { voters.filter { !$0.isHealthy }.map(\.displayName) }
    var hasQuorum: Bool { voters.count(where: \.isHealthy) > voters.count / 2 }
    var isFullyHealthy: Bool { members.allSatisfy { $0.isHealthy && !$0.isLearner } }
    var clientURLs: [String] { voters.compactMap(\.clientURL) }
    func hasAlarm(_ name: String) -> Bool { members.contains { $0.status?.hasAlarm(name) == true } }

    func member(at address: String) -> Member? { members.first { $0.address == address } }

    static func host(of url: String) -> String? {
        Endpoint.splitHostAndPort(String(url.trimmingPrefix("https://")), defaultPort: 0)?.host
    }

    /// Returns an error message if an existing etcd member already has this name or address. `hasData` is true if the
    /// joining node has etcd data from an earlier run, in which case the member at that address is the node itself.
    func conflict(withName name: String, at address: String, hasData: Bool) -> String? {
        if let duplicate = members.first(where: { $0.name == name && $0.address != address }) {
            return """
                the name "\(name)" is already used by the node at \(duplicate.address)
                HINT: Choose another name with --name (if a join has already started on this node, run "patroni leave" \
                first). If the other node is permanently lost, run "patroni remove \(name)" on a surviving node.
                """
        }
        guard let known = member(at: address), !known.name.isEmpty, !hasData else { return nil }
        return """
            etcd already has a member "\(known.displayName)" at \(address), but this node does not have that member's \
            etcd data
            HINT: If this node is a replacement, first run "patroni remove \(known.displayName)" on a surviving node.
            """
    }

    /// Returns the reason why a node with this name and address cannot be added.
    func blocker(toAdding name: String, at address: String, hasData: Bool) -> String? {
        if let conflict = conflict(withName: name, at: address, hasData: hasData) { return conflict }
        if unhealthyVoterNames.isEmpty || member(at: address) != nil { return nil }
        return """
            could not add an etcd member: etcd is unhealthy or unreachable on \
            \(unhealthyVoterNames.joinedAsList("and"))
            HINT: Check that patroni-etcd.service is running there and that its client port is open. If a node is \
            permanently lost, run "patroni remove \(unhealthyVoterNames.joined(separator: " "))" on a surviving node.
            """
    }

    /// Returns the reason why removing `member` is unsafe, such as a loss of quorum, or nil if the removal is safe.
    func blocker(toRemoving member: Member) -> String? {
        let rest = voters.filter { $0.id != member.id }
        if rest.isEmpty {
            return """
                cannot remove "\(member.displayName)": it is the only node of the cluster
                HINT: Add another node first. To shut down the cluster permanently and keep the PostgreSQL data \
                directory, run "patroni leave --force".
                """
        }
        guard hasQuorum else {
            let unreachable = voters.filter { $0.status == nil }.map(\.displayName)
            let detail = unreachable.isEmpty ? "" : " (unreachable: \(unreachable.joined(separator: ", ")))"
            return """
                could not change etcd membership: quorum is lost\(detail)
                HINT: Bring the failed nodes back online. If they are permanently lost, run "patroni remove --force" \
                with their names on the surviving database node.
                """
        }
        let healthyCount = rest.count(where: \.isHealthy)
        if healthyCount > rest.count / 2 { return nil }
        return """
            cannot remove "\(member.displayName)": etcd would lose quorum, with only \(healthyCount) of \(rest.count) \
            remaining voting members healthy
            HINT: Bring \(unhealthyVoterNames.joinedAsList("and")) back online first. If a node is permanently lost, \
            run "patroni remove \(unhealthyVoterNames.joined(separator: " "))".
            """
    }

    /// Returns a warning if there are two voters, because such a cluster tolerates no failures.
    static func voterCountWarning(voters: Int) -> ClusterProblem? {
        guard voters == 2 else { return nil }
        return ClusterProblem(
            .etcd, about: "voters",
            message:
                "etcd has only 2 voting members and loses quorum if either fails, so automatic failover is not possible.",
            advice: "Add a third node. To add a node that runs only etcd, use \"patroni join --witness\".")
    }
}
