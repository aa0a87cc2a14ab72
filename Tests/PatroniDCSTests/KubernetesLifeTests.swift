// How the store in Kubernetes lives with a busy server, lost nodes and a long past; and kubeconfig files.

import KubernetesTestServer
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniDCS

@Suite("Kubernetes' own ways") struct KubernetesLifeTests {
    private func at(_ seconds: Double) -> Moment { Moment(nanoseconds: Int64(seconds * 1e9)) }

    private func pod(_ more: String, status: String = "fine", sign: String? = nil) throws -> KubernetesObject {
        let annotations = sign.map { "{status: '\(status)', confirmed: '\($0)'}" } ?? "{status: '\(status)'}"
        let text = """
            {metadata: {name: p, resourceVersion: '7', annotations: \(annotations)\(more)}
            """
        return try #require(KubernetesObject(try YAML.parse(text)))
    }

    private static let ready = "}, status: {phase: Running, conditions: [{type: Ready, status: 'True'}]}"
    private static let unready =
        "}, status: {phase: Running, conditions: [{type: Ready, status: 'False', reason: ContainersNotReady}]}"
    private static let lost = "}, status: {phase: Running, conditions: [{type: Ready, status: 'False'}]}"
    private static let marked =
        "}, status: {phase: Running, conditions: [{type: Ready, status: 'False', reason: NodeNotReady}]}"
    private static let deleted =
        ", deletionTimestamp: '2026-01-01T00:00:30Z', deletionGracePeriodSeconds: 30}, status: {phase: Running}"

    @Test func `Kubernetes tells which pods are in doubt`() throws {
        #expect(try pod(Self.ready).disruption == nil)
        #expect(try pod(Self.unready).disruption == nil)
        #expect(try pod("}").disruption == nil)
        #expect(try pod(Self.lost).disruption == .lostNode)
        #expect(try pod(Self.marked).disruption == .lostNode)
        #expect(try pod("}, status: {phase: Failed, reason: Evicted}").disruption == .terminated)
        let doubt = try #require(try pod(Self.deleted).disruption)
        let end = WallTime(secondsSince1970: 1_767_225_630)
        #expect(doubt == .deleted(grace: .seconds(30), end: end))
        #expect(!doubt.isDead(at: end + .seconds(30), ttl: .seconds(30)))
        #expect(doubt.isDead(at: end + .seconds(31), ttl: .seconds(30)))
    }

    @Test func `a member has the node and the state of its pod`() throws {
        func member(_ more: String) throws -> Member? {
            Cluster(keys: KubernetesClusterSnapshot(pods: [try pod(more, status: "{}")]).keys).member("p")
        }
        #expect(try member(Self.ready + ", spec: {nodeName: n1}")?.pod == MemberPod(node: "n1"))
        #expect(try member(Self.lost)?.pod == MemberPod(node: nil, isNodeUnready: true))
        #expect(try member(Self.deleted)?.pod == MemberPod(node: nil, terminationGrace: .seconds(30)))
        #expect(try member(Self.deleted)?.json[MemberPod.fieldName] == nil)
    }

    @Test func `the eviction from a lost node does not bring an expired member back`() throws {
        var pods = PodLivenessTracker()
        pods.observe([try pod(Self.lost)], at: at(100))
        pods.observe([try pod(", deletionTimestamp: '2026-01-01T00:00:30Z'" + Self.lost)], at: at(400))
        #expect(pods.hasExpired("p", at: at(401), ttl: .seconds(20)))
    }

    @Test func `a pod in doubt counts as long as its agent speaks`() throws {
        var pods = PodLivenessTracker()
        func isGone(_ seconds: Double) -> Bool { pods.hasExpired("p", at: at(seconds), ttl: .seconds(20)) }
        pods.observe([try pod(Self.lost)], at: at(100))
        #expect(!isGone(120))
        #expect(isGone(121))
        pods.observe([try pod(Self.lost, sign: "1")], at: at(119))
        #expect(!isGone(139))
        // Whatever else changes in the object is no word of the agent's.
        pods.observe([try pod(Self.lost, sign: "1")], at: at(130))
        #expect(isGone(140))
        pods.observe([try pod(Self.ready, sign: "1")], at: at(141))
        #expect(!isGone(999))
        pods.observe([try pod(Self.deleted, sign: "1")], at: at(1000))
        #expect(!isGone(1050))
        #expect(isGone(1051))
    }

