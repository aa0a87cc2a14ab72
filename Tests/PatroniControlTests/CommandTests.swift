// Whole runs of patronictl on a real embedded store, with an operator who types what the test says.
// Facts: CTL-001, CTL-004, CTL-010, CTL-013, CTL-033, CTL-050, CTL-051, CTL-066, CTL-067, CTL-072, CTL-074, CTL-099,
// CTL-105, CTL-125, CTL-097.

import Glibc
import Logging
import PatroniConfiguration
import PatroniPorts
import PatroniSupport
import Synchronization
import TestSupport
import Testing

@testable import PatroniClusterModel
@testable import PatroniControl

/// Types lines and remembers what was printed.
final class ScriptedTerminal: Terminal {
    private let state: Mutex<(lines: [String], output: String, complaints: String)>

    init(_ lines: [String]) { state = Mutex((lines, "", "")) }

    var isOutputTerminal: Bool { false }
    var isInteractive: Bool { false }
    var hasFailedToWrite: Bool { false }
    var output: String { state.withLock { $0.output } }
    var complaints: String { state.withLock { $0.complaints } }

    func write(_ text: String) { state.withLock { $0.output += text } }
    func printError(_ text: String) { state.withLock { $0.complaints += text + "\n" } }
    func readLine() async -> String? { state.withLock { $0.lines.isEmpty ? nil : $0.lines.removeFirst() } }
}

struct Run {
    var code: Int32
    var output: String
    var complaints: String
}

@Suite(.fewAtATime) struct CommandTests {
    /// Runs commands one after the other on one fresh store, in which `configuration` stands.
    private func run(
        _ commands: [[String]], typing lines: [String] = [], configuration: JSONObject? = nil
    ) async throws -> [Run] {
        var template = Array("/tmp/patronictl-XXXXXX".utf8CString)
        let folder = String(cString: try #require(mkdtemp(&template)))
        defer {
            for name in ["store", "store-wal", "store-shm"] { unlink("\(folder)/\(name)") }
            rmdir(folder)
        }
        if let configuration {
            let session = ControlSession(
                terminal: ScriptedTerminal([]),
                configuration: try PatronictlConfiguration(local: ["embedded": ["path": .string("\(folder)/store")]]),
                logger: Logger(label: "test"))
            let store = try session.dcsClient(scope: "demo", group: nil)
            #expect(
                await store.writeConfiguration(configuration, ifVersion: nil, by: session.deadline(.seconds(100)))
                    .isWritten)
            await session.close()
        }
        var runs: [Run] = []
        for command in commands {
            let terminal = ScriptedTerminal(lines)
            let code = await ControlProgram.run(
                command, environment: ["PATRONI_EMBEDDED_PATH": "\(folder)/store", "PATRONI_SCOPE": "demo"],
                terminal: terminal)
            runs.append(Run(code: code, output: terminal.output, complaints: terminal.complaints))
        }
        return runs
    }

    @Test func `the environment alone is configuration enough`() async throws {
        let run = try await run([["list"]])[0]
        #expect(run.code == 0, "\(run.complaints)")
        #expect(run.output.hasPrefix("+ Cluster: demo (uninitialized) "))
    }

    static let codes: [([String], Int32)] = [
        (["--help"], 0), (["list", "--help"], 0), ([], 2), (["nonsense"], 2), (["list", "--nonsense"], 2),
        (["list", "-f", "xml"], 2), (["restart"], 2), (["flush", "demo", "what"], 2),
        (["-c", "/nonexistent", "list"], 1),
        (["version"], 0), (["switchover", "--force"], 1), (["pause"], 1),
        (["edit-config", "-s", "ttl=5", "--force"], 1),
        (["list", "--group", "x"], 2), (["list", "--group", "1"], 0), (["-d", "foo://x", "list"], 1), (["dsn"], 1),
        (["show-config"], 0),
    ]

