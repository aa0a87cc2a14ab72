// A member of another cluster, or another member, answers at the address of a peer.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniMembers
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import TestSupport
import Testing

@Suite("Peer identity", .fewAtATime) struct PeerIdentityTests {
    private static let notice = FailsafeRequest(name: "p0", connectionURL: nil, apiURL: nil)

    /// Sends the requests of the leader p0 for its replica p1 to a server with this snapshot.
    private func responses(from snapshot: StatusSnapshot) async throws -> (accepted: [Bool], calls: [String]) {
        var snapshot = snapshot
        snapshot.settings.isFailsafeModeEnabled = true
        let client = try MemberClient(APIClientSettings()) { StatusSnapshot.primary().identity }
        var result: (accepted: [Bool], calls: [String]) = ([], [])
        try await withAPI(snapshot) { rig in
            let (url, deadline) = ("http://127.0.0.1:\(rig.port)/patroni", SystemClock().now + .seconds(100))
            var member = Member(name: "p1")
            member.apiURL = url
            member.instance = AgentInstance(
                id: "1", hostBootAndDataDirectoryID: "host", seniorityTimestamp: WallTime(microseconds: 0))
            rig.backend.change { $0.heard = "p0" }
            let failsafe = await client.requestFailsafeConsent(Self.notice, to: ["p1": url], by: deadline)
            result.accepted = [
                await client.status(of: [member], by: deadline).allSatisfy { $0.server != .unreachable },
                await client.send(HeartbeatMessage(leader: "p0"), to: member, by: deadline)
                    == .promisedNoTakeover(Heartbeat.noTakeoverPromiseDuration),
                await client.membersReaching("p0", among: [member], by: deadline) == ["p1"],
                await client.isAlive(member, by: deadline),
                FailsafeResponses(failsafe).haveAllAccepted,
            ]
            await client.announceStepDown(of: "p0", leaseID: "1.0", to: [member], by: deadline)
            result.calls = rig.backend.calls
        }
        await client.shutdown()
        return result
    }

    @Test func `the expected member is accepted`() async throws {
        let (accepted, calls) = try await responses(from: .replica())
        #expect(accepted == [true, true, true, true, true])
        #expect(calls.contains("farewell of p0"))
    }

    @Test(arguments: [
        StatusSnapshot.replica { $0.scope = "robin" }, .replica { $0.name = "p2" },
        .replica { $0.systemIdentifier = SystemIdentifier("7000000000000000009") },
    ])
    func `another scope, name or system identifier counts as no answer, and the request has no effect`(
        snapshot: StatusSnapshot
    ) async throws {
        let (accepted, calls) = try await responses(from: snapshot)
        #expect(accepted == [false, false, false, false, false])
        #expect(calls.isEmpty)
    }

    @Test func `fields that Patroni or an empty member omits match anything`() {
        let expected = StatusSnapshot.replica().identity
        #expect(expected.mismatch(with: PeerIdentity(statusPage: ["role": "replica"])) == nil)
        #expect(expected.mismatch(with: PeerIdentity(scope: "batman", name: "p1")) == nil)
    }

    @Test func `any name survives the header`() {
        let identity = PeerIdentity(scope: "a;name=b", name: "ü\r\nX: 1")
        #expect(PeerIdentity(headerValue: identity.headerValue) == identity)
        #expect(identity.headerValue.utf8.allSatisfy { (0x21...0x7E).contains($0) })
    }
}
