// The cluster as it is now: the store and every member are asked.

import PatroniCore
import PatroniHTTP
import PatroniPlatform
import PatroniPorts

extension ControlSession {
    func live(_ scope: String, _ group: Int?) async throws(ControlError) -> LiveCluster {
        let view = try await cluster(scope, group)
        let reports = await view.cluster.members.askAll { await self.report(of: $0) }.compactMapValues(\.self)
        return try live(view, reports, group)
    }

    /// From what the members have answered already.
    func live(in picture: ClusterPicture, _ group: Int?) throws(ControlError) -> LiveCluster {
        try live(
            picture.view, picture.answers.compactMapValues { $0.page.flatMap(MemberReport.init(statusPage:)) }, group)
    }

    private func live(
        _ view: ClusterView, _ reports: [MemberName: MemberReport], _ group: Int?
    ) throws(ControlError) -> LiveCluster {
        let settings = view.settings
        // A Consul session can end at any time between half its TTL and the whole.
        let shortest = try store(view.scope, group).kind == "consul" ? settings.ttl / 2 : settings.ttl
        return LiveCluster(
            cluster: view.cluster, settings: settings, wallTime: now, reports: reports, shortestLease: shortest)
    }

    private func report(of member: Member) async -> MemberReport? {
        await page("patroni", of: member, within: .seconds(3)).flatMap(MemberReport.init(statusPage:))
    }
}
