// The command line of `patronictl upgrade`, and the downtime that it reports.

import ArgumentParser
import PatroniClusterModel
import PatroniSupport
import Testing

@testable import PatroniControl

@Suite struct UpgradeCommandTests {
    @Test(arguments: [["--abort", "shop"], ["--continue", "shop"], ["--abort", "17", "shop"], ["17", "shop"]])
    func `the cluster name is accepted with and without a version`(_ arguments: [String]) throws {
        let command = try #require(try Patronictl.parseAsRoot(["upgrade"] + arguments) as? UpgradeCommand)
        #expect(command.clusterName == "shop")
    }

    @Test(arguments: [
        ["shop"], ["--check", "shop"], ["--abort", "shop", "other"], ["9"], [],
        ["17", "--copy-replicas", "--link-last-replica"],
    ])
    func `a missing or invalid version and conflicting options are rejected`(_ arguments: [String]) {
        #expect(throws: (any Error).self) { try Patronictl.parseAsRoot(["upgrade"] + arguments) }
    }

    @Test func `an abort does not end the downtime`() {
        let (plan, start) = (MajorUpgrade(UpgradeRequest(version: 17)), Moment(nanoseconds: 0))
        var downtime = WriteDowntimeTracker(plan)
        downtime.observe(plan.advanced(to: .convert), at: start)
        downtime.observe(plan.advanced(to: .cancelled), at: start + .seconds(1))
        #expect(downtime.isOngoing)
        #expect(downtime.finishAndDescribe(at: start + .seconds(9)) == "Write downtime: 9 s")

        var late = WriteDowntimeTracker(plan.advanced(to: .convert))
        late.observe(plan.advanced(to: .convert), at: start)
        #expect(late.finishAndDescribe(at: start + .seconds(2)) == "Write downtime: at least 2 s")
    }
}
