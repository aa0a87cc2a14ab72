// The store in Kubernetes when the API server does what API servers do: lose answers, refuse, move, forget.
// Facts: CFG-516, DCS-144, DCS-149, DCS-150, DCS-151, DCS-152, DCS-153, DCS-154, DCS-163, DCS-164, DCS-165, DCS-166, DCS-168, DCS-169, DCS-170, CFG-178.

import KubernetesTestServer
import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniDCS

@Suite(.enabled(if: !KubernetesBench.isReal, "faults need the test server"), .fewAtATime) struct KubernetesFaultTests {
    private func leading(_ kind: StoreKind = .configMaps) async throws -> (
        StoreBench, KubernetesTestServer, any DCSClient
    ) {
        let bench = try await StoreBench(kind)
        let server = try #require(bench.kubernetes?.server)
        let a = try await bench.store("a")
        _ = try await a.readCluster(by: bench.soon())
        #expect(await a.acquireLeader(by: bench.soon()).outcome == .held)
        return (bench, server, a)
    }

    @Test(arguments: [Fault.loseAnswer, .carryOutAndSay(status: 504), .throttle(), .reset, .refuse(status: 503)])
    func aRenewalWhoseAnswerIsLostIsTriedAgainAndHolds(fault: Fault) async throws {
        let (bench, server, a) = try await leading()
        let met = server.add(fault, on: .patch("configmaps", "\(bench.scope)-leader"), times: 1)
        #expect(await a.renewLeader(by: bench.soon()).outcome == .held)
        #expect(server.timesMet(met) == 1)
        await a.close()
    }

    /// As Patroni's: the lock and the report in one PATCH.
    @Test(arguments: [
        (StoreKind.configMaps, ["configmaps"]), (.endpoints, ["endpoints"]), (.lease, ["leases"]),
        (.leaseAndEndpoints, ["endpoints", "leases"]),
    ]) func aLeadersLoopIsOneWriteOfEachLock(kind: StoreKind, locks: [String]) async throws {
        let (bench, server, a) = try await leading(kind)
        // A Lease's EndpointSlice follows its lock.
        let slices = RequestPattern(method: "PATCH", resource: "endpointslices")
        try await eventually("the slice is patched") { kind != .lease || !server.requests(slices).isEmpty }
        await bench.pause(0.5)
        for number in 5..<8 {
            let before = server.lastRequest
            let status = ClusterStatus(leaderLSN: LSN(number: Int64(number)), retainedSlots: ["b"])
            #expect(await a.renewLeader(reporting: status, by: bench.soon()).outcome == .held)
            #expect(await a.writeStatus(status, by: bench.soon()).isWritten)
            let writes = server.requests(RequestPattern(method: "PATCH"), after: before)
            #expect(writes.compactMap(\.resource) == locks, "\(writes)")
            #expect(writes.allSatisfy { $0.body.contains("renewTime") && $0.body.contains("\"optime\":\"\(number)\"") })
        }
        await a.close()
    }

    @Test func aReportWhoseAnswerIsLostIsTakenForOurs() async throws {
        let (bench, server, a) = try await leading()
        server.add(.loseAnswer, on: .patch("configmaps", "\(bench.scope)-leader"), times: 1)
        #expect(
            await a.renewLeader(reporting: ClusterStatus(leaderLSN: LSN(number: 9)), by: bench.soon()).outcome == .held)
        #expect(try server.annotation("optime", of: "configmaps", "\(bench.scope)-leader") == "9")
        await a.close()
    }

    @Test func aForeignWriteBesideOursCostsNothingAndAnotherLeaderIsBelieved() async throws {
        let (bench, server, a) = try await leading(.endpoints)
        let touch: JSON = ["metadata": ["annotations": ["somebody": "was here"]]]
        server.add(.changedBefore(touch), on: .patch("endpoints", bench.scope), times: 1)
        #expect(await a.renewLeader(by: bench.soon()).outcome == .held)
        let other: JSON = ["metadata": ["annotations": ["leader": "b", "renewTime": "now"]]]
        server.add(.changedBefore(other), on: .patch("endpoints", bench.scope), times: 1)
        #expect(await a.renewLeader(by: bench.soon()).outcome == .lostTo("b"))
        #expect(await a.writeStatus(ClusterStatus(leaderLSN: LSN(number: 9)), by: bench.soon()) == .conflict)
        #expect(try server.annotation("leader", of: "endpoints", bench.scope) == "b")
        await a.close()
    }

    @Test func rightsTakenAwayAreNoAnswerAndRightsGivenBackAreUsed() async throws {
        let (bench, server, a) = try await leading()
        server.take("patch", "configmaps")
        let outcome = await a.renewLeader(by: bench.briefly(1))
        if case .unknown(let failure) = outcome {
            #expect(failure.kind == .denied)
            #expect(failure.explanation.contains("configmaps"))
        } else {
            Issue.record("\(outcome)")
        }
        server.giveBack()
        #expect(await a.renewLeader(by: bench.soon()).outcome == .held)
        await a.close()
    }

    @Test func aLostHistoryIsReadAnew() async throws {
        let (bench, server, a) = try await leading()
        let b = try await bench.store("b")
        #expect(try await b.readCluster(by: bench.soon()).leader?.name == "a")
        let news = try await bench.listen(to: b, and: a)
        server.compact()
        server.expireWatches()
        try await news.wait(for: .eventsMissed)
        _ = await a.writeFailover(FailoverRequest(leader: "a", candidate: nil), ifVersion: nil, by: bench.soon())
        try await news.wait(for: .failoverKey)
        await a.close()
        await b.close()
    }

    @Test func theLeaderTakesItsLabelOffAPodThatDoesNotLead() async throws {
        let (bench, server, a) = try await leading()
        try server.addPod("dead", address: "10.77.0.12", labels: ["role": "primary"])
        try await eventually("the stale label is removed", within: .seconds(60)) { () -> Bool in
            _ = try await a.readCluster(by: bench.soon())
            _ = await a.publishMember(["state": "running", "role": "primary"], by: bench.soon())
            return try server.label("role", ofPod: "dead") == nil
        }
        #expect(try server.label("role", ofPod: "a") == "primary")
        await a.close()
    }

    @Test func foreignObjectsWithOurLabelsAreLeftAloneAndNotRead() async throws {
        let (bench, server, a) = try await leading()
        let labels: JSON = ["application": "patroni", "cluster-name": .string(bench.scope)]
        let annotations: JSON = ["leader": "x", "config": "{}", "status": "{}"]
        let foreign: JSONObject = [
            "metadata": ["name": "foreign", "labels": labels, "annotations": annotations]
        ]
        try server.create("configmaps", foreign)
        await bench.pause(0.3)
        let cluster = try await a.readCluster(by: bench.soon())
        #expect(cluster.leader?.name == "a")
        #expect(cluster.configuration == nil)
        #expect(cluster.members.isEmpty)
        #expect(try server.get("configmaps", "foreign")?["metadata"]?["annotations"] == annotations)
        await a.close()
    }

    @Test func whatIsSentIsWhatPatroniSends() async throws {
        let (bench, server, a) = try await leading(.endpoints)
        #expect(await a.writeStatus(ClusterStatus(leaderLSN: LSN(number: 7)), by: bench.soon()).isWritten)
        let sent = try #require(server.requests(.patch("endpoints", bench.scope)).last)
        let body = try JSON.parse(sent.body)
        let annotations = try #require(body["metadata"]?["annotations"]?.object)
        #expect(annotations.keys == ["leader", "ttl", "renewTime", "acquireTime", "transitions", "optime"])
        #expect(annotations["optime"] == "7")
        #expect(annotations["ttl"] == "120")
        #expect(body["metadata"]?.object?.keys == ["namespace", "name", "labels", "annotations", "resourceVersion"])
        // The first write named the address; the second had no reason to.
        #expect(body["subsets"] == nil)
        let stored = try server.get("endpoints", bench.scope)
        #expect(stored?["subsets"]?.array?.first?["addresses"]?.array?.first?["ip"] == "10.77.0.11")
        #expect(await a.releaseLeader(position: nil, by: bench.soon()).isWritten)
        #expect(try server.get("endpoints", bench.scope)?["subsets"]?.array?.isEmpty ?? true)
        await a.close()
    }

    @Test func theOtherObjectsHavePatronisAnnotations() async throws {
        let (bench, server, a) = try await leading(.configMaps)
        func annotations(_ object: String) throws -> JSONObject {
            try server.get("configmaps", "\(bench.scope)-\(object)")?["metadata"]?["annotations"]?.object ?? [:]
        }
        let time = "2033-05-18T03:33:20+02:00"
        let wish = FailoverRequest(leader: "a", candidate: "b", scheduledAt: ScheduledTime(time))
        #expect(await a.writeFailover(wish, ifVersion: nil, by: bench.soon()).isWritten)
        #expect(try annotations("failover") == ["leader": "a", "member": "b", "scheduled_at": .string(time)])
        #expect(await a.writeFailover(nil, ifVersion: nil, by: bench.soon()).isWritten)
        #expect(try annotations("failover").isEmpty)
        let sync = SyncState(leader: "a", quorum: 1, standbys: ["b"])
        #expect(await a.writeSync(sync, ifVersion: nil, by: bench.soon()).isWritten)
        #expect(try annotations("sync") == ["leader": "a", "quorum": "1", "sync_standby": "b"])
        #expect(await a.writeConfiguration(["ttl": 30], ifVersion: nil, by: bench.soon()).isWritten)
        #expect(try annotations("config")["config"] == #"{"ttl":30}"#)
        await a.close()
    }

    /// As applying a manifest again that holds them did.
    @Test func emptiedEndpointsWakeTheLeaderAndAreFilledByItsNextRenewal() async throws {
        let (bench, server, a) = try await leading(.endpoints)
        func address() throws -> JSON? {
            try server.get("endpoints", bench.scope)?["subsets"]?.array?.first?["addresses"]?.array?.first?["ip"]
        }
        await bench.pause(0.3)
        let news = NewsReader(a)
        #expect(try address() == "10.77.0.11")
        try server.patch("endpoints", bench.scope, ["subsets": []])
        #expect(try address() == nil)
        try await news.wait(for: .leader("a"), within: 5)
        #expect(await a.renewLeader(by: bench.soon()).outcome == .held)
        #expect(try address() == "10.77.0.11")
        await a.close()
    }

    @Test func aLeaseLeadsItsServiceToTheLeader() async throws {
        let (bench, server, a) = try await leading(.lease)
        let slice = "\(bench.scope)-leader-ipv4"
        let found = try await eventually("the slice exists") { try server.get("endpointslices", slice) }
        #expect(found["endpoints"]?.array?.first?["addresses"] == ["10.77.0.11"])
        #expect(found["metadata"]?["labels"]?["kubernetes.io/service-name"] == .string(bench.scope))
        let lease = try #require(try server.get("leases", "\(bench.scope)-leader"))
        #expect(lease["spec"]?["holderIdentity"] == "a")
        #expect(await a.releaseLeader(position: nil, by: bench.soon()).isWritten)
        #expect(try server.get("endpointslices", slice)?["endpoints"]?.array?.isEmpty ?? true)
        await a.close()
    }

    /// A member that follows renews nothing, so nothing tells it that its slices lead elsewhere.
    @Test func whoLeadsAgainLeadsTheServiceBackToItself() async throws {
        let (bench, server, a) = try await leading(.lease)
        let slice = "\(bench.scope)-leader-ipv4"
        func address() throws -> JSON? {
            try server.get("endpointslices", slice)?["endpoints"]?.array?.first?["addresses"]
        }
        try await eventually("the slice has the address") { try address() == ["10.77.0.11"] }
        try server.patch("endpointslices", slice, ["endpoints": [["addresses": ["10.77.0.12"]]]])
        #expect(try address() == ["10.77.0.12"])
        #expect(await a.acquireLeader(by: bench.soon()).outcome == .held)
        try await eventually("the address is restored") { try address() == ["10.77.0.11"] }
        await a.close()
    }

    @Test func whoChangesOverToALeaseRespectsTheOlderLockAndIsRespectedByIt() async throws {
        let bench = try await StoreBench(.leaseAndEndpoints)
        guard case .kubernetes(var old) = bench.settings else {
            Issue.record("the bench does not use Kubernetes")
            return
        }
        old.leaderLockObjectType = .configMapOrEndpoints
        old.legacyLockObject = nil
        var new = old
        new.leaderLockObjectType = .lease
        let before = try await bench.store("old", .kubernetes(old))
        let during = try await bench.store("during")
        let after = try await bench.store("after", .kubernetes(new))
        #expect(await before.acquireLeader(by: bench.soon()).outcome == .held)
        #expect(await during.acquireLeader(by: bench.soon()).outcome == .lostTo("old"))
        #expect(await before.releaseLeader(position: nil, by: bench.soon()).isWritten)
        #expect(await during.acquireLeader(by: bench.soon()).outcome == .held)
        #expect(await before.acquireLeader(by: bench.soon()).outcome == .lostTo("during"))
        #expect(await after.acquireLeader(by: bench.soon()).outcome == .lostTo("during"))
        #expect(await during.writeStatus(ClusterStatus(leaderLSN: LSN(number: 5)), by: bench.soon()).isWritten)
        for store in [before, during, after] {
            let cluster = try await store.readCluster(by: bench.soon())
            #expect(cluster.leader?.name == "during")
            #expect(cluster.status.leaderLSN == LSN(number: 5))
        }
        #expect(await during.releaseLeader(position: nil, by: bench.soon()).isWritten)
        #expect(await after.acquireLeader(by: bench.soon()).outcome == .held)
        #expect(await during.acquireLeader(by: bench.soon()).outcome == .lostTo("after"))
        for store in [before, during, after] { await store.close() }
    }
}