    @Test(arguments: codes)
    func `exit codes tell what went wrong`(arguments: [String], code: Int32) async throws {
        let run = try await run([arguments])[0]
        #expect(run.code == code, "\(run.output)\(run.complaints)")
        if code == 1 { #expect(run.complaints.hasPrefix("Error: ")) }
    }

    @Test func `version prints nothing after the version number`() async {
        let terminal = ScriptedTerminal([])
        // Without any configuration.
        #expect(await ControlProgram.run(["version"], environment: [:], terminal: terminal) == 0)
        #expect(terminal.output == "patronictl version 4.1.6\n")
    }

    static let refusals: [([String], String)] = [
        (["switchover"], "Error: This cluster has no leader"),
        (["failover"], "Error: No candidates found to failover to"),
        (["resume"], "Error: Cluster is not paused"),
        (["pause"], "Error: Can not find accessible cluster member"),
        (["restart", "demo"], "Error: demo cluster doesn't have any members"),
        (["edit-config", "-s", "a=1"], "Error: The config key does not exist in the cluster demo"),
        (["dsn", "-r", "any", "-m", "x"], "Error: --role and --member are mutually exclusive options"),
        (["query"], "Error: You need to specify either --command or --file"),
        (["query", "-c", "SELECT 1", "-f", "x"], "Error: --file and --command are mutually exclusive options"),
        (["query", "-c", "", "-r", "any", "-m", "x"], "Error: --role and --member are mutually exclusive options"),
        (["demote-cluster"], "Error: At least --host, --port or --restore-command should be specified"),
        (
            ["demote-cluster", "--primary-slot-name", "s"],
            "Error: At least --host, --port or --restore-command should be specified"
        ),
        (["demote-cluster", "--host", "h"], "Error: Cluster has no leader, demotion is not possible"),
        (["promote-cluster"], "Error: Cluster has no leader, promotion is not possible"),
        (["remove", "demo"], "Aborted!"),
    ]

    @Test(arguments: refusals)
    func `refusals have Patroni's words`(arguments: [String], message: String) async throws {
        let run = try await run([arguments])[0]
        #expect(run.code == 1)
        #expect(run.complaints == message + "\n")
    }

    /// As click takes them, and with it every script written for Patroni's.
    static let joined: [([String], [String])] = [
        (["list", "-fjson"], ["list", "-f=json"]), (["list", "-tefjson"], ["list", "-t", "-e", "-f=json"]),
        (["-kc/etc/patroni.yml", "list", "-tW"], ["-k", "-c=/etc/patroni.yml", "list", "-t", "-W"]),
        (["dsn", "-rreplica", "-mdb-c1"], ["dsn", "-r=replica", "-m=db-c1"]),
        (["edit-config", "-sttl=30", "-q"], ["edit-config", "-s=ttl=30", "-q"]),
        // Before the command the letters are the program's.
        (
            ["-c", "f", "query", "-d", "db", "-c", "SELECT -c", "-Ume"],
            ["-c", "f", "query", "--dbname", "db", "--command", "SELECT -c", "-U=me"]
        ),
        (["-c", "query", "list", "-fjson"], ["-c", "query", "list", "-f=json"]),
        // What an option's value looks like is nobody's business, nor what stands behind the two dashes.
        (["edit-config", "-s", "-ab=1", "--apply", "-"], ["edit-config", "-s", "-ab=1", "--apply", "-"]),
        (["list", "-tW", "--", "-tW"], ["list", "-t", "-W", "--", "-tW"]),
    ]

    @Test(arguments: joined)
    func `short options may be joined`(arguments: [String], apart: [String]) {
        #expect(ShortOptionSplitter.splitArguments(arguments) == apart)
    }

    @Test func `joined short options reach their commands`() async throws {
        let runs = try await run([
            ["list", "-fjson"], ["dsn", "-rstandby"], ["-c/nonexistent", "list"], ["list", "-txfjson"],
        ])
        #expect(runs[0].output == "[]\n" && runs[0].code == 0, "\(runs[0])")
        #expect(runs[1].complaints == "Error: Can not find a suitable member\n")
        #expect(runs[2].complaints.contains("Provided config file /nonexistent not existing"))
        #expect(runs[3].code == 2 && runs[3].complaints.contains("-x"), "\(runs[3])")
    }

    static let unusable: [([String], String)] = [
        (["-s", "ttl=abc"], "invalid value \"abc\" for setting \"ttl\": expected an integer (in seconds)"),
        (
            ["-s", "pause=perhaps"],
            "invalid value \"perhaps\" for setting \"pause\": expected a boolean (true/false, on/off, yes/no or 1/0)"
        ),
        (
            ["-p", "archive_command=\"cp %p /a\\n\""],
            """
            invalid value "cp %p /a\\n" for setting "postgresql.parameters.archive_command": expected a single line. \
            HINT: In YAML, use ">-" or "|-" to omit the trailing newline.
            """
        ),
        (["-p", "work mem=1MB"], "invalid parameter name \"work mem\" in \"postgresql.parameters\""),
    ]

    @Test(arguments: unusable)
    func `what every member would refuse is not written`(arguments: [String], problem: String) async throws {
        let runs = try await run(
            [["edit-config", "--force"] + arguments, ["show-config"]], configuration: ["ttl": 30])
        #expect(runs[0].code == 1)
        #expect(runs[0].complaints == "Error: \(problem)\n")
        #expect(runs[1].output == "ttl: 30\n\n")
    }

    @Test func `a name that nobody knows is told, and a mistake that stood there before is no obstacle`() async throws {
        let runs = try await run(
            [["edit-config", "--force", "-q", "-s", "loop_wiat=5"], ["show-config"]], configuration: ["ttl": "soon"])
        #expect(runs[0].code == 0)
        #expect(
            runs[0].complaints == "unrecognized setting \"loop_wiat\" is ignored. HINT: Did you mean \"loop_wait\"?\n")
        #expect(runs[1].output.contains("loop_wiat: 5"))
    }

