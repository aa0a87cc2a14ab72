// Builds a ``LiveCluster`` by reading the DCS and querying every member.

import PatroniAssessment
import PatroniClusterModel
import PatroniDiagnostics
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension ControlSession {
    func fetchLiveCluster(scope: String, group: Int?) async throws(ControlError) -> LiveCluster {
        let view = try await readCluster(scope: scope, group: group)
        let reports = await view.cluster.members.queryAll { await self.fetchStatusReport(of: $0) }.compactMapValues(
            \.self)
        var live = try liveCluster(view.cluster, reports, scope, group)
        if let leader = view.cluster.leaderMember, reports[leader.name] != nil {
            let page = await fetchJSON(Freshness.current.endpoint("why"), from: leader, within: .seconds(5))
            live.commitLevelWithoutStandbys = MemberHealth(page: page)?.levelWithoutStandbys
            live.dcsWriteError = page?["dcs_write_error"]?.string
        }
        return live
    }

    /// Returns the voters of the managed etcd, which the members report in `GET /why`.
    func fetchDCSVoters(scope: String, group: Int?) async throws(ControlError) -> [DCSVoter] {
        var poller = ClusterPoller(scope, group, self)
        try await poller.readDCS(within: .seconds(5))
        await poller.queryMembers()
        return Assessment(poller.facts).dcsVoters
    }

    /// Builds the live cluster from responses that have already been collected.
    func liveCluster(from facts: ClusterFacts, group: Int?) throws(ControlError) -> LiveCluster {
        let reports = facts.responses.compactMapValues { $0.statusPage.flatMap(MemberReport.init(statusPage:)) }
        var live = try liveCluster(facts.cluster, reports, facts.scope, group)
        live.dcsVoters = Assessment(facts).dcsVoters
        live.commitLevelWithoutStandbys = live.leader.flatMap {
            facts.responses[$0]?.diagnosis?.health?.levelWithoutStandbys
        }
        return live
    }

    private func liveCluster(
        _ cluster: Cluster, _ reports: [MemberName: MemberReport], _ scope: String, _ group: Int?
    ) throws(ControlError) -> LiveCluster {
        let settings = cluster.settings
        // With Consul, assume the worst case for the leader lock: a Consul session can expire as early as half of
        // `ttl`.
        let shortest = try dcsClient(scope: scope, group: group).dcsType == "consul" ? settings.ttl / 2 : settings.ttl
        return LiveCluster(
            cluster: cluster, settings: settings, wallTime: now, reports: reports, minimumLeaderLockLifetime: shortest)
    }

    private func fetchStatusReport(of member: Member) async -> MemberReport? {
        await fetchJSON("patroni", from: member, within: .seconds(3)).flatMap(MemberReport.init(statusPage:))
    }
}
