// What patronictl asks before it does something, question by question, as Patroni 4.1.5 asked the same.
// Facts: CTL-036, CTL-048, CTL-052, CTL-053, CTL-055, CTL-056, CTL-057, CTL-061, CTL-098, CTL-100, CTL-101, CTL-102, CTL-103,
// CTL-106.

import Glibc
import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniDCS
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniControl

/// A cluster as its store knows it: alpha leads, beta and gamma follow. By default, their REST APIs are down.
final class ClusterOnPaper: Sendable {
    let folder: String
    let stores: [any DCSClient]

    init(_ configuration: JSONObject = [:], sync: SyncState? = nil, apiPort: Int = 1) async throws {
        var template = Array("/tmp/patronictl-XXXXXX".utf8CString)
        folder = String(cString: try #require(mkdtemp(&template)))
        let control = try PatronictlConfiguration(local: ["embedded": ["path": .string("\(folder)/store")]])
        let (time, logger) = (SystemClock(), Logger(label: "test"))
        let soon = time.now + .seconds(100)
        var stores: [any DCSClient] = []
        for name in ["alpha", "beta", "gamma"] as [MemberName] {
            var agent = control.configurationForDCSClient(scope: "batman", group: nil)
            agent.name = name
            let store = try DCSFactory.make(configuration: agent, isControlClient: false, time: time, logger: logger)
            stores.append(store)
            await store.apply(DCSTimings(ttl: .seconds(600), loopWait: .seconds(10), retryTimeout: .seconds(10)))
            var member = Member(name: name)
            (member.state, member.role) = (.running, name == "alpha" ? .primary : .replica)
            member.connectionURL = "postgres://127.0.0.1:1/postgres"
            member.apiURL = "http://127.0.0.1:\(apiPort)/patroni"
            if apiPort != 1, name != "alpha" { member.apiURL = "http://localhost:\(apiPort)/patroni" }
            if apiPort != 1 { member.upgradeProtocolVersion = MajorUpgrade.protocolVersion }
            #expect(await store.publishMember(member.json, by: soon).isWritten)
        }
        #expect(await stores[0].acquireLeader(by: soon).outcome == .held)
        #expect(await stores[0].writeConfiguration(configuration, ifVersion: nil, by: soon).isWritten)
        if let sync { #expect(await stores[0].writeSync(sync, ifVersion: nil, by: soon).isWritten) }
        self.stores = stores
    }

    /// What was said after the members' table, and how it ended.
    func run(_ arguments: [String], typing lines: [String]) async -> Run {
        let terminal = ScriptedTerminal(lines)
        let code = await ControlProgram.run(
            arguments, environment: ["PATRONI_EMBEDDED_PATH": "\(folder)/store", "PATRONI_SCOPE": "batman"],
            terminal: terminal)
        let told = terminal.output.split(separator: "\n", omittingEmptySubsequences: false)
            .filter { !$0.hasPrefix("|") && !$0.hasPrefix("+") }
        return Run(code: code, output: told.joined(separator: "\n"), complaints: terminal.complaints)
    }

    var failover: FailoverRequest? {
        get async throws { try await stores[0].readLatestCluster(by: SystemClock().now + .seconds(100)).failover }
    }

    func remove() async {
        for store in stores { await store.close() }
        for name in ["store", "store-wal", "store-shm"] { unlink("\(folder)/\(name)") }
        rmdir(folder)
    }
}

@Suite(.fewAtATime) struct DialogueTests {
    private static let far = "2033-05-18T03:33:20+02:00"
    private static let top = "Current cluster topology\n"
    private static let whenToSwitch = "When should the switchover take place (e.g. …)  [now]: "
    private static let whenToRestart = "When should the restart take place (e.g. …)  [now]: "

    /// Arguments, what is typed, what is asked, how it ends.
    static let dialogues: [([String], [String], String, String)] = [
        (
            ["switchover"], ["", "", "", "n"],
            top + "Primary [alpha]: Candidate ['beta', 'gamma'] []: " + whenToSwitch
                + "Are you sure you want to switchover cluster batman, demoting current leader alpha? [y/N]: ",
            "Error: Aborting switchover"
        ),
        (["switchover"], ["beta"], top + "Primary [alpha]: ", "Error: Member beta is not the leader of cluster batman"),
        (
            ["switchover"], ["alpha", "beta", far, "n"],
            top + "Primary [alpha]: Candidate ['beta', 'gamma'] []: " + whenToSwitch
                + "Are you sure you want to schedule switchover of cluster batman at \(far), demoting current leader alpha?"
                + " [y/N]: ", "Error: Aborting scheduled switchover"
        ),
        (
            ["failover"], [""], top + "Candidate ['beta', 'gamma'] []: ",
            "Error: Failover could be performed only to a specific candidate"
        ),
        (
            ["failover"], ["beta", "n"],
            top + "Candidate ['beta', 'gamma'] []: "
                + "Are you sure you want to failover cluster batman, demoting current leader alpha? [y/N]: ",
            "Error: Aborting failover"
        ),
        (
            ["restart", "batman"], ["", "n"],
            whenToRestart + "Are you sure you want to restart members alpha, beta, gamma? [y/N]: ",
            "Error: Aborted restart"
        ),
        (
            ["restart", "batman", "beta"], [far, "n"],
            whenToRestart
                + "Are you sure you want to schedule restart of members beta at 2033-05-18 03:33:20+02:00? [y/N]: ",
            "Error: Aborted scheduled restart"
        ),
        (
            ["restart", "batman", "beta"], ["", "y", "x"],
            whenToRestart + "Are you sure you want to restart members beta? [y/N]: "
                + "Restart if the PostgreSQL version is less than provided (e.g. 9.5.2)  []: ",
            "Error: Invalid PostgreSQL version: x"
        ),
        (["restart", "batman", "beta", "-r", "leader"], [], "", "Error: No 'leader' among provided members"),
        (
            ["reload", "batman", "gamma", "nobody"], ["n"], "Are you sure you want to reload members gamma? [y/N]: ",
            "Error: Aborted reload"
        ),
        (
            ["reinit", "batman"], ["nobody"], "Which member do you want to reinitialize [beta, gamma]? []: ",
            "Error: nobody is not a member of cluster"
        ),
        (
            ["flush", "batman", "restart"], ["n"],
            "Are you sure you want to flush members alpha, beta, gamma? [y/N]: ", "Error: Aborted flush"
        ),
    ]

    @Test func `each question is Patroni's`() async throws {
        let cluster = try await ClusterOnPaper()
        for (arguments, lines, asked, end) in Self.dialogues {
            let run = await cluster.run(arguments, typing: lines)
            // The example is an hour from now.
            let output = run.output.replacing(/\(e\.g\. 20[^)]*\)/, with: "(e.g. …)")
            #expect(output == asked, "\(arguments)")
            #expect(run.complaints == end + "\n" && run.code == 1, "\(arguments)")
        }
        await cluster.remove()
    }

    @Test func `a failover to who may miss commits is asked about twice`() async throws {
        let cluster = try await ClusterOnPaper(
            ["synchronous_mode": true], sync: SyncState(leader: "alpha", standbys: ["beta"]))
        let run = await cluster.run(["failover", "--candidate", "gamma"], typing: ["n"])
        #expect(
            run.output == Self.top + "Are you sure you want to failover to the asynchronous node gamma? [y/N]: ")
        #expect(run.complaints == "Error: Aborting failover\n")
        await cluster.remove()
    }