    @Test(.enabled(if: !KubernetesBench.isReal, "needs the test server"))
    func `a member leaves the cluster when Kubernetes has given its pod up`() async throws {
        let bench = try await StoreBench(.configMaps)
        let server = try #require(bench.kubernetes?.server)
        let (a, b) = (try await bench.store("a", ttl: .seconds(1)), try await bench.store("b"))
        for store in [a, b] {
            #expect(await store.publishMember(["state": "running", "role": "replica"], by: bench.soon()).isWritten)
        }
        try await bench.waitUntil(a) { $0.members.count == 2 }
        await b.close()
        for name in ["a", "b"] {
            try server.patch("pods", name, ["status": ["conditions": [["type": "Ready", "status": "False"]]]])
        }
        try await bench.waitUntil(a) { $0.members.map(\.name) == ["a"] }
        await a.close()
    }

    @Test(.enabled(if: !KubernetesBench.isReal, "needs the test server"))
    func `a busy server's renewal succeeds in time though it asks for patience`() async throws {
        let bench = try await StoreBench(.configMaps)
        let server = try #require(bench.kubernetes?.server)
        let a = try await bench.store("a")
        _ = try await a.readCluster(by: bench.soon())
        #expect(await a.acquireLeader(by: bench.soon()).isHeld)
        let busy = server.add(
            .throttle(retryAfter: 3600), on: RequestPattern(method: "PATCH", resource: "configmaps"), times: 1)
        #expect(await a.renewLeader(by: bench.briefly(5)).isHeld)
        #expect(server.timesMet(busy) == 1)
        await a.close()
    }

    @Test(.enabled(if: !KubernetesBench.isReal, "needs the test server"))
    func `a replica removes the leader label from a lost pod, unless that pod has the lock`() async throws {
        let bench = try await StoreBench(.configMaps)
        let server = try #require(bench.kubernetes?.server)
        let (replica, leader) = (try await bench.store("a", ttl: .seconds(1)), try await bench.store("b"))
        _ = try await leader.readCluster(by: bench.soon())
        #expect(await leader.acquireLeader(by: bench.soon()).isHeld)
        #expect(await leader.publishMember(["state": "running", "role": "primary"], by: bench.soon()).isWritten)
        try server.addPod("lost", address: "10.77.0.20", labels: ["role": "primary"])
        try server.addPod("healthy", address: "10.77.0.21", labels: ["role": "primary"])
        for name in ["b", "lost"] {
            try server.patch("pods", name, ["status": ["conditions": [["type": "Ready", "status": "False"]]]])
        }
        try await eventually("the stale label is removed", within: .seconds(30)) { () -> Bool in
            _ = try await replica.readCluster(by: bench.soon())
            _ = await replica.publishMember(["state": "running", "role": "replica"], by: bench.soon())
            return try server.label("role", ofPod: "lost") == nil
        }
        #expect(try server.label("role", ofPod: "b") == "primary")
        #expect(try server.label("role", ofPod: "healthy") == "primary")
        await replica.close()
        await leader.close()
    }

    @Test func `a watch that is refused comes back less and less often`() {
        let pauses = [0, 1, 5, 8, 10, 11, 500].map { KubernetesWatchState.backoff(failures: $0, jitter: 0) }
        #expect(pauses == [20, 40, 640, 5120, 20480, 30000, 30000].map { .milliseconds($0) })
        #expect(KubernetesWatchState.backoff(failures: 11, jitter: 1) == .seconds(20))
    }

    @Test func `an older object counts when the server itself went back`() throws {
        func object(_ version: Int) throws -> KubernetesObject {
            try #require(KubernetesObject(["metadata": ["name": "x", "resourceVersion": .string("\(version)")]]))
        }
        var cache = KubernetesCache()
        cache.updateIfNewer(try object(90))
        let asked = cache.changeCount
        // A watch was faster than the answer.
        cache.updateIfNewer(try object(95))
        let wasOld = !cache.applyResponse(try object(92), changeCountAtRequest: asked)
        #expect(wasOld && cache["x"]?.version == KeyVersion(95))
        let wentBack = cache.applyResponse(try object(20), changeCountAtRequest: cache.changeCount)
        #expect(wentBack && cache["x"]?.version == KeyVersion(20))
        let isSame = !cache.applyResponse(try object(20), changeCountAtRequest: cache.changeCount)
        #expect(isSame)
    }

    // MARK: history

    private func history(_ count: Int) -> TimelineHistory {
        TimelineHistory(
            rows: (1...count).map {
                TimelineHistory.Row(
                    timeline: Timeline(UInt32($0)), switchpoint: LSN(UInt64($0) << 20),
                    reason: "no recovery target specified", time: "2026-01-01T00:00:00+00:00", newLeader: "pg1")
            })
    }

