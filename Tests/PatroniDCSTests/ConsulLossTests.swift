// What Consul's agent loses, refuses and takes along, without saying so to whoever uses it.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniDCS

@Suite(.fewAtATime, .enabled(if: ConsulAgent.program != nil, "consul is not installed")) struct ConsulLossTests {
    private static let administrator = "5fa2e4b8-0000-4000-8000-000000000002"

    private func put(_ agent: ConsulAgent, _ path: String, _ body: String = "") async throws -> JSON {
        let answer = try await HTTPTransport().send(
            HTTPRequest(
                .put, "http://\(agent.endpoint)/v1/\(path)", headers: [("X-Consul-Token", Self.administrator)],
                body: Array(body.utf8)), by: SystemClock().now + .seconds(60))
        return (try? JSON.parse(answer.body)) ?? .null
    }

    @Test func `a service that the agent has lost is registered again`() async throws {
        let bench = try await StoreBench(.consul)
        let agent = try await ConsulAgent.shared.value
        var settings = agent.settings
        settings.registersService = true
        let store = try await bench.store("a", .consul(settings))
        let value: JSONObject = [
            "role": "replica", "state": "running", "conn_url": "postgres://10.0.0.1:5433/postgres",
            "api_url": "http://10.0.0.1:8008/patroni",
        ]
        /// As a member does: nothing is new, the session is renewed.
        func publishUntilRegistered() async throws {
            try await eventually("the service is registered", within: .seconds(60)) { () -> Bool in
                #expect(await store.publishMember(value, by: bench.soon()).isWritten)
                return try await agent.ask("agent/services").object?["\(bench.scope)/a"] != nil
            }
        }
        try await publishUntilRegistered()
        // As if it had been started without its volume.
        _ = try await put(agent, "agent/service/deregister/\(bench.scope)/a")
        #expect(try await agent.ask("agent/services").object?["\(bench.scope)/a"] == nil)
        try await publishUntilRegistered()
        await store.close()
    }

    @Test func `a token that may only read is named as the reason`() async throws {
        let agent = try await ConsulAgent(token: Self.administrator)
        let rules =
            #"key_prefix \"\" { policy = \"read\" } session_prefix \"\" { policy = \"write\" } node_prefix \"\" { policy = \"read\" }"#
        _ = try await put(agent, "acl/policy", #"{"Name": "reader", "Rules": "\#(rules)"}"#)
        let made = try await put(agent, "acl/token", #"{"Policies": [{"Name": "reader"}]}"#)
        let token = try #require(made["SecretID"]?.string)
        let bench = try await StoreBench(.consul)
        var settings = agent.settings
        settings.token = token
        let store = try await bench.store("a", .consul(settings))
        #expect(try await store.readLatestCluster(by: bench.soon()).leader == nil)
        let answers = [
            await store.acquireLeader(by: bench.soon()).outcome.failure,
            await store.publishMember(["state": "running"], by: bench.soon()).failure,
            await store.writeConfiguration(["ttl": 30], ifVersion: nil, by: bench.soon()).failure,
            await store.claimInitialize(by: bench.soon()).failure,
        ]
        for failure in answers {
            #expect(failure?.kind == .denied)
            #expect(failure?.explanation.contains("consul.token") == true, "\(String(describing: failure))")
        }
        await store.close()
    }

    @Test func `preflight learns whether the agent leaves when it is stopped`() async throws {
        let agent = try await ConsulAgent.shared.value
        let local = Endpoint(host: "127.0.0.1", port: 1)
        let configuration = AgentConfiguration(
            scope: "a", name: "a", restAPI: RestAPISettings(listen: local, connectAddress: local),
            postgres: PostgresSettings(
                listenAddresses: "", port: 1, connectAddress: local, dataDirectory: "", passfile: ""),
            dcs: .consul(agent.settings))
        let time = SystemClock()
        // It is a server: those stay by default.
        #expect(
            await DCSProbe.consulAgentLeavesClusterWhenStopped(configuration, time: time, by: time.now + .seconds(60))
                == false)
    }
}

extension WriteOutcome {
    fileprivate var failure: DCSError? { if case .unknown(let failure) = self { failure } else { nil } }
}

extension LeaderLockOutcome {
    fileprivate var failure: DCSError? { if case .unknown(let failure) = self { failure } else { nil } }
}
