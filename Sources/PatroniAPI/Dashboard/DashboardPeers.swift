// Polls the other members for the dashboard.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniPlatform
import PatroniPorts
import PatroniSupport

struct DashboardPeers {
    let backend: any APIBackend
    let time: any TimeSource

    /// Queries all members concurrently. Only the leader and members that accept writes are queried for a write probe.
    /// Data that is not requested again keeps its previous value.
    func ask(
        _ members: [Member], leader: MemberName?, known: [MemberName: MemberAnswer], withStories: Bool
    ) async -> [MemberName: MemberAnswer] {
        await members.askAll { member in
            let old = known[member.name]
            async let page = backend.page("patroni", of: member)
            async let why = withStories ? backend.page("why", of: member) : nil
            var answer = MemberAnswer(status: .silent("does not answer"))
            if let page = await page, page.object != nil { answer.status = .page(page) }
            if member.name == leader || answer.takesWrites {
                answer.writes = WriteReport(json: await backend.page("writes", of: member))
            }
            let story = await why
            answer.why = story?["recent"] == nil ? old?.why : story
            answer.clockAhead =
                story.flatMap { MemberAnswer.clockAhead(in: $0, of: time.wallTime) } ?? old?.clockAhead ?? .zero
            return answer
        }
    }
}