    @Test func `of a long history the newest part is kept, and the configuration has room`() async throws {
        let all = history(9000)
        let kept = all.newestRows(fittingInBytes: 1000)
        #expect((8...13).contains(kept.rows.count))
        #expect(kept.rows.last == all.rows.last)
        #expect(history(3).newestRows(fittingInBytes: 1000) == history(3))

        let bench = try await StoreBench(.configMaps)
        let a = try await bench.store("a")
        #expect(await a.writeConfiguration(["ttl": 30], ifVersion: nil, by: bench.soon()).isWritten)
        #expect(await a.writeHistory(all, over: nil, by: bench.soon()).isWritten)
        let stored = try #require(try await a.readLatestCluster(by: bench.soon()).history)
        #expect(stored.current == all.current)
        #expect((100..<1000).contains(stored.rows.count))

        // Patroni writes all of it, as far as Kubernetes takes it.
        let long = history(2800).json.text()
        #expect(long.utf8.count > 200_000)
        let api = try #require(bench.kubernetes)
        try await api.patch(
            .configmaps, "\(bench.scope)-config", ["metadata": ["annotations": ["history": .string(long)]]])
        let before = try await a.readLatestCluster(by: bench.soon())
        let large: JSONObject = ["ttl": 30, "postgresql": ["pg_hba": .string(String(repeating: "x", count: 100_000))]]
        let version = try #require(before.configuration?.version)
        #expect(await a.writeConfiguration(large, ifVersion: version, by: bench.soon()).isWritten)
        let after = try await a.readLatestCluster(by: bench.soon())
        #expect(after.configuration?.values == large)
        #expect(after.history?.current == before.history?.current)
        await a.close()
    }

    // MARK: kubeconfig

    private static let first = """
        clusters:
        - {name: c, cluster: {server: 'https://one:1', certificate-authority: ca.crt}}
        contexts:
        - {name: x, context: {cluster: c, user: u, namespace: n}}
        """
    private static let second = """
        current-context: x
        clusters:
        - {name: c, cluster: {server: 'https://two:2', insecure-skip-tls-verify: true}}
        users:
        - {name: u, user: {client-certificate: keys/u.crt, client-key: /abs/u.key, tokenFile: ../token}}
        """

    @Test func `several kubeconfig files are one, and each one's paths count from its folder`() throws {
        let files = [("/a/one", Self.first), ("/b/two", Self.second)].map {
            (path: FilePath($0), bytes: Array($1.utf8))
        }
        let access = try Kubeconfig.connectionSettings(from: files, context: "unknown")
        #expect(access.server.url == "https://one:1")
        #expect(access.namespace == "n")
        #expect(access.tls.caFile == "/a/ca.crt")
        #expect(access.tls.verifiesServer)
        #expect(access.tls.identity == TLSIdentity(certificateFile: "/b/keys/u.crt", keyFile: "/abs/u.key"))
        #expect(access.credentials == .tokenFile("/b/../token"))
        #expect(Kubeconfig.paths(["KUBECONFIG": "/a/one::/b/two", "HOME": "/h"]) == ["/a/one", "/b/two"])
        #expect(Kubeconfig.paths(["KUBECONFIG": "", "HOME": "/h"]) == ["/h/.kube/config"])
    }

    @Test func `an empty tls-server-name is none`() throws {
        let named = Self.first.replacing("ca.crt", with: "ca.crt, tls-server-name: ''")
        let files = [("/a/one", named), ("/b/two", Self.second)].map { (path: FilePath($0), bytes: Array($1.utf8)) }
        let access = try Kubeconfig.connectionSettings(from: files, context: "x")
        #expect(access.server.url == "https://one:1")
        #expect(access.expectedCertificateName == "kubernetes.default.svc")
    }

    @Test func `of several kubeconfig files some may be missing`() throws {
        let folder = try temporaryDirectory("kubeconfig")
        defer { try? FileTree.remove(FilePath(folder)) }
        try AtomicFile.write(FilePath("\(folder)/one"), Self.first)
        try AtomicFile.write(FilePath("\(folder)/two"), Self.second)
        var settings = KubernetesSettings(labels: [])
        settings.kubeconfigContext = "x"
        let found = try KubernetesConnectionSettings.find(
            settings, environment: ["KUBECONFIG": "\(folder)/none:\(folder)/one:\(folder)/two"], directory: "/nowhere")
        #expect(found.tls.caFile?.string == "\(folder)/ca.crt")
        #expect(throws: DCSError.self) {
            try KubernetesConnectionSettings.find(
                settings, environment: ["KUBECONFIG": "\(folder)/none"], directory: "/nowhere")
        }
    }
}
