// The Kubernetes DCS when other clients delete or change its objects, the API server is overloaded, or its etcd is restored.

import KubernetesTestServer
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import TestSupport
import Testing

@testable import PatroniDCS

@Suite(.enabled(if: !KubernetesBench.isReal, "faults need the test server"), .fewAtATime)
struct KubernetesReconcileTests {
    private struct Setup {
        let bench: StoreBench
        let server: KubernetesTestServer
        let store: any DCSClient

        init(_ kind: StoreKind) async throws {
            bench = try await StoreBench(kind)
            server = try #require(bench.kubernetes?.server)
            store = try await bench.store("a", loopWait: .milliseconds(100))
        }

        var labels: JSON { ["application": "patroni", "cluster-name": .string(bench.scope)] }

        func lead() async throws {
            _ = try await store.readCluster(by: bench.soon())
            #expect(await store.acquireLeader(by: bench.soon()).outcome == .held)
        }

        func renewLeaderLock(until condition: () throws -> Bool) async throws {
            try await eventually("the slices are reconciled", every: .milliseconds(30)) { () -> Bool in
                if try condition() { return true }
                _ = await store.renewLeader(by: bench.soon())
                return false
            }
        }

        func addresses(_ family: String) throws -> [JSON?]? {
            try server.get("endpointslices", "\(bench.scope)-leader-\(family)")?["endpoints"]?.array?.map {
                $0["addresses"]
            }
        }

        func isProtected(_ suffix: String) throws -> Bool {
            try server.annotation("control-plane.alpha.kubernetes.io/leader", of: "endpoints", bench.scope + suffix)
                != nil
        }
    }

    // MARK: kube-controller-manager

