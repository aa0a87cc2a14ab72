// How long a member that has disappeared from the DCS is reported.

import PatroniAssessment
import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport
import Testing

@Suite struct AbsentMemberTests {
    private let remaining: Cluster = {
        var cluster = Scene.healthy.cluster
        cluster.members.removeLast()
        return cluster
    }()

    /// Returns the tracker two hours after pg3 has disappeared.
    private func tracker(lastSeen change: (inout Member) -> Void) -> AbsentMemberTracker {
        var (tracker, cluster) = (AbsentMemberTracker(), Scene.healthy.cluster)
        change(&cluster.members[2])
        tracker.update(with: cluster, ClusterSettings(), at: Scene.noon)
        tracker.update(with: remaining, ClusterSettings(), at: Scene.noon)
        #expect(tracker.missingMembers == ["pg3"])
        tracker.update(with: remaining, ClusterSettings(), at: Scene.noon + .seconds(7200))
        return tracker
    }

    @Test func `only a failed member is still reported after an hour`() {
        #expect(tracker { _ in }.failedMembers == ["pg3"])
        #expect(tracker { $0.pod = MemberPod(node: "a", isNodeUnready: true) }.missingMembers == ["pg3"])
        #expect(tracker { $0.state = .stopped }.missingMembers.isEmpty)
        #expect(tracker { $0.pod = MemberPod(node: "a") }.missingMembers.isEmpty)
    }

    @Test func `a failed member is forgotten when it returns or is removed`() {
        var adopting = AbsentMemberTracker()
        adopting.adopt(failedMembers: ["pg3"])
        var removal = ClusterSettings()
        removal.removedMembers = ["pg3"]
        for original in [tracker { _ in }, adopting] {
            var (returned, removed) = (original, original)
            #expect(original.missingMembers == ["pg3"])
            returned.update(with: Scene.healthy.cluster, ClusterSettings(), at: Scene.noon)
            removed.update(with: remaining, removal, at: Scene.noon)
            removed.update(with: remaining, ClusterSettings(), at: Scene.noon)
            #expect(returned.missingMembers.isEmpty && removed.missingMembers.isEmpty)
        }
    }

    @Test func `a pod that the chart has scaled away is not missing`() {
        var facts = Scene.healthy
        facts.cluster.status.retainedSlots = ["pg1", "pg2", "pg3", "pg4", "pg5"]
        facts.settings.chartMembers = ["pg1", "pg2", "pg3", "pg4"]
        let missing = Assessment(facts).problems.filter { $0.code == .memberMissing }
        #expect(missing.map(\.advice.description).map { $0.contains("kubectl describe pod pg4") } == [true])
    }

    @Test func `a member that has returned after its removal is reported`() {
        var facts = Scene.healthy
        facts.settings.removedMembers = ["pg3"]
        #expect(Assessment(facts).problems.map(\.code) == [.unsafeSetting])
        #expect(Assessment(facts).problems.first?.member == "pg3")
    }

    @Test func `the retained slot of a removed member is no problem`() {
        var facts = Scene.healthy
        facts.cluster.status.retainedSlots = ["pg_4"]
        #expect(Assessment(facts).problems.map(\.code) == [.memberMissing])
        facts.settings.removedMembers = ["PG-4"]
        #expect(Assessment(facts).problems.isEmpty)
    }
}
