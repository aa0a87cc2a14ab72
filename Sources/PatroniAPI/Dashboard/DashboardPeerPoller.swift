// Polls the other members for the dashboard.

import PatroniAssessment
import PatroniClusterModel
import PatroniDiagnostics
import PatroniPlatform
import PatroniPorts
import PatroniSupport

struct DashboardPeerPoller {
    let backend: any APIBackend
    let time: any TimeSource
    var requestsTestWrite = true
    var requestsLeaderChanges = false

    /// Fetches the status of all members concurrently. `GET /writes` is requested only from the leader and from members
    /// that accept writes. If a member's `/why` page is not fetched, the one in `previous` is kept.
    func poll(
        _ members: [Member], leader: MemberName?, previous: [MemberName: MemberResponse], includesHistory: Bool
    ) async -> [MemberName: MemberResponse] {
        await members.queryAll { member in
            let old = previous[member.name]
            async let page = backend.fetchJSON(Freshness.periodic.endpoint("patroni"), from: member)
            async let why =
                includesHistory
                ? backend.fetchJSON(requestsLeaderChanges ? "why?leader_changes" : "why", from: member) : nil
            var response = MemberResponse(status: .unreachable("no response"))
            if let page = await page, page.object != nil {
                (response.status, response.receivedAt) = (.reachable(page), time.wallTime)
            }
            if requestsTestWrite, member.name == leader || response.acceptsWrites {
                response.writeReport = WriteReport(
                    json: await backend.fetchJSON(Freshness.periodic.endpoint("writes"), from: member))
            }
            let story = await why
            response.whyResponse = story?["recent"] == nil ? old?.whyResponse : story
            response.clockAhead =
                story.flatMap { MemberResponse.clockAhead(in: $0, of: time.wallTime) } ?? old?.clockAhead ?? .zero
            return response
        }
    }
}