    @Test(arguments: [
        (["-s", "synchronous_mod=true"], "Did you mean \"synchronous_mode\"?"),
        (["-s", "postgresql.use_slot=true"], "Did you mean \"use_slots\"?"),
        (["-s", "postgresql.parameters.shared_bufers=1GB"], "Did you mean \"shared_buffers\"?"),
        (["-p", "work_mme=1MB"], "Did you mean \"work_mem\"?"),
    ])
    func `a misspelt name is told before the question`(arguments: [String], hint: String) async throws {
        let runs = try await run(
            [["edit-config"] + arguments, ["show-config"]], typing: ["n"], configuration: ["ttl": 30])
        #expect(runs[0].complaints.contains(hint), "\(runs[0])")
        #expect(runs[1].output == "ttl: 30\n\n")
    }

    @Test func `a misspelt name in a file is told before the question`() async throws {
        let file = "/tmp/misspelt-\(getpid()).yml"
        let stream = try #require(fopen(file, "w"))
        fputs("{synchronous_mod: true, postgresql: {parameters: {work_mme: 1MB}}}", stream)
        fclose(stream)
        defer { unlink(file) }
        let runs = try await run(
            [["edit-config", "--apply", file], ["edit-config", "--replace", file]], typing: ["n"],
            configuration: ["ttl": 30])
        for run in runs {
            #expect(run.complaints.contains("Did you mean \"synchronous_mode\"?"), "\(run)")
            #expect(run.complaints.contains("Did you mean \"work_mem\"?"), "\(run)")
        }
    }

    @Test func `removing a cluster needs its name and a promise`() async throws {
        let wrong = try await run([["remove", "demo"]], typing: ["other"])[0]
        #expect(wrong.complaints == "Error: Cluster names specified do not match\n")
        let careless = try await run([["remove", "demo"]], typing: ["demo", "yes"])[0]
        #expect(careless.complaints == "Error: You did not exactly type \"Yes I am aware\"\n")
        let right = try await run([["remove", "demo"]], typing: ["demo", "Yes I am aware"])[0]
        #expect(right.code == 0)
    }

    @Test func `the version is told without any configuration (CTL-071)`() async {
        let terminal = ScriptedTerminal([])
        #expect(await ControlProgram.run(["version"], environment: ["HOME": "/nowhere"], terminal: terminal) == 0)
        #expect(terminal.output.hasPrefix("patronictl version "))
    }

    @Test func `a failed read names the DCS, and has a hint if the DCS is down`() {
        let denied = ControlSession.readFailureMessage(DCSError(.denied, "no permission"))
        #expect(denied == "could not read the cluster state from the DCS: no permission")
        #expect(ControlSession.readFailureMessage(DCSError(.unreachable, "refused")).contains("refused. HINT: Check"))
    }

    @Test func `without a store's section one line says which there are`() async {
        let terminal = ScriptedTerminal([])
        let code = await ControlProgram.run(
            ["list"], environment: ["PATRONI_SCOPE": "x", "PATRONI_RAFT_SELF_ADDR": "h"], terminal: terminal)
        #expect(code == 1)
        #expect(
            terminal.complaints.hasPrefix(
                """
                Error: DCS type "raft" is not supported: expected one of embedded, consul, etcd, etcd3, exhibitor, \
                kubernetes, zookeeper.
                """
            )
        )
    }
}