    @Test func `new Endpoints are protected unless they route traffic`() async throws {
        let setup = try await Setup(.endpoints)
        let (store, bench) = (setup.store, setup.bench)
        try await setup.lead()
        #expect(
            await store.writeSync(SyncState(leader: "a", quorum: 0, standbys: ["b"]), ifVersion: nil, by: bench.soon())
                .isWritten)
        #expect(await store.writeFailover(nil, ifVersion: nil, by: bench.soon()).isWritten)
        #expect(await store.writeConfiguration([:], ifVersion: nil, by: bench.soon()).isWritten)
        #expect(try ["-sync", "-failover", "-config", ""].map(setup.isProtected) == [true, true, true, false])
        await store.close()
    }

    @Test func `a replica protects the Endpoints that Patroni created`() async throws {
        let setup = try await Setup(.endpoints)
        let annotations: JSON = ["leader": "x", "sync_standby": "y"]
        try setup.server.create(
            "endpoints",
            [
                "metadata": [
                    "name": .string("\(setup.bench.scope)-sync"), "labels": setup.labels, "annotations": annotations,
                ]
            ])
        _ = try await setup.store.readCluster(by: setup.bench.soon())
        try await eventually("the objects are reconciled", every: .milliseconds(30)) { try setup.isProtected("-sync") }
        #expect(try await setup.store.readLatestCluster(by: setup.bench.soon()).sync.standbys.map(\.text) == ["y"])
        #expect(try setup.server.get("endpoints", "\(setup.bench.scope)-failover") == nil)
        await setup.store.close()
    }

    // MARK: routing

    @Test func `the leader restores a deleted or changed EndpointSlice`() async throws {
        let setup = try await Setup(.lease)
        let name = "\(setup.bench.scope)-leader-ipv4"
        func waitUntilRestored() async throws {
            try await setup.renewLeaderLock { try setup.addresses("ipv4") == [["10.77.0.11"]] }
        }
        try await setup.lead()
        try await waitUntilRestored()
        try setup.server.delete("endpointslices", name)
        try await waitUntilRestored()
        try setup.server.patch(
            "endpointslices", name, ["endpoints": [["addresses": ["10.77.0.11"]], ["addresses": ["10.77.0.12"]]]])
        try await waitUntilRestored()

        let other: JSONObject = [
            "metadata": ["name": .string("\(setup.bench.scope)-leader-ipv6")], "addressType": "IPv6",
            "endpoints": [["addresses": ["fd00::12"]]],
        ]
        try setup.server.create("endpointslices", other)
        try await setup.renewLeaderLock { try setup.addresses("ipv6")?.isEmpty ?? true }
        await setup.store.close()
    }

    @Test func `the leader removes a stale address from the Endpoints that were the lock`() async throws {
        let setup = try await Setup(.lease)
        guard case .kubernetes(var settings) = setup.bench.settings else { throw CancellationError() }
        settings.usesEndpoints = true
        settings.leaderLockObjectType = .configMapOrEndpoints
        settings.podIP = "10.77.0.12"
        let former = try await setup.bench.store("former", .kubernetes(settings))
        #expect(await former.acquireLeader(by: setup.bench.soon()).outcome == .held)
        await former.close()
        func isEmpty() throws -> Bool {
            try setup.server.get("endpoints", setup.bench.scope)?["subsets"]?.array?.isEmpty ?? true
        }
        #expect(try !isEmpty())

        settings.leaderLockObjectType = .lease
        settings.podIP = "10.77.0.11"
        let leader = try await setup.bench.store("b", .kubernetes(settings))
        _ = try await leader.readCluster(by: setup.bench.soon())
        #expect(await leader.acquireLeader(by: setup.bench.soon()).outcome == .held)
        try await eventually("the objects are reconciled", every: .milliseconds(30)) { try isEmpty() }
        await leader.close()
        await setup.store.close()
    }

    // MARK: watches

    @Test(arguments: [false, true]) func `a watch waits for Retry-After`(inErrorEvent: Bool) async throws {
        let setup = try await Setup(.configMaps)
        if !inErrorEvent { setup.server.add(.throttle(retryAfter: 1), on: .watch("pods"), times: 1) }
        var start = SystemClock().now
        _ = try await setup.store.readCluster(by: setup.bench.soon())
        if inErrorEvent {
            try await eventually("the objects are reconciled", every: .milliseconds(30)) {
                setup.server.watchCount == 2
            }
            start = SystemClock().now
            setup.server.sendToWatches(
                #"{"type":"ERROR","object":{"code":429,"details":{"retryAfterSeconds":1}}}"# + "\n")
        }
        try await eventually("the objects are reconciled", every: .milliseconds(30)) {
            setup.server.requests(.watch("pods")).count >= 2
        }
        #expect(SystemClock().now - start >= .seconds(1))
        await setup.store.close()
    }

    /// Only the Lease is requested after the restore. The caches of the other resources still count as fresh.
    @Test(arguments: [false, true]) func `all caches follow a restored etcd`(isLeader: Bool) async throws {
        let setup = try await Setup(.lease)
        let (store, bench) = (setup.store, setup.bench)
        let writer = isLeader ? store : try await bench.store("b")
        func configure(_ ttl: Int64) async {
            _ = await writer.writeConfiguration(["ttl": .int(ttl)], ifVersion: nil, by: bench.soon())
        }
        func waitForTTL(_ ttl: Int64) async throws {
            try await eventually("ttl is \(ttl)", every: .milliseconds(30)) {
                try await store.readCluster(by: bench.soon()).configuration?.values["ttl"] == .int(ttl)
            }
        }
        #expect(await writer.acquireLeader(by: bench.soon()).outcome == .held)
        await configure(30)
        let restore = setup.server.snapshot()
        setup.server.skipVersions(to: 100_000)
        #expect(await writer.renewLeader(by: bench.soon()).outcome == .held)
        await configure(40)
        try await waitForTTL(40)
        try await eventually("the objects are reconciled", every: .milliseconds(30)) { setup.server.watchCount == 3 }

        restore()
        if isLeader { #expect(await store.renewLeader(by: bench.soon()).outcome == .held) }
        try await waitForTTL(30)
        await configure(50)
        try await waitForTTL(50)
        await writer.close()
        await store.close()
    }
}
