// `patronictl failover` warns about split-brain and about the transactions that it can lose.

import Glibc
import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniDCS
import PatroniPlatform
import PatroniPorts
import SystemPackage
import TestSupport
import Testing

@testable import PatroniControl
@testable import PatroniSupport

@Suite(.fewAtATime) struct FailoverWarningTests {
    @Test func `the split-brain warning requires no leader and a streaming candidate`() {
        func warns(_ configuration: JSONObject, leader: MemberName? = nil, state: String? = "streaming") -> Bool {
            var member = Member(name: "beta")
            member.replicationState = state
            var cluster = Cluster()
            cluster.members = [member]
            cluster.leader = leader.map { Leader(name: $0) }
            cluster.configuration = StoredConfiguration(values: configuration, version: KeyVersion(1))
            return !FailoverRisks(promoting: member, in: cluster).warnings.isEmpty
        }
        #expect(warns(["pause": true]))
        #expect(warns([:]))
        #expect(!warns(["pause": true], leader: "alpha"))
        #expect(!warns(["pause": true], state: nil))
        #expect(!warns(["pause": true, "standby_cluster": ["host": "remote"]]))
    }

    @Test func `the warnings state what can be lost`() {
        func warnings(_ configuration: JSONObject = [:], _ change: (inout Cluster) -> Void) -> String {
            var member = Member(name: "beta")
            (member.position, member.timeline) = (LSN(1000), Timeline(1))
            var cluster = Cluster()
            (cluster.members, cluster.status.leaderLSN) = ([member], LSN(1000))
            cluster.configuration = StoredConfiguration(values: configuration, version: KeyVersion(1))
            change(&cluster)
            return FailoverRisks(promoting: member, in: cluster).warnings.joined()
        }
        #expect(warnings { _ in }.isEmpty)
        #expect(warnings { $0.configuration = nil }.contains("has lost the cluster's keys"))
        #expect(warnings { $0.status.leaderLSN = LSN(2000) }.contains("behind the highest known LSN"))
        #expect(warnings { ($0.status.leaderLSN, $0.leader) = (LSN(2000), Leader(name: "alpha")) }.isEmpty)
        #expect(warnings { $0.history = TimelineHistory(stored: #"[[1, 500, ""]]"#) }.contains("after timeline 1"))
        let synchronous: JSONObject = ["synchronous_mode": true]
        #expect(warnings(synchronous) { $0.sync = SyncState(leader: "alpha", standbys: []) }.contains("acknowledged"))
        #expect(warnings(synchronous) { $0.sync = SyncState(leader: "alpha", standbys: ["beta"]) }.isEmpty)
        #expect(warnings(["failsafe_mode": true]) { $0.failsafe = ["alpha": "http://alpha"] }.contains("/failsafe"))
    }

    /// The candidate's REST API is down, so the command writes the request to the DCS.
    @Test func `a forced failover warns on standard error and continues`() async throws {
        var template = Array("/tmp/patronictl-XXXXXX".utf8CString)
        let directory = String(cString: try #require(mkdtemp(&template)))
        defer { try? FileTree.remove(FilePath(directory)) }
        let control = try PatronictlConfiguration(local: ["embedded": ["path": .string("\(directory)/store")]])
        var agent = control.configurationForDCSClient(scope: "demo", group: nil)
        agent.name = "beta"
        let deadline = SystemClock().now + .seconds(100)
        let dcs = try DCSFactory.make(
            configuration: agent, isControlClient: false, time: SystemClock(), logger: Logger(label: "test"))
        await dcs.apply(DCSTimings(ttl: .seconds(600), loopWait: .seconds(10), retryTimeout: .seconds(10)))
        var member = Member(name: "beta")
        (member.role, member.apiURL) = (.replica, "http://127.0.0.1:\(TestPorts.next())/patroni")
        (member.state, member.replicationState) = (.running, "streaming")
        #expect(await dcs.publishMember(member.json, by: deadline).isWritten)
        #expect(await dcs.writeConfiguration(["pause": true], ifVersion: nil, by: deadline).isWritten)

        let terminal = ScriptedTerminal([])
        let status = await ControlProgram.run(
            ["failover", "--candidate", "beta", "--force"],
            environment: ["PATRONI_EMBEDDED_PATH": "\(directory)/store", "PATRONI_SCOPE": "demo"], terminal: terminal)
        await dcs.close()
        #expect(status == 0)
        #expect(terminal.complaints.contains("split-brain"), "\(terminal.complaints)")
        #expect(terminal.output.contains("falling back to DCS") && !terminal.output.contains("split-brain"))
    }
}
