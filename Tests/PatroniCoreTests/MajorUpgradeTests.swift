// The plan of a major upgrade, and what the cluster derives from it.

import Testing

@testable import PatroniAssessment
@testable import PatroniClusterModel
@testable import PatroniDiagnostics
@testable import PatroniHA
@testable import PatroniSupport

@Suite struct MajorUpgradeTests {
    private static let old = SystemIdentifier("7000000000000000001")
    private static let new = SystemIdentifier("7000000000000000002")

    private static func plan(_ step: MajorUpgrade.Step) -> MajorUpgrade {
        var plan = MajorUpgrade(UpgradeRequest(version: 17)).startingAttempt(by: "pg1")
        if let old, let new, [.activateNewDatabase, .analyze, .done].contains(step) {
            plan = plan.activatingDatabase(new, insteadOf: old)
        }
        plan.step = step
        return plan
    }

    @Test(arguments: MajorUpgrade.Step.allCases) func `the store gives back what was written`(
        _ step: MajorUpgrade.Step
    ) {
        var plan = Self.plan(step)
        plan.problem = "it's \"quoted\""
        (plan.binDirectory, plan.oldTimeline, plan.postUpgradeAdvice) = (
            "/opt/17/bin", Timeline(3), ["run ALTER EXTENSION"]
        )
        #expect(MajorUpgrade(stored: plan.storedText) == plan)
    }

    @Test(arguments: ["", "{}", "[]", #"{"version": 17}"#, #"{"version": 17, "step": "later"}"#])
    func `other texts are no plan`(_ text: String) { #expect(MajorUpgrade(stored: text) == nil) }

    @Test func `from the decision on the new database is the cluster's`() {
        var cluster = Cluster()
        cluster.initialize = InitializeKey(stored: Self.old?.text)
        cluster.upgrade = Self.plan(.runPgUpgrade)
        #expect(cluster.systemIdentifier == Self.old)
        cluster.upgrade = Self.plan(.activateNewDatabase)
        #expect(cluster.systemIdentifier == Self.new)
        // A cluster that was made anew under the same path has an identity of its own.
        cluster.initialize = InitializeKey(stored: "7000000000000000003")
        #expect(cluster.systemIdentifier == SystemIdentifier("7000000000000000003"))
    }

    @Test func `a replica is a second copy once it has replayed what the new primary had`() {
        var cluster = Scene.healthy.cluster
        cluster.upgrade = Self.plan(.done)
        cluster.upgrade?.oldTimeline = Timeline(3)
        var copy = UpgradedReplicaTracker()
        for index in 1...2 { cluster.members[index].replayedPosition = LSN(.max) }
        #expect(copy.caughtUpReplicas(in: cluster).isEmpty, "these member keys are from before the upgrade")
        (cluster.members[0].timeline, cluster.members[0].position) = (Timeline(4), LSN(500))
        (cluster.members[1].timeline, cluster.members[1].replayedPosition) = (Timeline(4), LSN(400))
        #expect(copy.caughtUpReplicas(in: cluster).isEmpty)
        (cluster.members[0].position, cluster.members[1].replayedPosition) = (LSN(900), LSN(500))
        #expect(copy.caughtUpReplicas(in: cluster).map(\.name) == ["pg2"])
        cluster.members[1].replicationState = nil
        #expect(copy.caughtUpReplicas(in: cluster).isEmpty)
    }

    @Test func `an older agent on any member prevents the upgrade`() {
        var cluster = Scene.healthy.cluster
        for index in 0...1 { cluster.members[index].upgradeProtocolVersion = MajorUpgrade.protocolVersion }
        cluster.members = cluster.members.map { Member(name: $0.name, object: $0.json) }
        #expect(cluster.outdatedAgents?.message.contains("on pg3 is") == true)
        cluster.members.removeLast()
        #expect(cluster.outdatedAgents == nil)
    }

    @Test func `a stalled upgrade is the headline, also without a leader`() {
        var facts = Scene.healthy
        facts.cluster.upgrade = Self.plan(.activateNewDatabase).advanced(
            to: .activate, problem: "could not rename the directory")
        facts.cluster.leader = nil
        let headline = Assessment(facts).headline
        #expect(headline.level == .bad && headline.details.contains { $0.hasSuffix("could not rename the directory") })
        #expect(facts.cluster.upgrade?.advanced(to: .rebuild).problem == nil)
    }

    @Test func `members tell each other what they have found`() {
        var report = PrecheckReport([Finding(.ok, "a"), Finding(.notice, "b")])
        (report.oldVersion, report.binDirectory, report.estimatedDowntime, report.replicationClientNames) = (
            15, "/bin", .seconds(7), ["x"]
        )
        #expect(PrecheckReport(json: .object(report.json)) == report && report.hasPassed)
        let newer = PrecheckReport(json: ["findings": [["weight": "unheard-of", "text": "c"]]])
        #expect(newer?.hasPassed == false)
    }
}
