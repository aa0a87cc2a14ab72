// patronictl and the groups of a Citus cluster.
// Facts: CTL-014, CTL-015, CTL-016, CTL-033, CTL-049, CTL-080, CTL-093, DCS-060.

import Glibc
import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniPorts
import TestSupport
import Testing

@testable import PatroniControl
@testable import PatroniSupport

@Suite struct GroupTableTests {
    private func member(_ name: String, _ port: Int, _ role: String) -> (String, String) {
        (
            "members/\(name)",
            #"{"conn_url":"postgres://10.0.0.1:\#(port)/postgres","state":"running","role":"\#(role)","xlog_location":67109184,"timeline":1}"#
        )
    }

    private func group(_ name: String, _ port: Int, config: String = "{}") -> Cluster {
        let keys = [
            "leader": name, "initialize": "7364973642378237452", "config": config, "status": #"{"optime":67109184}"#,
        ]
        .merging([member(name, port, "primary"), member(name + "b", port + 1, "replica")]) { $1 }
        return Cluster(keys: keys.mapValues { StoredKey(value: $0, version: KeyVersion(Int64(1))) })
    }

    @Test func `a list without a group shows all of them, the coordinator first`() {
        let view = ClusterView(
            scope: "shop", cluster: group("c", 5432),
            groupSelection: .allGroups(workers: [10: group("y", 5452, config: #"{"pause":true}"#), 2: group("x", 5442)])
        )
        let text = #"""
            + Citus cluster: shop -----------+---------+---------+----+-------------+-----+------------+-----+
            | Group | Member | Host          | Role    | State   | TL | Receive LSN | Lag | Replay LSN | Lag |
            +-------+--------+---------------+---------+---------+----+-------------+-----+------------+-----+
            |     0 | c      | 10.0.0.1:5432 | Leader  | running |  1 |             |     |            |     |
            |     0 | cb     | 10.0.0.1:5433 | Replica | running |  1 |     unknown |     |  0/4000140 |   0 |
            |     2 | x      | 10.0.0.1:5442 | Leader  | running |  1 |             |     |            |     |
            |     2 | xb     | 10.0.0.1:5443 | Replica | running |  1 |     unknown |     |  0/4000140 |   0 |
            |    10 | y      | 10.0.0.1:5452 | Leader  | running |  1 |             |     |            |     |
            |    10 | yb     | 10.0.0.1:5453 | Replica | running |  1 |     unknown |     |  0/4000140 |   0 |
            +-------+--------+---------------+---------+---------+----+-------------+-----+------------+-----+
            Citus group: 10
             Maintenance mode: on

            """#
        #expect(MemberTable(view: view).text() == text)
        #expect(view.members(.leader).map(\.name.text) == ["c", "x", "y"])
        #expect(view.members(.replica).map(\.name.text) == ["cb", "xb", "yb"])
        let json = MemberTable(view: view, layout: .list(.json)).text()
        #expect(json.hasPrefix(#"[{"Cluster": "shop", "Group": 0, "Member": "c","#), "\(json)")
    }

    @Test func `a single group says which it is`() {
        let view = ClusterView(scope: "shop", cluster: group("x", 5432), groupSelection: .group(2))
        let text = MemberTable(view: view).text()
        #expect(text.hasPrefix("+ Citus cluster: shop (group: 2, 7364973642378237452) "), "\(text)")
        #expect(text.contains("\n| Member | ") && text.contains("\n| x "), "\(text)")
    }
}

@Suite(.fewAtATime) struct GroupCommandTests {
    /// Runs commands on a store with a coordinator and two workers, of which each has a configuration that says its number.
    private func run(_ commands: [[String]], typing lines: [String] = []) async throws -> [Run] {
        var template = Array("/tmp/patronictl-XXXXXX".utf8CString)
        let folder = String(cString: try #require(mkdtemp(&template)))
        defer {
            for name in ["store", "store-wal", "store-shm"] { unlink("\(folder)/\(name)") }
            rmdir(folder)
        }
        let session = ControlSession(
            terminal: ScriptedTerminal([]),
            configuration: try PatronictlConfiguration(local: ["embedded": ["path": .string("\(folder)/store")]]),
            logger: Logger(label: "test"))
        for group in [0, 1, 2] {
            let store = try session.dcsClient(scope: "demo", group: group)
            let deadline = session.deadline(.seconds(100))
            #expect(
                await store.writeConfiguration(["ttl": .int(Int64(30 + group))], ifVersion: nil, by: deadline).isWritten
            )
            #expect(await store.publishMember(["state": "running"], by: deadline).isWritten)
        }
        await session.close()
        var runs: [Run] = []
        for command in commands {
            let terminal = ScriptedTerminal(lines)
            let code = await ControlProgram.run(
                command,
                environment: [
                    "PATRONI_EMBEDDED_PATH": "\(folder)/store", "PATRONI_SCOPE": "demo", "PATRONI_CITUS_GROUP": "1",
                    "PATRONI_CITUS_DATABASE": "c",
                ], terminal: terminal)
            runs.append(Run(code: code, output: terminal.output, complaints: terminal.complaints))
        }
        return runs
    }

    @Test func `what is a group's own is shown of the configuration's group, or of the one that is named`() async throws
    {
        let runs = try await run([["show-config"], ["show-config", "--group", "2"], ["list", "-f", "tsv"]])
        #expect(runs[0].output == "ttl: 31\n\n", "\(runs[0])")
        #expect(runs[1].output == "ttl: 32\n\n", "\(runs[1])")
        let groups = runs[2].output.split(separator: "\n").dropFirst().map { $0.split(separator: "\t")[1] }
        #expect(groups == ["0", "1", "2"], "\(runs[2])")
    }

    @Test func `nobody removes or hands over a whole Citus cluster at once`() async throws {
        let runs = try await run([
            ["remove", "demo"], ["switchover", "--force"],
            ["edit-config", "--force", "-q", "--group", "0", "-s", "ttl=60"],
            ["show-config", "--group", "0"], ["show-config"],
        ])
        for run in runs[..<2] {
            #expect(run.code == 1)
            #expect(run.complaints == "Error: For Citus clusters the --group must me specified\n")
        }
        #expect(runs[3].output == "ttl: 60\n\n" && runs[4].output == "ttl: 31\n\n")
    }

    @Test func `who doesn't say which group is asked, and only that one goes`() async throws {
        let asked = try await run([["switchover"]], typing: ["one", "2"])[0]
        #expect(asked.output.contains("Citus group: "))
        #expect(asked.output.contains("Error: 'one' is not a valid integer."))
        #expect(asked.complaints == "Error: This cluster has no leader\n")
        let removal = ["remove", "demo", "--group", "2"]
        let runs = try await run([removal, ["list", "-f", "tsv"]], typing: ["demo", "Yes I am aware"])
        #expect(runs[0].code == 0, "\(runs[0])")
        #expect(runs[1].output.split(separator: "\n").count == 3, "\(runs[1])")
    }
}
