// The role label of a running member follows the selectors of the Helm chart's Services.

import KubernetesTestServer
import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import TestSupport
import Testing

@Suite(.enabled(if: !KubernetesBench.isReal, "permissions need the test server"), .fewAtATime)
struct KubernetesChartServicesTests {
    private let bench: StoreBench
    private let server: KubernetesTestServer

    init() async throws {
        bench = try await StoreBench(.configMaps)
        server = try #require(bench.kubernetes?.server)
    }

    private func createServices(of chart: String, isPermitted: Bool = true) throws {
        if isPermitted { server.grant(Grant(["list", "watch"], "services", in: server.namespace)) }
        let labels: JSON = [
            "application": "patroni", "cluster-name": .string(bench.scope), "helm.sh/chart": .string(chart),
        ]
        for (name, role) in [(bench.scope, "writer"), (bench.scope + "-repl", "standby")] {
            _ = try server.create(
                "services",
                [
                    "metadata": ["name": .string(name), "labels": labels],
                    "spec": ["selector": ["role": .string(role)], "ports": [["port": 5432]]],
                ])
        }
    }

    private func startLeader() async throws -> any DCSClient {
        let leader = try await bench.store("a")
        _ = try await leader.readCluster(by: bench.soon())
        #expect(await leader.acquireLeader(by: bench.soon()).isHeld)
        #expect(await leader.publishMember(["state": "running", "role": "primary"], by: bench.soon()).isWritten)
        return leader
    }

    /// Publishes the leader after each event. Events from the start, such as that of the initial selector, are still queued.
    private func publish(_ leader: any DCSClient, untilRoleIs role: String) async throws {
        let (changes, deadline) = (leader.changes, bench.soon())
        while try server.label("role", ofPod: "a") != role {
            let isWoken = await withDeadline(deadline) { await changes.contains(.eventsMissed) }
            try #require(isWoken == true)
            #expect(await leader.publishMember(["state": "running", "role": "primary"], by: bench.soon()).isWritten)
        }
    }

    @Test func `a new selector starts a cycle and changes the label`() async throws {
        try createServices(of: "patroni-3.5.0")
        let (leader, replica) = (try await startLeader(), try await bench.store("b"))
        _ = try await replica.readCluster(by: bench.soon())
        #expect(await replica.publishMember(["state": "running", "role": "replica"], by: bench.soon()).isWritten)
        #expect(try [server.label("role", ofPod: "a"), server.label("role", ofPod: "b")] == ["writer", "standby"])
        #expect(try server.annotation("patroni/role-labels", of: "pods", "a") != nil)

        _ = try server.patch("services", bench.scope, ["spec": ["selector": ["role": "leader"]]])
        try await publish(leader, untilRoleIs: "leader")
        for member in [leader, replica] { await member.close() }
    }

    @Test func `a Service that selects the fixed label has the role in an annotation`() async throws {
        try createServices(of: "patroni-3.5.0")
        let leader = try await startLeader()
        #expect(try server.label("patroni/role", ofPod: "a") == "primary")

        let change: JSON = [
            "metadata": ["annotations": ["patroni/role": "leader"]],
            "spec": ["selector": ["role": nil, "patroni/role": "primary"]],
        ]
        _ = try server.patch("services", bench.scope, change)
        try await publish(leader, untilRoleIs: "leader")
        #expect(try server.label("patroni/role", ofPod: "a") == "primary")

        #expect(await leader.removeMember(by: bench.soon()).isWritten)
        #expect(try server.label("patroni/role", ofPod: "a") == nil)
        await leader.close()
    }

    @Test(arguments: [("other-1.0.0", true), ("patroni-3.4.0", false)])
    func `the settings apply without the chart's Services or the permission`(chart: String, isPermitted: Bool)
        async throws
    {
        try createServices(of: chart, isPermitted: isPermitted)
        let leader = try await startLeader()
        #expect(try server.label("role", ofPod: "a") == "primary")
        #expect(try server.annotation("patroni/role-labels", of: "pods", "a") == nil)
        #expect(try server.label("patroni/role", ofPod: "a") == nil)
        await leader.close()
    }
}
