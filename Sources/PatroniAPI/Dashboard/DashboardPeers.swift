// Asks the other members on behalf of the dashboard.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniPlatform
import PatroniPorts
import PatroniSupport

struct DashboardPeers {
    let backend: any APIBackend
    let time: any TimeSource

    /// Asks all members at once, and only those that lead or take writes whether writes succeed. Answers that are not requested
    /// again stay as they were.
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
