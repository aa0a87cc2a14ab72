// Queries and changes the membership of the cluster's own etcd through its JSON gateway.

import PatroniConfiguration
import PatroniDCS
import PatroniDCSCore
import PatroniHTTP
import PatroniPlatform
import PatroniSupport

/// An etcd administration client. Its operations can be repeated safely, because each skips a change that is already in
/// effect.
struct EtcdAdmin: Sendable {
    private let host: Host
    private let http: HTTPTransport
    /// The client URLs that are queried for the member list.
    private let seedURLs: [String]
    /// It is confirmed immediately before each change of the membership.
    var claim: OperationClaim?

    init(_ host: Host, seedURLs: [String]) throws(NodeError) {
        var tls = ClientTLSSettings()
        tls.caFile = host.layout.caCertificate
        tls.identity = TLSIdentity(certificateFile: host.layout.memberCertificateAndKeyFile)
        http = try NodeError.catching { try HTTPTransport(tls: tls, time: host.time) }
        self.host = host
        self.seedURLs = seedURLs
    }

    /// Creates a client that queries the etcd member on this node first, and then the other known etcd members.
    init(_ host: Host, _ node: NodeRecord) throws(NodeError) {
        let own = host.layout.etcdClientURL(at: node.address)
        let known = EtcdEndpointsFile(layout: host.layout).urls + (node.unfinishedSetupPlan?.etcdURLs ?? [])
        try self.init(host, seedURLs: [own] + known.filter { $0 != own })
    }

    @discardableResult
    func post(to url: String, path: String, body: JSONObject = [:], within limit: Duration = .seconds(10))
        async throws(NodeError) -> JSON
    {
        let request = HTTPRequest(.post, "\(url)/v3/\(path)", body: Array(body.text().utf8))
        let response: HTTPClientResponse
        do throws(HTTPFailure) { response = try await http.send(request, by: host.time.now + limit) } catch {
            throw NodeError("etcd is not responding: \(error)")
        }
        let json = response.json
        guard let json, response.isSuccess else {
            let reason = json?["message"]?.string ?? "HTTP status \(response.status)"
            throw NodeError("etcd at \(url) rejected the request: \(reason)")
        }
        return json
    }

    /// Returns all members and their status. `excluded` is the URL of a member that is not expected to be running.
    func clusterStatus(excluding excluded: String? = nil) async throws(NodeError) -> EtcdClusterStatus {
        var failures: [String] = []
        var fallback: EtcdClusterStatus?
        for seed in seedURLs where seed != excluded {
            do throws(NodeError) {
                let rows =
                    try await post(to: seed, path: "cluster/member/list", within: .seconds(3))["members"]?.array ?? []
                let etcdStatus = EtcdClusterStatus(
                    members: await fetchStatus(of: rows.map(EtcdClusterStatus.Member.init)))
                // Prefer the response of a member that has quorum, because an etcd member that is isolated by a network
                // partition might have a stale member list.
                if etcdStatus.hasQuorum { return etcdStatus }
                fallback = fallback ?? etcdStatus
            } catch { failures.append("\(error)") }
        }
        guard let fallback else {
            throw NodeError(
                """
                could not reach any etcd member: etcd is down or port \(host.layout.ports.etcdClients) is blocked \
                (\(failures.joined(separator: "; ")))
                """)
        }
        return fallback
    }

    /// Returns the `cluster/member/list` responses of the etcd servers that have quorum. A linearizable read tests each
    /// server first.
    func quorumConfirmedMemberLists() async -> [JSON] {
        await withTaskGroup(of: JSON?.self) { group in
            for seed in seedURLs {
                group.addTask {
                    guard
                        (try? await post(
                            to: seed, path: "kv/range", body: EtcdMembership.linearizableReadRequestBody,
                            within: .seconds(3))) != nil
                    else { return nil }
                    return try? await post(to: seed, path: "cluster/member/list", within: .seconds(3))
                }
            }
            return await group.reduce(into: []) { if let list = $1 { $0.append(list) } }
        }
    }

    /// Returns whether the etcd process at `url` has had a leader at any time since it started.
    func hasSeenLeader(_ url: String) async -> Bool {
        let metrics = try? await http.send(HTTPRequest(.get, url + "/metrics"), by: host.time.now + .seconds(5))
        let line = metrics?.text.split(separator: "\n").first { $0.hasPrefix("etcd_server_leader_changes_seen_total ") }
        return line?.split(separator: " ").last.flatMap { Double($0) } ?? 0 > 0
    }

