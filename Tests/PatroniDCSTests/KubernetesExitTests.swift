// The leader's address after its agent has exited without releasing the leader lock.

import KubernetesTestServer
import PatroniClusterModel
import PatroniPorts
import PatroniSupport
import TestSupport
import Testing

@Suite(.enabled(if: !KubernetesBench.isReal, "reads the objects of the test server"), .fewAtATime)
struct KubernetesExitTests {
    @Test(arguments: [StoreKind.endpoints, .lease, .leaseAndEndpoints], [MemberState.stopped, .running])
    func `the address remains only while PostgreSQL is running`(_ kind: StoreKind, _ state: MemberState) async throws {
        let bench = try await StoreBench(kind)
        let server = try #require(bench.kubernetes?.server)
        func isRouted() throws -> Bool {
            try server.get("endpoints", bench.scope)?["subsets"]?.array?.isEmpty == false
                || server.get("endpointslices", "\(bench.scope)-leader-ipv4")?["endpoints"]?.array?.isEmpty == false
        }
        let exiting = try await bench.store("a")
        _ = try await exiting.readCluster(by: bench.soon())
        #expect(await exiting.acquireLeader(by: bench.soon()).outcome == .held)
        try await eventually("the address is published") { try isRouted() }
        _ = await exiting.publishMember(["state": .string(state.rawValue), "role": "primary"], by: bench.soon())
        await exiting.close()
        #expect(try isRouted() == (state == .running))

        let restarted = try await bench.store("a")
        #expect(try await restarted.readLatestCluster(by: bench.soon()).leaderName == "a")
        #expect(await restarted.renewLeader(by: bench.soon()).outcome == .held)
        try await eventually("the address is restored") { try isRouted() }
        await restarted.close()
    }
}
