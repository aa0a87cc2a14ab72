// Forecasts and readiness for the loss of a site. alpha is the primary, and beta is its synchronous standby.

import Testing

@testable import PatroniAssessment
@testable import PatroniClusterModel
@testable import PatroniDiagnostics
@testable import PatroniSupport

@Suite struct SiteForecastTests {
    private func cluster(_ sites: [Site?], _ mode: CrossSiteMode = .remoteOnly, voters: [Site] = ["dc1", "dc2", "dc3"])
        -> LiveCluster
    {
        LiveCluster.synchronous().with { live in
            for (index, site) in sites.enumerated() {
                live.cluster.members[index].site = site
                live.cluster.members[index].fencingMechanisms = "fencer"
            }
            (live.settings.crossSiteMode, live.settings.isSynchronousModeStrict) = (mode, true)
            live.dcsVoters = voters.enumerated().map { DCSVoter(name: "etcd\($0)", site: $1) }
        }
    }

    private func report(_ live: LiveCluster) -> String {
        FailureReadiness(live, FailureBudget()).lines.joined(separator: "\n")
    }

    /// Returns why the failure of the member or site with this name cannot be tolerated.
    private func causes(_ live: LiveCluster, losing name: String) -> [FailureReadiness.Problem.Cause] {
        let readiness = FailureReadiness(live, FailureBudget())
        return (readiness.findings + readiness.siteFindings).filter { $0.name == name }.flatMap(\.problems).map(\.cause)
    }

    @Test func `three sites tolerate the loss of any one`() throws {
        let live = cluster(["dc1", "dc2", "dc3"])
        let forecast = live.forecast(.siteFailure("dc1"))
        #expect(forecast.possibleNextLeaders == ["beta"] && forecast.loss == .nothing)
        #expect(try #require(forecast.maximumDowntime) < live.settings.ttl)
        #expect(live.forecast(.siteFailure("dc3")).writes == .uninterrupted)
        let readiness = FailureReadiness(live, FailureBudget())
        #expect(readiness.verdict == .ready && readiness.siteFindings.count == 3 && readiness.warnings.isEmpty)
    }

    @Test func `a standby in the primary's site does not protect commits`() {
        let live = cluster(["dc1", "dc1", "dc2"], .any)
        #expect(live.forecast(.siteFailure("dc1")).loss == .unbounded)
        #expect(causes(live, losing: "dc1") == [.dataLoss])
    }

    @Test func `two sites with remote_only keep their commits but block writes`() {
        let live = cluster(["dc1", "dc2", "dc2"])
        for site: Site in ["dc1", "dc2"] {
            let forecast = live.forecast(.siteFailure(site))
            #expect(forecast.maximumDowntime == nil && forecast.loss == .nothing)
            #expect(causes(live, losing: site.text) == [.blockedCommits])
        }
        #expect(cluster(["dc1", "dc2", "dc2"], .preferRemote).forecast(.siteFailure("dc1")).maximumDowntime != nil)
    }

    @Test(arguments: [["dc1", "dc1", "dc2"], ["dc1", "dc1", "dc2", "dc3"]] as [[Site]])
    func `a site with half of the etcd members needs a witness`(voters: [Site]) {
        let live = cluster(["dc1", "dc2", "dc3"], voters: voters)
        #expect(live.forecast(.siteFailure("dc1")).possibleNextLeaders.isEmpty)
        #expect(causes(live, losing: "dc1") == [.dcsPlacement])
        #expect(report(live).contains("Add a witness in " + (voters.contains("dc3") ? "site dc2" : "a third site")))
    }

    @Test func `no second failover is predicted if etcd would lose quorum`() {
        let live = cluster(["dc1", "dc2", "dc3"]).with { $0.dcsVoters[0].name = "alpha" }
        #expect(live.forecast(.siteFailure("dc3")).remainingFailoverCandidates == nil)
        #expect(live.with { $0.dcsVoters = [] }.forecast(.siteFailure("dc3")).remainingFailoverCandidates != nil)
    }

    @Test func `a misspelled site and local commits are reported`() {
        var live = cluster(["dc1", "DC1", "dc3"])
        live.cluster.configuration = StoredConfiguration(
            values: ["postgresql": ["parameters_primary": ["synchronous_commit": false]]], version: KeyVersion(1))
        #expect(report(live).contains("differ only in case") && report(live).contains("Set synchronous_commit to on"))
    }

    @Test func `the failure of one of two etcd nodes prevents a failover`() {
        let live = cluster([], .any).with { $0.dcsVoters = ["alpha", "beta"].map { DCSVoter(name: $0, site: nil) } }
        #expect(live.forecast(.hostFailure("alpha")).possibleNextLeaders.isEmpty)
        #expect(live.forecast(.hostFailure("gamma")).writes == .uninterrupted)
        #expect(causes(live, losing: "beta") == [.dcsPlacement])
    }

    @Test func `an etcd member that is already down counts`() {
        let live = cluster(["dc1", "dc2", "dc3"]).with { $0.dcsVoters[2].isHealthy = false }
        #expect(causes(live, losing: "dc1") == [.dcsMemberDown])
    }

    @Test func `a possible leader that ignores the setting is reported`() {
        let live = cluster(["dc1", "dc2", nil], voters: [])
        let warning = "gamma reports no site, so synchronous_cross_site=remote_only ends if it becomes the leader"
        #expect(report(live).contains(warning) && report(live).contains("The DCS is assumed to survive"))
        #expect(!report(live.tagged("gamma", "nofailover")).contains(warning))
    }
}