    private func fetchStatus(of members: [EtcdClusterStatus.Member]) async -> [EtcdClusterStatus.Member] {
        await withTaskGroup(of: EtcdClusterStatus.Member.self) { group in
            for listed in members {
                group.addTask {
                    var member = listed
                    guard let url = member.clientURL,
                        let status = try? await post(to: url, path: "maintenance/status", within: .seconds(3)),
                        status["header"]?["member_id"]?.string == member.id
                    else { return member }
                    member.status = EtcdClusterStatus.Status(status)
                    return member
                }
            }
            return await group.reduce(into: []) { $0.append($1) }.sorted { $0.displayName < $1.displayName }
        }
    }

    /// Returns the client URL of a healthy voter.
    func healthyVoterURL(in etcdStatus: EtcdClusterStatus, excluding id: String? = nil) throws(NodeError) -> String {
        guard let url = etcdStatus.voters.first(where: { $0.isHealthy && $0.id != id })?.clientURL else {
            throw NodeError("etcd has no leader. HINT: Check \"journalctl -u patroni-etcd\" on each node.")
        }
        return url
    }

    // MARK: Membership changes

    /// Adds a node as a learner and returns the new membership. A learner does not count toward quorum, so a node that
    /// fails to start does not affect the cluster.
    func addLearner(_ name: String, at address: String, hasData: Bool) async throws(NodeError) -> EtcdClusterStatus {
        var (hasSnapshot, isChecked) = (false, false)
        let own = host.layout.etcdClientURL(at: address)
        // Retries are needed because etcd requires its voters to have been connected for five seconds, and accepts only
        // one learner at a time.
        return try await retrying(within: .seconds(90)) { () throws(NodeError) in
            let before: EtcdClusterStatus
            do throws(NodeError) {
                before = try await retrying(within: .seconds(10)) { () throws(NodeError) in
                    let etcdStatus = try await clusterStatus(excluding: own)
                    if let conflict = etcdStatus.conflict(withName: name, at: address, hasData: hasData) {
                        throw NodeError(conflict, isPermanent: true)
                    }
                    if let obstacle = etcdStatus.blocker(toAdding: name, at: address, hasData: hasData) {
                        throw NodeError(obstacle)
                    }
                    return etcdStatus
                }
            } catch { throw NodeError(error.description, isPermanent: true) }
            if !isChecked { try await EtcdJoinCheck(host: host).run(before, address: address) }
            isChecked = true
            if before.member(at: address) != nil { return before }
            if let other = before.members.first(where: \.isLearner) {
                throw NodeError(
                    """
                    cannot add this node to etcd: node "\(other.displayName)" has not finished joining
                    HINT: Only one node can join at a time. Complete "patroni join" on that node, or run "patroni \
                    remove \(other.displayName)" on an existing node.
                    """)
            }
            if !hasSnapshot {
                try await EtcdSnapshots(host: host).take(from: try healthyVoterURL(in: before), before: "join")
            }
            hasSnapshot = true
            try await claim?.require()
            let body: JSONObject = ["peerURLs": [.string(host.layout.etcdPeerURL(at: address))], "isLearner": true]
            let rows =
                try await post(to: try healthyVoterURL(in: before), path: "cluster/member/add", body: body)["members"]?
                .array ?? []
            return EtcdClusterStatus(members: rows.map(EtcdClusterStatus.Member.init))
        }
    }

    /// Promotes a learner, retrying until it has caught up. Returns the membership once the new voter is healthy.
    func promoteLearner(at address: String) async throws(NodeError) -> EtcdClusterStatus {
        try await retrying(within: .seconds(120)) { () throws(NodeError) in
            let current = try await clusterStatus()
            guard let member = current.member(at: address) else {
                throw NodeError("this node (\(address)) is not in the etcd member list\nHINT: Run this command again.")
            }
            guard member.isHealthy else {
                let state =
                    member.status == nil
                    ? "is not responding at \(host.layout.etcdClientURL(at: address))" : "has no leader"
                throw NodeError(
                    "etcd on this node \(state)\nHINT: See \"journalctl -u patroni-etcd\". The other nodes must be able "
                        + "to connect to port \(host.layout.ports.etcdPeers) on this node.")
            }
            guard member.isLearner else { return current }
            try await claim?.require()
            try await post(
                to: try healthyVoterURL(in: current), path: "cluster/member/promote", body: ["ID": .string(member.id)])
            throw NodeError("the etcd member on this node has not yet been promoted from learner to voting member")
        }
    }

