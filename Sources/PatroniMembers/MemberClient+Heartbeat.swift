// Sends the leader's heartbeat to another member (`POST /heartbeat`).

import PatroniClusterModel
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension MemberClient {
    package func heartbeat(
        of leader: MemberName, on version: KeyVersion?, to member: Member, by deadline: Moment
    ) async -> HeartbeatAnswer? {
        var body: JSONObject = ["name": .string(leader.text)]
        body["sync_version"] = version.map { .string($0.text) }
        guard let answer = try? await send(.post, to: member, "heartbeat", body: body, by: deadline) else { return nil }
        if answer.status == 409 { return answer.text == HeartbeatAnswer.sealedText ? .sealed : .refused }
        guard answer.status == 200 else {
            return .failed("HTTP \(answer.status) \(answer.text.prefix(160).prefix { !$0.isNewline })")
        }
        // A version that publishes its instance also confirms the recipient, so this response comes from another
        // server.
        if member.instance != nil, answer.header(PeerIdentity.header) == nil {
            return .failed("the server at this address has not confirmed its identity")
        }
        guard let text = answer.header(HeartbeatAnswer.promiseHeader), let promise = Int64(text) else { return nil }
        return .promised(.milliseconds(promise))
    }

    package func sayFarewell(of leader: MemberName, to members: [Member], by deadline: Moment) async {
        let body: JSONObject = ["name": .string(leader.text), "leaves": true]
        _ = await members.askAll { try? await self.send(.post, to: $0, "heartbeat", body: body, by: deadline) }
    }

    package func whoHears(_ leader: MemberName, among members: [Member], by deadline: Moment) async -> [MemberName] {
        let pages = await members.askAll { await self.page("heartbeat", of: $0, by: deadline) }
        return pages.filter { $0.value?["hears"]?.string == leader.text }.keys.sorted()
    }
}
