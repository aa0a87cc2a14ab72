// `patronictl resume` warns of split-brain if the former primary is not accounted for.

import Glibc
import Logging
import PatroniAssessment
import PatroniClusterModel
import PatroniConfiguration
import PatroniDCS
import PatroniDiagnostics
import PatroniPlatform
import PatroniPorts
import SystemPackage
import TestSupport
import Testing

@testable import PatroniControl
@testable import PatroniSupport

/// A scripted terminal with a person in front of it.
private struct InteractiveTerminal: Terminal {
    let script: ScriptedTerminal
    var isOutputTerminal: Bool { false }
    var hasFailedToWrite: Bool { false }
    var isInteractive: Bool { true }
    func write(_ text: String) { script.write(text) }
    func printError(_ text: String) { script.printError(text) }
    func readLine() async -> String? { await script.readLine() }
}

@Suite(.fewAtATime) struct ResumeTests {
    private func cluster(_ roles: [MemberName: MemberRole], syncLeader: MemberName? = nil) -> Cluster {
        var cluster = Cluster()
        cluster.members = roles.map { name, role in
            var member = Member(name: name)
            member.role = role
            return member
        }
        cluster.sync.leader = syncLeader
        return cluster
    }

    @Test func `only a former primary that reports its state is accounted for`() {
        let standby = MemberReport(server: .standby(LSN(1), isStreaming: false))
        let both = cluster(["alpha": .primary, "beta": .replica])
        #expect(FormerPrimaryCheck.splitBrainRisk(in: both, reports: ["alpha": MemberReport(server: .stopped)]) == nil)
        #expect(
            FormerPrimaryCheck.splitBrainRisk(in: both, reports: ["beta": standby])?.contains(
                "\"alpha\" is unreachable")
                == true)
        #expect(
            FormerPrimaryCheck.splitBrainRisk(in: both, reports: ["alpha": MemberReport(server: .primary(LSN(1)))])
                != nil)
        #expect(FormerPrimaryCheck.splitBrainRisk(in: cluster(["beta": .replica]), reports: ["beta": standby]) != nil)
        let restarted = cluster(["alpha": .replica], syncLeader: "alpha")
        #expect(FormerPrimaryCheck.splitBrainRisk(in: restarted, reports: ["alpha": standby]) == nil)
    }

    /// The only member is a replica whose REST API is down, so "accessible" in the error shows that the request was attempted.
    @Test(
        arguments: [
            (false, [], "", false, "add --force"), (false, ["--force"], "", false, "accessible"),
            (true, [], "n", true, "Aborting resume"),
            (true, [], "y", true, "accessible"), (true, ["--force"], "", false, "accessible"),
        ] as [(Bool, [String], String, Bool, String)])
    func `it always warns, and needs a confirmation or --force`(
        isInteractive: Bool, options: [String], answer: String, prompts: Bool, ending: String
    ) async throws {
        var template = Array("/tmp/patronictl-XXXXXX".utf8CString)
        let directory = String(cString: try #require(mkdtemp(&template)))
        defer { try? FileTree.remove(FilePath(directory)) }
        let control = try PatronictlConfiguration(local: ["embedded": ["path": .string("\(directory)/store")]])
        var agent = control.configurationForDCSClient(scope: "demo", group: nil)
        agent.name = "beta"
        let deadline = SystemClock().now + .seconds(100)
        let store = try DCSFactory.make(
            configuration: agent, isControlClient: false, time: SystemClock(), logger: Logger(label: "test"))
        await store.apply(DCSTimings(ttl: .seconds(600), loopWait: .seconds(10), retryTimeout: .seconds(10)))
        var member = Member(name: "beta")
        (member.role, member.apiURL) = (.replica, "http://127.0.0.1:\(TestPorts.next())/patroni")
        #expect(await store.publishMember(member.json, by: deadline).isWritten)
        #expect(await store.writeConfiguration(["pause": true], ifVersion: nil, by: deadline).isWritten)

        let script = ScriptedTerminal([answer])
        let terminal: any Terminal = isInteractive ? InteractiveTerminal(script: script) : script
        _ = await ControlProgram.run(
            ["resume"] + options,
            environment: ["PATRONI_EMBEDDED_PATH": "\(directory)/store", "PATRONI_SCOPE": "demo"],
            terminal: terminal)
        await store.close()
        #expect(script.complaints.contains("split-brain") && script.complaints.contains(ending), "\(script.complaints)")
        #expect(script.output.contains("[y/N]") == prompts)
    }
}
