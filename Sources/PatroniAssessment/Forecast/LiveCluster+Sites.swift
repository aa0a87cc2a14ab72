// Predicts the effect of losing a whole site, including the DCS servers in it.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

extension LiveCluster {
    /// The sites that have a member or a DCS server, sorted by name.
    package var sites: [Site] { Set(cluster.sites + dcsVoters.compactMap(\.site)).sorted() }

    /// The assumptions that a forecast for a site makes about nodes whose site is unknown.
    var siteAssumptions: [String] {
        let names = Set(
            cluster.members.filter { $0.site == nil }.map(\.name.text) + dcsVoters.filter { $0.site == nil }.map(\.name)
        )
        var assumptions: [String] = []
        if dcsVoters.isEmpty {
            assumptions.append(
                "The DCS is assumed to survive the loss of a site, because the sites of its servers are unknown")
        }
        if !names.isEmpty {
            assumptions.append(
                "Nodes without a site are assumed to survive the loss of a site: \(names.sorted().joinedAsList("and"))")
        }
        return assumptions
    }

    func forecastQuorumLoss(_ event: WhatIf, _ problem: FailureReadiness.Problem, losing lost: [MemberName]) -> Forecast
    {
        var forecast = Forecast(event, from: leader, possibleNextLeaders: [], writes: .stop(after: .zero ... .zero))
        if leader.map(lost.contains) != true {
            var damaged = self
            for name in lost { damaged.reports[name] = nil }
            forecast = damaged.forecast(.dcsOutage)
        }
        // Without the DCS, the leader cannot replace a synchronous standby.
        if settings.isSynchronous, lost.count(where: cluster.sync.hasStandby) > cluster.sync.quorum {
            forecast.writes = .stop(after: .zero ... .zero)
        }
        (forecast.event, forecast.downtimeAfterDCSReturns) = (event, nil)
        forecast.remarks = ["The DCS would fail: \(problem.text). \(problem.advice.dropLast())"]
        return forecast
    }

    func forecastLoss(of site: Site) -> Forecast {
        let lost = cluster.members.filter { $0.site == site }.map(\.name)
        let losesLeader = leader.map(lost.contains) ?? false
        var forecast: Forecast
        if let problem = dcsVoters.quorumProblem(without: site) {
            forecast = forecastQuorumLoss(.siteFailure(site), problem, losing: lost)
        } else if losesLeader {
            forecast = forecastLoss(ofMembers: lost, .siteFailure(site))
        } else {
            forecast = forecastReplicaLoss(.siteFailure(site), lost)
            let remaining = dcsVoters.count { $0.isHealthy && $0.site != site && $0.name != leader?.text }
            if !dcsVoters.isEmpty, remaining <= dcsVoters.count / 2, let leader {
                forecast.remainingFailoverCandidates = nil
                forecast.remarks.append(
                    "If the node of \(leader) then failed, etcd would lose quorum, and no replica could be promoted")
            }
        }
        forecast.event = .siteFailure(site)
        if losesLeader, forecast.possibleNextLeaders.isEmpty, !hasEveryCommit(without: lost) {
            forecast.loss = .unbounded
        }
        if forecast.maximumDowntime == nil, !forecast.possibleNextLeaders.isEmpty, settings.isSynchronousModeStrict {
            forecast.remarks.append(
                "Commits would block, because synchronous_mode_strict is on and no eligible standby would remain")
        }
        forecast.remarks += siteAssumptions
        return forecast
    }

    /// Predicts the simultaneous failure of several members.
    func forecastLoss(ofMembers lost: [MemberName], _ event: WhatIf) -> Forecast {
        guard let leader, lost.contains(leader) else { return forecastReplicaLoss(event, lost) }
        var damaged = ignoringSharedNodes
        for name in lost where name != leader { damaged.reports[name] = nil }
        var forecast = damaged.forecast(.hostFailure(leader))
        forecast.event = event
        forecast.ineligibleMembers.removeAll { lost.contains($0.name) }
        return forecast
    }

    /// Whether every acknowledged commit is on a remaining standby. At most `quorum` standbys can lack a commit.
    private func hasEveryCommit(without lost: [MemberName]) -> Bool {
        settings.isSynchronous
            && cluster.sync.standbys.count - lost.count(where: cluster.sync.hasStandby) > cluster.sync.quorum
    }

    /// Returns the problem if the loss of `site` stops writes because of where the nodes or the standbys are.
    func placementProblem(_ forecast: Forecast, losing site: Site) -> FailureReadiness.Problem? {
        if let problem = dcsVoters.quorumProblem(without: site) { return problem }
        guard forecast.maximumDowntime == nil, settings.isSynchronous, !settings.isPaused else { return nil }
        if forecast.loss == .unbounded {
            let isRemote = [.remoteOnly, .preferRemote].contains(settings.crossSiteMode)
            return .init(
                cause: .dataLoss,
                text: "acknowledged commits could be lost, because commits do not have to wait for another site",
                advice: isRemote
                    ? "Check that a replica in another site is streaming and is not tagged nosync."
                    : "Set synchronous_cross_site to remote_only or prefer_remote.")
        }
        guard !forecast.possibleNextLeaders.isEmpty, settings.crossSiteMode == .remoteOnly else { return nil }
        return .init(
            cause: .blockedCommits,
            text: "all commits would block, because no standby outside the primary's site would remain",
            advice:
                "Add a replica in a third site. To continue in one site instead, use prefer_remote or turn off strict mode."
        )
    }
}
