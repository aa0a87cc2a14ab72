// Sends the primary's request to all members in failsafe mode (`POST /failsafe`).

import PatroniClusterModel
import PatroniHA
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension MemberClient {
    /// Requests consent from all members concurrently for this primary to keep running while the DCS is unreachable.
    /// `memberURLs` maps member names to REST API URLs. A request is retried until the member responds or the deadline
    /// passes (HA-213, HA-214). The replies are sorted by member name.
    package func requestFailsafeConsent(
        _ notice: FailsafeRequest, to memberURLs: [MemberName: String], by deadline: Moment
    ) async -> [FailsafeReply] {
        let members = memberURLs.map { name, address in
            var member = Member(name: name)
            member.apiURL = address
            return member
        }
        let responses = await members.queryAll { await self.requestConsent(from: $0, notice, by: deadline) }
        return responses.map { FailsafeReply(name: $0.key, response: $0.value) }.sorted { $0.name < $1.name }
    }

    private func requestConsent(
        from member: Member, _ notice: FailsafeRequest, by deadline: Moment
    ) async -> FailsafeReply.Response {
        var why = "timed out before the request could be sent"
        while time.now < deadline, !Task.isCancelled {
            // Give each attempt half of the remaining time, but at least one second, so that a lost request leaves time
            // for a retry.
            let attempt = min(deadline, time.now + max((deadline - time.now) / 2, .seconds(1)))
            do throws(HTTPFailure) {
                let response = try await send(.post, to: member, "failsafe", body: notice.json, by: attempt)
                if response.status == 200,
                    let mismatch = await identityMismatch(in: response, from: member, by: attempt)
                {
                    throw Self.wrongRecipientError(mismatch)
                }
                return FailsafeReply.Response(response)
            } catch { why = "\(error)" }
            await time.sleep(until: min(deadline, time.now + .milliseconds(200)))
        }
        return .unreachable(why)
    }
}

extension FailsafeReply.Response {
    /// Parses a member's response to a failsafe request. Only `Accepted` counts as consent (HA-213). The `lsn` header
    /// is the member's LSN, and the `ttl` header is how long its consent is valid (API-180).
    init(_ response: HTTPClientResponse) {
        guard response.status == 200, response.text == "Accepted" else {
            let text = response.text.prefix(100).split(separator: "\n").first ?? ""
            self = .refused(response.status == 500 ? "\(text)" : "HTTP \(response.status) \(text)")
            return
        }
        let position = response.header("lsn").flatMap { Int64($0) }.flatMap(LSN.init(number:))
        self = .accepted(position, for: response.header("ttl").flatMap { Int64($0) }.map { .seconds($0) })
    }
}