/// As a pod: service account files, the Service's address, the servers behind it.
@Suite(.fewAtATime) struct KubernetesInPodTests {
    private func inPod(
        _ server: KubernetesTestServer, _ pod: String, bypasses: Bool = false
    ) async throws -> (KubernetesDCS, String) {
        var logger = Logger(label: "test")
        logger.logLevel = .critical
        let folder = try await server.writeServiceAccount(of: pod)
        var settings = KubernetesSettings(labels: [KubernetesLabel("application", "patroni")])
        settings.bypassesAPIService = bypasses
        let environment = [
            "KUBERNETES_SERVICE_HOST": server.service.host, "KUBERNETES_SERVICE_PORT": "\(server.service.port)",
        ]
        let access = try KubernetesConnectionSettings.find(
            settings, environment: environment, directory: FilePath(folder))
        #expect(access.namespace == server.namespace)
        let gateway = try KubernetesGateway(
            connectionSettings: access, bypasses: bypasses, retriableStatuses: [500, 503, 504], serverSelectionSeed: 0,
            time: SystemClock(),
            logger: logger)
        let store = KubernetesDCS(
            gateway: gateway, settings: settings, cluster: ClusterID(namespace: "", scope: server.cluster),
            namespace: server.namespace, member: MemberName(pod), isControlClient: false, time: SystemClock(),
            logger: logger)
        await store.apply(DCSTimings(ttl: .seconds(120), loopWait: .seconds(1), retryTimeout: .seconds(5)))
        return (store, folder)
    }

