// `patroni remove --force`: continues the cluster with this node alone after etcd has lost quorum.

import PatroniClusterModel
import PatroniConfiguration
import PatroniDCSCore
import PatroniHTTP
import PatroniPlatform
import PatroniSupport

struct QuorumRecovery: Sendable {
    let host: Host
    let node: NodeRecord
    let admin: EtcdAdmin

    /// The information that this node can gather locally while etcd has no quorum.
    struct State: Sendable {
        var cluster: Cluster?
        var configuration: EffectiveConfiguration
        var dataLossRisk: SurvivorDataLossRisk
    }

    private var name: MemberName { MemberName(node.name) }
    private var localEtcdURL: String { host.layout.etcdClientURL(at: node.address) }

    func readLocalState(etcdVoterCount: Int) async throws(NodeError) -> State {
        guard FileReading.exists(host.layout.configurationFile) else {
            throw NodeError(
                """
                cannot recover the cluster on this node: it is not a database node
                HINT: Run this command on a surviving database node.
                """)
        }
        let local = try LocalMember(host).settings
        var configuration = try NodeError.catching { try EffectiveConfiguration(local: local, dynamic: [:]) }
        let prefix = ClusterPath(configuration.agent.clusterID).prefix
        let cluster =
            await admin.hasSeenLeader(localEtcdURL) ? try? await readClusterFromLocalEtcd(prefix: prefix) : nil
        if let dynamic = cluster?.configuration?.values {
            configuration = (try? EffectiveConfiguration(local: local, dynamic: dynamic)) ?? configuration
        }
        let risk = SurvivorDataLossRisk(
            name: name, cluster: cluster, settings: configuration.cluster, voters: etcdVoterCount)
        return State(cluster: cluster, configuration: configuration, dataLossRisk: risk)
    }

    /// Restarts etcd as a single-member cluster and keeps all of its data. `ETCD_FORCE_NEW_CLUSTER` is set for this
    /// start only.
    func restartEtcdAlone() async throws(NodeError) {
        try await host.services.stop(Services.etcd)
        try await EtcdSnapshots(host: host).copyLocalDatabase(before: "forced-removal")
        try OwnedFile.createDirectory(host.layout.etcdRuntimeDirectory, for: .owner)
        try OwnedFile.write(host.layout.etcdOneTimeSettingsFile, "ETCD_FORCE_NEW_CLUSTER=true\n", for: .owner)
        defer { try? OwnedFile.remove(host.layout.etcdOneTimeSettingsFile) }
        try await host.services.restart(Services.etcd)
        if try EtcdEndpointsFile(layout: host.layout).update(try await admin.promoteLearner(at: node.address)) {
            try await host.services.reloadIfRunning(Services.agent)
        }
    }

    /// If maintenance mode or this member's tags prevent its promotion, returns the reason followed by a hint.
    func promotionBlocker(_ state: State) -> String? {
        if state.cluster?.leaderName == name { return nil }
        if state.configuration.cluster.isPaused {
            return
                "the cluster is in maintenance mode.\nHINT: Run \"patronictl resume\", and then run this command again."
        }
        if !state.configuration.agent.tags.isEligibleForPromotion {
            return """
                its tags prohibit failover.
                HINT: Remove the nofailover or failover_priority tag from this node's configuration file, reload \
                patroni.service, and then run this command again.
                """
        }
        return nil
    }

    /// Requests a manual failover to this node, which overrides the rules that keep a stale or asynchronous replica
    /// from becoming leader. A manual failover does not override the member list in the `/failsafe` key, so that key is
    /// deleted if it does not list this node. The next leader writes the key again.
    func requestPromotion(_ state: State) async throws(NodeError) {
        let prefix = ClusterPath(state.configuration.agent.clusterID).prefix
        let cluster = try await readClusterFromLocalEtcd(prefix: prefix)
        if cluster.leaderName == name { return }
        if let failsafe = cluster.failsafe, failsafe[name] == nil {
            try await admin.post(
                to: localEtcdURL, path: "kv/deleterange",
                body: ["key": .string(Base64.encode(prefix + ClusterKey.failsafe))])
        }
        let request = FailoverRequest(leader: nil, candidate: name).json.text()
        try await admin.post(
            to: localEtcdURL, path: "kv/put",
            body: [
                "key": .string(Base64.encode(prefix + ClusterKey.failover)), "value": .string(Base64.encode(request)),
            ])
    }

    /// Waits until this node is the leader. The former leader's lock must expire first, which takes up to one `ttl`.
    func waitForPromotion(_ state: State) async throws(NodeError) {
        let member = try LocalMember(host)
        try await retrying(within: state.configuration.cluster.ttl * 2 + .seconds(60)) { () throws(NodeError) in
            let status = await member.fetchRESTResource("patroni")
            if status?["role"] == "primary" || status?["role"] == "standby_leader", status?["state"] == "running",
                status?["cluster_unlocked"] != true, (try? await member.cluster())?.leaderName == name
            {
                return
            }
            throw NodeError(
                """
                etcd is running, but \(name) has not become the leader
                HINT: Check "patronictl why" and "journalctl -u patroni", fix the error, and run this command again.
                """)
        }
    }

    /// Reads the cluster's keys from the local etcd member. A serializable read needs no quorum.
    private func readClusterFromLocalEtcd(prefix: String) async throws(NodeError) -> Cluster {
        let range: JSONObject = [
            "key": .string(Base64.encode(prefix)), "range_end": .string(Base64.encode(prefix.dropLast() + "0")),
            "serializable": true,
        ]
        var keys: [String: StoredKey] = [:]
        for row in try await admin.post(to: localEtcdURL, path: "kv/range", body: range)["kvs"]?.array ?? [] {
            func bytes(_ field: String) -> [UInt8] { row[field]?.string.flatMap(Base64.decode) ?? [] }
            keys[String(decoding: bytes("key").dropFirst(prefix.utf8.count), as: UTF8.self)] = StoredKey(
                value: String(decoding: bytes("value"), as: UTF8.self),
                version: KeyVersion(row["mod_revision"]?.string ?? "0"))
        }
        return Cluster(keys: keys)
    }
}