    /// Removes a member and returns the remaining membership.
    @discardableResult
    func removeMember(at address: String) async throws(NodeError) -> EtcdClusterStatus {
        var hasSnapshot = false
        return try await retrying(within: .seconds(30)) { () throws(NodeError) in
            let current = try await clusterStatus()
            guard let member = current.member(at: address) else { return current }
            if let obstacle = current.blocker(toRemoving: member) { throw NodeError(obstacle) }
            let other = try healthyVoterURL(in: current, excluding: member.id)
            if !hasSnapshot { try await EtcdSnapshots(host: host).take(from: other, before: "removal") }
            hasSnapshot = true
            try await transferLeadership(from: member, in: current)
            try await claim?.require()
            if !member.name.isEmpty {
                try await recordDeparture(ofNode: member.name, hasDeparted: true, etcdURL: other)
            }
            try await post(to: other, path: "cluster/member/remove", body: ["ID": .string(member.id)])
            return EtcdClusterStatus(members: current.members.filter { $0.id != member.id })
        }
    }

    /// Transfers etcd's leadership away from a member that is about to stop, which avoids an election.
    func transferLeadership(from member: EtcdClusterStatus.Member, in etcdStatus: EtcdClusterStatus)
        async throws(NodeError)
    {
        guard member.isLeader, let url = member.clientURL,
            let next = etcdStatus.voters.first(where: { $0.isHealthy && $0.id != member.id })
        else { return }
        try await post(to: url, path: "maintenance/transfer-leadership", body: ["targetID": .string(next.id)])
    }

    // MARK: Node keys

    /// The prefix of the etcd keys that describe nodes. The prefix is outside the DCS path of every Patroni cluster, so
    /// agents never see these keys.
    private static let keyPrefix = "/patroni-machines/"

    private static func key(_ name: String) -> JSON { .string(Base64.encode(keyPrefix + name)) }

    /// Returns the nodes that have left or were removed, so that `patronictl top` does not report them as missing.
    func departedNodeNames(etcdURL url: String) async throws(NodeError) -> [String] {
        let range: JSONObject = [
            "key": Self.key("departed/"), "range_end": Self.key("departed0"), "serializable": true,
        ]
        return (try await post(to: url, path: "kv/range", body: range, within: .seconds(3))["kvs"]?.array ?? [])
            .compactMap { row in
                let key = String(decoding: row["key"]?.string.flatMap(Base64.decode) ?? [], as: UTF8.self)
                return key.split(separator: "/").last.map(String.init)
            }
    }

    func recordDeparture(ofNode name: String, hasDeparted: Bool, etcdURL url: String) async throws(NodeError) {
        try await post(
            to: url, path: hasDeparted ? "kv/put" : "kv/deleterange", body: ["key": Self.key("departed/\(name)")])
    }

    /// Deletes the record of a node's earlier departure. A witness keeps the record, because the database member with
    /// its name does not return.
    func recordJoin(ofNode name: String, as role: NodeRecord.Role, etcdURL url: String) async throws(NodeError) {
        if role != .witness { try await recordDeparture(ofNode: name, hasDeparted: false, etcdURL: url) }
    }

    /// Runs `work` while holding the cluster-wide maintenance lock in etcd. Returns false if another node holds the
    /// lock. If `work` throws, the lock stays held until its etcd lease expires.
    func withMaintenanceLock(holder name: String, etcdURL url: String, _ work: () async throws(NodeError) -> Void)
        async throws(NodeError) -> Bool
    {
        let lease = try await post(to: url, path: "lease/grant", body: ["TTL": 300])["ID"] ?? .null
        let key = Self.key("turn")
        let claim: JSONObject = [
            "compare": [["key": key, "target": "CREATE", "create_revision": "0"]],
            "success": [["request_put": ["key": key, "value": .string(Base64.encode(name)), "lease": lease]]],
        ]
        let isAcquired = try await post(to: url, path: "kv/txn", body: claim)["succeeded"] == true
        if isAcquired { try await work() }
        _ = try? await post(to: url, path: "lease/revoke", body: ["ID": lease])
        return isAcquired
    }
}
