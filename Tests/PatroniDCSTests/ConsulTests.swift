// What only Consul has: locks that Patroni takes too, services, tokens. The contract's tests run on it as on every store.
// Facts: DCS-111, DCS-113, DCS-114, DCS-115, DCS-116, DCS-125, DCS-126, DCS-127, DCS-128, DCS-195.

import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import TestSupport
import Testing

@testable import PatroniClusterModel
@testable import PatroniDCS

@Suite(.enabled(if: ConsulAgent.program != nil, "consul is not installed")) struct ConsulTests {
    private func put(_ agent: ConsulAgent, _ path: String, _ body: String) async throws -> String {
        try await HTTPTransport().send(
            HTTPRequest(.put, "http://\(agent.endpoint)/v1/\(path)", body: Array(body.utf8)),
            by: SystemClock().now + .seconds(60)
        ).text
    }

    /// As Patroni asks for it (DCS-113, DCS-116).
    private func patroniSession(_ agent: ConsulAgent) async throws -> String {
        let text = try await put(
            agent, "session/create",
            #"{"name": "x", "checks": [], "lockdelay": "0.001s", "behavior": "delete", "ttl": "60s"}"#)
        return try #require(try JSON.parse(Array(text.utf8))["ID"]?.string)
    }

    @Test func `one lock for Patroni and for us`() async throws {
        let bench = try await StoreBench(.consul)
        let agent = try await ConsulAgent.shared.value
        let ours = try await bench.store("ours")
        let key = "kv/service/\(bench.scope)/leader?acquire="
        let theirs = try await patroniSession(agent)

        #expect(try await put(agent, key + theirs, "theirs").contains("true"))
        #expect(await ours.acquireLeader(by: bench.soon()) == .lostTo("theirs"))
        _ = try await put(agent, "session/destroy/\(theirs)", "")
        try await bench.waitUntil(ours) { $0.leader == nil }

        #expect(await ours.acquireLeader(by: bench.soon()).outcome == .held)
        #expect(try await put(agent, key + patroniSession(agent), "theirs").contains("false"))
        #expect(try await ours.readLatestCluster(by: bench.soon()).leader?.name == "ours")
        await ours.close()
    }

    @Test func `the lease lasts for the whole ttl`() async throws {
        let bench = try await StoreBench(.consul)
        let store = try await bench.store("a", ttl: .seconds(30))
        #expect(await store.acquireLeader(by: bench.soon()) == .held(for: .seconds(30)))
        #expect(await store.renewLeader(by: bench.soon()) == .held(for: .seconds(30)))
        await store.close()
    }

    /// The lease depends on this behaviour, which Consul does not document as a guarantee.
    @Test func `Consul keeps the leader lock until the lease has expired`() async throws {
        let bench = try await StoreBench(.consul)
        let (leader, replica) = (try await bench.store("a", ttl: .seconds(2)), try await bench.store("b"))
        let sent = SystemClock().now
        #expect(await leader.acquireLeader(by: bench.soon()) == .held(for: .seconds(2)))
        try await eventually("the leader key expires", within: .seconds(60), every: .milliseconds(20)) {
            try await replica.readLatestCluster(by: bench.soon()).leader == nil
        }
        #expect(SystemClock().now >= sent + .seconds(2))
        await leader.close()
        await replica.close()
    }

    @Test func `the shortest ttl is read from the refusal`() {
        let text = "Invalid Session TTL '5000000000', must be between [1m10s=24h0m0s]"
        #expect(ConsulServer.minimumSessionTTL(in: text) == .seconds(70))
        #expect(ConsulServer.minimumSessionTTL(in: "rpc error") == nil)
        #expect(GoDuration.parse("500ms") == .milliseconds(500))
        #expect(GoDuration.parse("15.0s") == .seconds(15))
        #expect(GoDuration.parse("soon") == nil)
    }

    @Test func `members are services, by their role`() async throws {
        let bench = try await StoreBench(.consul)
        let agent = try await ConsulAgent.shared.value
        var settings = agent.settings
        settings.registersService = true
        settings.serviceTags = ["blue"]
        let store = try await bench.store("a", .consul(settings))
        func service() async throws -> JSON? {
            try await agent.ask("agent/services").object?["\(bench.scope)/a"]
        }
        func publish(_ role: String, _ state: String = "running") async {
            let value: JSONObject = [
                "role": .string(role), "state": .string(state), "conn_url": "postgres://10.0.0.1:5433/postgres",
                "api_url": "http://10.0.0.1:8008/patroni",
            ]
            #expect(await store.publishMember(value, by: bench.soon()).isWritten)
        }
        func waitForService(_ check: (JSON?) -> Bool) async throws {
            try await eventually("the service is updated", within: .seconds(60), every: .milliseconds(100)) {
                check(try await service())
            }
        }
        await publish("replica")
        try await waitForService { $0?["Tags"] == ["blue", "replica"] }
        #expect(try await service()?["Address"] == "10.0.0.1")
        #expect(try await service()?["EnableTagOverride"] == false)
        #expect(try await service()?["Port"] == 5433)
        await publish("primary")
        try await waitForService { $0?["Tags"] == ["blue", "primary", "master"] }

        settings.serviceTags = ["green"]
        #expect(await DCSFactory.reloadCredentials(of: store, .consul(settings), by: bench.soon()) == nil)
        try await waitForService { $0?["Tags"] == ["green", "primary", "master"] }
        await publish("primary", "stopped")
        try await waitForService { $0 == nil }
        await store.close()
    }

    @Test func `a cluster's name becomes one that DNS takes`() {
        #expect(ConsulServiceEntry.dnsLabel(forScope: "My Cluster_1.b") == "my-cluster-1-b")
        #expect(ConsulServiceEntry.dnsLabel(forScope: "a$b") == "au0036b")
        #expect(ConsulServiceEntry.dnsLabel(forScope: String(repeating: "x", count: 300)).count == 230)
    }

    @Test func `a missing token is named, and a new one counts after a reload`() async throws {
        let agent = try await ConsulAgent(token: "5fa2e4b8-0000-4000-8000-000000000001")
        let bench = try await StoreBench(.consul)
        let store = try await bench.store("a", .consul(agent.settings))
        guard case .unknown(let failure) = await store.acquireLeader(by: bench.soon()) else {
            Issue.record("a leader without the right to write")
            return
        }
        #expect(failure.kind == .denied)
        #expect(failure.explanation.contains("consul.token"))
        var settings = agent.settings
        settings.token = "5fa2e4b8-0000-4000-8000-000000000001"
        #expect(await DCSFactory.reloadCredentials(of: store, .consul(settings), by: bench.soon()) == nil)
        #expect(await store.acquireLeader(by: bench.soon()).outcome == .held)
        await store.close()
    }
}