    @Test func `in maintenance mode nothing is scheduled`() async throws {
        let cluster = try await ClusterOnPaper(["pause": true])
        let run = await cluster.run(["switchover", "--scheduled", Self.far, "--force"], typing: [])
        #expect(run.complaints == "Error: Can't schedule switchover in the paused state\n")
        let restart = await cluster.run(["restart", "batman", "--scheduled", Self.far, "--force"], typing: [])
        #expect(restart.complaints == "Error: Can't schedule restart in the paused state\n")
        await cluster.remove()
    }

    @Test func `when no member answers the wish is left in the store`() async throws {
        let cluster = try await ClusterOnPaper()
        let run = await cluster.run(
            ["switchover", "--candidate", "beta", "--scheduled", Self.far, "--force"], typing: [])
        #expect(run.code == 0, "\(run.complaints)")
        #expect(run.output.contains(" Could not switchover using Patroni api, falling back to DCS\n"))
        let wish = try #require(try await cluster.failover)
        #expect(wish.json.text() == #"{"leader":"alpha","member":"beta","scheduled_at":"\#(Self.far)"}"#)
        let list = await cluster.run(["list"], typing: [])
        #expect(list.output.contains(" Switchover scheduled at: \(Self.far)\n"))
        await cluster.remove()
    }

    @Test func `a switchover does not replace a pending failover if the leader is unreachable`() async throws {
        let cluster = try await ClusterOnPaper()
        #expect(await cluster.run(["failover", "--candidate", "beta", "--force"], typing: []).code == 0)
        let run = await cluster.run(["switchover", "--force"], typing: [])
        #expect(run.code == 1)
        #expect(run.complaints.contains("a failover to \"beta\" is pending"), "\(run.complaints)")
        #expect(try await cluster.failover?.json.text() == #"{"member":"beta"}"#)
        await cluster.remove()
    }

    @Test func `a new configuration comes first, then a patch, then single values`() async throws {
        let cluster = try await ClusterOnPaper(["ttl": 30, "loop_wait": 10])
        try AtomicFile.write(FilePath(cluster.folder + "/new"), "{ttl: 40, retry_timeout: 5}")
        try AtomicFile.write(FilePath(cluster.folder + "/patch"), "{ttl: 50, loop_wait: 3}")
        let run = await cluster.run(
            [
                "edit-config", "-q", "--force", "-s", "loop_wait=4", "--apply", cluster.folder + "/patch", "--replace",
                cluster.folder + "/new",
            ], typing: [])
        #expect(run.output == "Configuration changed\n", "\(run.complaints)")
        let shown = await cluster.run(["show-config"], typing: [])
        #expect(shown.output == "loop_wait: 4\nretry_timeout: 5\nttl: 50\n\n")
        for name in ["new", "patch"] { unlink("\(cluster.folder)/\(name)") }
        await cluster.remove()
    }
}
