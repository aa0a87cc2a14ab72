// Which machine may come or go, and which chore is due, for each state of etcd's members.

import PatroniDiagnostics
import PatroniSupport
import Testing

@testable import PatroniProvisioning

@Suite("Decisions about etcd") struct EtcdDecisionTests {
    /// A letter for each of pg1, pg2, …: `w` is well, `d` is dead, `c` is cut off, `l` is a learner.
    private func survey(_ states: String, _ status: JSONObject = [:]) -> EtcdClusterStatus {
        EtcdClusterStatus(
            members: states.enumerated().map { index, state in
                var known = status
                known["version"] = status["version"] ?? "3.4.23"
                known["leader"] = state == "c" ? "0" : "1"
                return EtcdClusterStatus.Member([
                    "ID": .string("\(index + 1)"), "name": .string("pg\(index + 1)"), "isLearner": .bool(state == "l"),
                    "peerURLs": [.string("https://10.0.0.\(index + 1):2380")],
                    "status": state == "d" ? .null : .object(known),
                ])
            })
    }

    @Test(arguments: [
        ("www", 0, ""), ("ww", 1, ""), ("wwd", 2, ""), ("wwwwd", 0, ""), ("wl", 1, ""), ("w", 0, "only node"),
        ("wl", 0, "only node"), ("wwd", 0, "Bring pg3 back online first"), ("wwc", 0, "Bring pg3 back online first"),
        ("wwwdd", 0, "Bring pg4 and pg5 back"), ("cd", 1, "patroni remove --force"),
    ])
    func `a member goes only where the rest keeps a majority`(_ states: String, _ index: Int, _ words: String) {
        let survey = survey(states)
        let obstacle = survey.blocker(toRemoving: survey.members[index])
        #expect(words.isEmpty ? obstacle == nil : obstacle?.contains(words) == true, "\(obstacle ?? "")")
    }

    @Test(arguments: [
        ("ww", "pg3", 3, false, ""), ("wl", "pg2", 2, true, ""), ("ww", "pg2", 3, false, "another name with --name"),
        ("wwd", "pg3", 3, false, "patroni remove pg3"), ("wwd", "pg4", 4, false, "patroni remove pg3"),
    ])
    func `a machine comes only with a name and an address of its own`(
        _ states: String, _ name: String, _ number: Int, _ hasData: Bool, _ words: String
    ) {
        let obstacle = survey(states).blocker(toAdding: name, at: "10.0.0.\(number)", hasData: hasData)
        #expect(words.isEmpty ? obstacle == nil : obstacle?.contains(words) == true, "\(obstacle ?? "")")
    }

    @Test func `chores that take a member away wait for a whole cluster`() {
        func chore(_ states: String, _ status: JSONObject = [:], installed: String? = nil) -> EtcdMaintenanceTask? {
            EtcdHealth(
                clusterStatus: survey(states, status), localAddress: "10.0.0.1", newlyInstalledBinaryVersion: installed,
                freeDiskBytesByMember: ["pg1": 1 << 30]
            ).pendingTask
        }
        let hollow: JSONObject = ["dbSize": "200000000", "dbSizeInUse": "1000000"]
        #expect(chore("www") == nil)
        #expect(chore("www", hollow) == .defragment)
        #expect(chore("www", ["dbSize": "2000000", "dbSizeInUse": "10000"]) == nil)
        #expect(chore("www", installed: "3.4.23") == .restartWithNewBinary)
        #expect(chore("www", installed: "3.5.16") == .restartWithNewBinary)
        for states in ["wwd", "wwc", "wwl"] { #expect(chore(states, hollow, installed: "3.5.16") == nil) }
        #expect(chore("wwd", ["errors": ["memberID:1 alarm:NOSPACE "]]) == .clearNoSpaceAlarm)
    }

    @Test(arguments: ["3.6.0", "3.3.25"]) func `etcd skips no minor version, and goes back to none`(_ version: String) {
        let condition = EtcdHealth(
            clusterStatus: survey("www"), localAddress: "10.0.0.1", newlyInstalledBinaryVersion: version)
        #expect(condition.pendingTask == nil)
        #expect(condition.problems.first?.text.contains("running version 3.4.23 cannot be upgraded to it") == true)
    }

    @Test func `the operator is told of each member that is not well`() {
        func condition(_ states: String) -> EtcdHealth {
            EtcdHealth(clusterStatus: survey(states), localAddress: "10.0.0.1")
        }
        #expect(condition("www").problems.isEmpty)
        #expect(
            condition("wwd").summary == "etcd 3.4.23: 2 of 3 voting members responding, leader pg1, 0 B of 2.0 GB used."
        )
        #expect(condition("wwd").problems.first?.text.hasPrefix("etcd on pg3 is not responding") == true)
        #expect(condition("cdd").problems.first?.text.hasPrefix("etcd on pg1 has lost quorum") == true)
        #expect(!condition("cdd").problems.contains { $0.text.contains("patroni remove") })
        #expect(condition("cww").problems.first?.text.contains("Check its network connection") == true)
        #expect(condition("wl").problems.first?.text.hasPrefix("pg2 has not finished joining") == true)
        #expect(condition("ww").problems.first?.text.contains("--witness") == true)
    }
}
