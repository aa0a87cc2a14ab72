// The plan of a major upgrade: what each member does at each step, whoever was interrupted.

import Testing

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
        return plan.advanced(to: step)
    }

    struct Row: Sendable, CustomTestStringConvertible {
        var step: MajorUpgrade.Step
        /// Of a member with the old database that leads; of one that doesn't; the same with the new database.
        var oldLeads, oldFollows, newLeads, newFollows: MajorUpgrade.Task
        /// What an agent does with a converted database that it finds after it was killed at this step.
        var leftover: MajorUpgrade.LeftoverDatabaseAction
        var testDescription: String { step.rawValue }

        init(
            _ step: MajorUpgrade.Step, _ oldLeads: MajorUpgrade.Task, _ oldFollows: MajorUpgrade.Task,
            _ newLeads: MajorUpgrade.Task, _ newFollows: MajorUpgrade.Task,
            _ leftover: MajorUpgrade.LeftoverDatabaseAction
        ) {
            (self.step, self.oldLeads, self.oldFollows) = (step, oldLeads, oldFollows)
            (self.newLeads, self.newFollows, self.leftover) = (newLeads, newFollows, leftover)
        }
    }

    static let table = [
        Row(.prepare, .runPgUpgrade, .nothing, .runPgUpgrade, .nothing, .remove),
        Row(.stopOldPrimary, .runPgUpgrade, .nothing, .runPgUpgrade, .nothing, .remove),
        Row(.runPgUpgrade, .runPgUpgrade, .nothing, .runPgUpgrade, .nothing, .remove),
        Row(.activateNewDatabase, .reinitialize, .reinitialize, .analyze, .nothing, .activate),
        Row(.analyze, .reinitialize, .reinitialize, .analyze, .nothing, .activate),
        Row(.done, .reinitialize, .reinitialize, .nothing, .nothing, .activate),
        Row(.failed, .nothing, .nothing, .nothing, .nothing, .remove),
        Row(.cancelled, .nothing, .nothing, .nothing, .nothing, .remove),
    ]

    @Test(arguments: table) func `each step tells each member what to do, however often it is asked`(_ row: Row) throws
    {
        let plan = Self.plan(row.step)
        #expect(plan.memberTask(systemIdentifier: Self.old, isLeader: true) == row.oldLeads)
        #expect(plan.memberTask(systemIdentifier: Self.old, isLeader: false) == row.oldFollows)
        #expect(plan.memberTask(systemIdentifier: Self.new, isLeader: true) == row.newLeads)
        #expect(plan.memberTask(systemIdentifier: Self.new, isLeader: false) == row.newFollows)
        #expect(MajorUpgrade.actionForLeftoverDatabase(try #require(Self.new), plan: plan) == row.leftover)
    }

    @Test func `the table has every step`() {
        #expect(Self.table.map(\.step) == MajorUpgrade.Step.allCases)
    }

    @Test(arguments: MajorUpgrade.Step.allCases) func `the store gives back what was written`(
        _ step: MajorUpgrade.Step
    ) {
        var plan = Self.plan(step)
        plan.problem = "it's \"quoted\""
        (plan.binDirectory, plan.oldTimeline, plan.postUpgradeAdvice) = (
            "/opt/17/bin", Timeline(3), ["run ALTER EXTENSION"]
        )
        #expect(MajorUpgrade(stored: plan.json.text()) == plan)
    }

    @Test(arguments: ["", "{}", "[]", #"{"version": 17}"#, #"{"version": 17, "step": "later"}"#])
    func `other texts are no plan`(_ text: String) { #expect(MajorUpgrade(stored: text) == nil) }

    @Test func `who is interrupted again and again gives up, and the old version stays`() {
        var plan = MajorUpgrade(UpgradeRequest(version: 17))
        for _ in 0..<MajorUpgrade.maximumAttempts {
            plan = plan.startingAttempt(by: "pg1")
            #expect(plan.needsConversion)
        }
        plan = plan.startingAttempt(by: "pg2")
        #expect(plan.step == .failed && !plan.needsConversion && !plan.hasReplacedOldDatabase)
    }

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
        #expect(cluster.outdatedAgentsMessage?.contains("on pg3 is") == true)
        cluster.members.removeLast()
        #expect(cluster.outdatedAgentsMessage == nil)
    }

    @Test func `a stalled upgrade is the headline, also without a leader`() {
        var facts = Scene.healthy
        facts.cluster.upgrade = Self.plan(.activateNewDatabase).recordingProblem("could not rename the directory")
        facts.cluster.leader = nil
        let headline = Assessment(facts).headline
        #expect(headline.level == .bad && headline.details.contains { $0.hasSuffix("could not rename the directory") })
        #expect(facts.cluster.upgrade?.advanced(to: .analyze).problem == nil)
    }

    @Test func `members tell each other what they have found`() {
        var report = UpgradeReport([UpgradeFinding(.ok, "a"), UpgradeFinding(.notice, "b")])
        (report.oldVersion, report.binDirectory, report.estimatedDowntime, report.replicationClientNames) = (
            15, "/bin", .seconds(7), ["x"]
        )
        #expect(UpgradeReport(json: .object(report.json)) == report && report.isUpgradePossible)
        let newer = UpgradeReport(json: ["findings": [["weight": "unheard-of", "text": "c"]]])
        #expect(newer?.isUpgradePossible == false)
    }
}
