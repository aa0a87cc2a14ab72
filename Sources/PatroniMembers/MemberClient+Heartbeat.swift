// Sends the leader's heartbeat to another member (`POST /heartbeat`).

import PatroniClusterModel
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension MemberClient {
    package func send(_ heartbeat: HeartbeatMessage, to member: Member, by deadline: Moment) async -> HeartbeatResponse?
    {
        var body: JSONObject = ["name": .string(heartbeat.leader.text)]
        body["sync_version"] = heartbeat.takeoverListVersion.map { .string($0.text) }
        body["xlog_location"] = heartbeat.lsn.map { .int($0.number) }
        body["remaining_promise_ms"] = .int(heartbeat.remainingPromise.inNanoseconds / 1_000_000)
        guard let response = try? await send(.post, to: member, "heartbeat", body: body, by: deadline) else {
            return nil
        }
        if response.status == 409 {
            return response.text == HeartbeatResponse.sealedResponseBody ? .sealed : .refusedBecauseOfOtherLeader
        }
        guard response.status == 200 else {
            return .failed("HTTP \(response.status) \(response.text.prefix(160).prefix { !$0.isNewline })")
        }
        // A member that publishes an instance ID always sends the identity header. If the header is missing, a
        // different server has responded, so reject the response.
        if member.instance != nil, response.header(PeerIdentity.recipientHeader) == nil {
            return .failed(
                "the response does not identify its sender, so another server might be using the member's address")
        }
        guard let text = response.header(HeartbeatResponse.promiseDurationHeaderName), let promise = Int64(text) else {
            return nil
        }
        return .promisedNoTakeover(.milliseconds(promise))
    }

    package func announceStepDown(of leader: MemberName, leaseID: String, to members: [Member], by deadline: Moment)
        async
    {
        let body: JSONObject = ["name": .string(leader.text), "leaves": true, "lease": .string(leaseID)]
        _ = await members.queryAll { try? await self.send(.post, to: $0, "heartbeat", body: body, by: deadline) }
    }

    package func membersReaching(_ leader: MemberName, among members: [Member], by deadline: Moment) async
        -> [MemberName]
    {
        let pages = await members.queryAll { await self.fetchJSON("heartbeat", from: $0, by: deadline) }
        return pages.filter { $0.value?["hears"]?.string == leader.text }.keys.sorted()
    }
}