    private func soon(_ seconds: Double = 60) -> Moment { SystemClock().now + .seconds(seconds * Patience.stretch) }

    @Test func aReplacedTokenIsReadAtOnceWhenTheOldOneIsRefused() async throws {
        let server = try await KubernetesTestServer.start()
        let (store, _) = try await inPod(server, "patronidemo-0")
        #expect(await store.acquireLeader(by: soon()).outcome == .held)
        let fresh = try server.token(for: "patronidemo-0")
        try await server.writeServiceAccount(of: "patronidemo-0", token: fresh)
        server.revokeTokens(of: "patronidemo-0", but: fresh)
        #expect(await store.renewLeader(by: soon()).outcome == .held)
        server.revokeTokens(of: "patronidemo-0")
        let outcome = await store.renewLeader(by: soon(1))
        if case .unknown(let failure) = outcome { #expect(failure.kind == .denied) } else { Issue.record("\(outcome)") }
        await store.close()
        await server.stop()
    }

    @Test func anAnswerOfTheServerThatWasLeftMeanwhileIsNoReasonToGoBack() async throws {
        var options = KubernetesTestOptions()
        options.nodes = 2
        let server = try await KubernetesTestServer.start(options)
        let (store, _) = try await inPod(server, "patronidemo-0", bypasses: true)
        let gateway = await store.gateway
        let pods = RequestPattern(method: "GET", resource: "pods")
        let fault = server.add(.delay(.milliseconds(200)), on: pods, times: 1)
        let call = KubernetesRequest(path: KubernetesResource.pods.path(server.namespace))
        let deadline = soon()
        let slow = Task { try await gateway.call(call, by: deadline) }
        try await eventually("the request has arrived", within: .seconds(60), every: .milliseconds(2)) {
            server.timesMet(fault) > 0
        }
        await gateway.refreshServers(ifOlderThan: .zero, by: soon())
        let chosen = try #require(await gateway.servers.current.addressOverride)
        _ = try await slow.value
        #expect(await gateway.servers.current.addressOverride == chosen)
        await store.close()
        await server.stop()
    }

    @Test func whenTheAPIServerInUseDiesTheLockIsRenewedAtAnother() async throws {
        var options = KubernetesTestOptions()
        options.nodes = 2
        let server = try await KubernetesTestServer.start(options)
        let (store, _) = try await inPod(server, "patronidemo-0", bypasses: true)
        await store.gateway.refreshServers(ifOlderThan: .zero, by: soon())
        let current = try #require(await store.gateway.servers.current.addressOverride)
        #expect(await store.acquireLeader(by: soon()).outcome == .held)
        _ = try await store.readCluster(by: soon())
        let number = try #require(server.nodes.firstIndex { $0.host == current })
        await server.kill(node: number)
        #expect(await store.renewLeader(by: soon()).outcome == .held)
        #expect(await store.gateway.servers.current.addressOverride == server.nodes[1 - number].host)
        #expect(try await store.readCluster(by: soon()).leader?.name == "patronidemo-0")
        // One that is no longer listed is left.
        try await server.restart(node: number)
        server.list([number])
        await store.gateway.refreshServers(ifOlderThan: .zero, by: soon())
        #expect(await store.gateway.servers.current.addressOverride == current)
        #expect(await store.renewLeader(by: soon()).outcome == .held)
        await store.close()
        await server.stop()
    }

    @Test func withoutTheRightToReadTheListTheServiceIsUsed() async throws {
        let server = try await KubernetesTestServer.start()
        server.take("get", "endpoints", name: "kubernetes")
        server.take("get", "endpointslices", name: "kubernetes")
        let (store, _) = try await inPod(server, "patronidemo-0", bypasses: true)
        await store.gateway.refreshServers(ifOlderThan: .zero, by: soon())
        if case .suspended = await store.gateway.servers.serviceBypassState {
        } else {
            Issue.record("the refusal was not noticed")
        }
        #expect(await store.acquireLeader(by: soon()).outcome == .held)
        await store.close()
        await server.stop()
    }
}
