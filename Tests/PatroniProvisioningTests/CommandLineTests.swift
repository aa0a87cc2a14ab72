// What the machines' commands accept, and what stays the agent's.

import ArgumentParser
import FoundationEssentials
import PatroniConfiguration
import PatroniPlatform
import SystemPackage
import Testing

@testable import PatroniProvisioning
@testable import PatroniSupport

@Suite("The machines' commands") struct CommandLineTests {
    @Test func `a configuration may be called like a command`() throws {
        let folder = "\(FileManager.default.temporaryDirectory.path)/commands-\(UUID())"
        defer { try? FileTree.remove(FilePath(folder)) }
        try FileTree.create(FilePath(folder + "/join"))
        for file in ["init", "join/patroni.yml"] {
            try AtomicFile.write(FilePath("\(folder)/\(file)"), "scope: shop\n")
        }
        try AtomicFile.write(FilePath(folder + "/token"), "patroni join 10.0.0.1 --token K1\n")
        func isCommand(_ line: String) -> Bool {
            NodeCommandLine(line.split(separator: " ").map(String.init), in: FilePath(folder)) != nil
        }
        for line in [
            "init", "join", "init --validate-config -i", "leave --generate-sample-config", "./init", "a.yml", "",
        ] {
            #expect(!isCommand(line), "\(line)")
        }
        for line in ["init shop", "init --help", "init shop --port 5433", "join a --token K1", "token", "leave"] {
            #expect(isCommand(line), "\(line)")
        }
    }

    @Test(arguments: [
        "shop --etcd a --consul b", "shop --adopt --data-dir /a", "shop --data-dir data", "shop --data-dir /",
        "shop --data-dir /a/../b", "shop --port 80", "shop --port 2379",
    ])
    func `options that can't be meant are refused`(_ line: String) {
        #expect(throws: (any Error).self) { try InitCommand.parse(line.split(separator: " ").map(String.init)) }
    }

    @Test(arguments: ["", "a b", "../a", "-a", "a\nETCD_X=1", "ä", "a,b=c", String(repeating: "a", count: 64)])
    func `a name is a plain word`(_ name: String) async {
        #expect(
            await complaint { try NodeRecord.validateName(name, describedAs: "the name") }.contains(
                "expected up to 63 letters"))
    }

    @Test func `an error starts with the full name of the command`() throws {
        let etcd = try #require(NodeCommandLine(["etcd", "snapshot"]))
        #expect(etcd.errorPrefix(for: EtcdSnapshotCommand()) == "patroni etcd snapshot")
        #expect(etcd.errorPrefix(for: EtcdCommand()) == "patroni etcd")
        let leave = try #require(NodeCommandLine(["leave", "--yes"]))
        #expect(leave.errorPrefix(for: LeaveCommand()) == "patroni leave")
    }

    @Test func `a forced leave of the only node needs no removal on another node`() throws {
        let layout = NodeLayout(root: FilePath("\(FileManager.default.temporaryDirectory.path)/leave-\(UUID())"))
        defer { try? FileTree.remove(layout.root) }
        try FileTree.create(layout.configurationDirectory)
        let node = NodeRecord(
            scope: "shop", name: "pg1", address: "10.0.0.1", role: .joinedDatabaseNode, runsEtcd: true,
            stage: .fullMember)
        let departure = LeaveProcedure(host: Host(layout: layout), node: node)
        #expect(departure.mightNeedRemovalOnAnotherNode)
        try AtomicFile.write(layout.etcdEndpointsFile, "etcd3:\n  hosts:\n  - 10.0.0.1:2379\n  - 10.0.0.2:2379\n")
        #expect(departure.mightNeedRemovalOnAnotherNode)
        try AtomicFile.write(layout.etcdEndpointsFile, "etcd3:\n  hosts:\n  - 10.0.0.1:2379\n")
        #expect(!departure.mightNeedRemovalOnAnotherNode)
    }

    @Test func `a token's life is a time with a unit`() throws {
        #expect(try TokenCommand.parseLifetime("90m") == .seconds(5400))
        for text in ["", "5", "0s", "-1h", "31d", "9223372036854775807d"] {
            #expect(throws: (any Error).self) { try TokenCommand.parseLifetime(text) }
        }
    }

    @Test func `a store that is there gets its login from the variables`() throws {
        let command = try InitCommand.parse(["shop", "--etcd", "https://a:2379/, https://b:2379"])
        let tree = try command.externalDCSSettings(variables: ["PATRONI_ETCD3_USERNAME": "u", "PATRONI_NAME": "other"])
        #expect(tree == ["etcd3": ["hosts": ["a:2379", "b:2379"], "protocol": "https", "username": "u"]])
        #expect(throws: NodeError.self) {
            try InitCommand.parse(["shop", "--etcd", "a:b"]).externalDCSSettings(variables: [:])
        }
    }

    @Test(arguments: [("consul", "https://127.0.0.1:8501"), ("zookeeper", "a:2181,b:2181"), ("etcd", "a:2379")])
    func `each option names its store as the agent reads it`(_ store: String, _ servers: String) throws {
        let tree = try #require(
            try InitCommand.parse(["shop", "--\(store)", servers]).externalDCSSettings(variables: [:]))
        #expect(try PatronictlConfiguration(local: tree).dcs.sectionName.hasPrefix(store))
        #expect(IgnoredSettings.warnings(inLocal: tree, dynamic: [:]).isEmpty)
    }

    @Test func `the address is guessed only where it is clear`() async throws {
        let two = [("eth0", "10.0.0.1"), ("eth0", "fd00::1"), ("eth1", "10.1.0.1")]
        #expect(try LocalAddresses(all: two, defaultRouteInterface: "eth1").chooseAddress(specified: nil) == "10.1.0.1")
        let addresses = LocalAddresses(all: two, defaultRouteInterface: nil)
        #expect(try addresses.chooseAddress(specified: "fd00:0::1") == "fd00::1")
        #expect(try addresses.chooseAddress(specified: nil, seenByJoinService: "10.0.0.1") == "10.0.0.1")
        for (given, seen) in [(nil, nil), ("127.0.0.1", nil), ("pg1", nil), (nil, "10.9.9.9")] as [(String?, String?)] {
            #expect(
                await complaint { _ = try addresses.chooseAddress(specified: given, seenByJoinService: seen) }.contains(
                    "--address"))
        }
    }

    @Test func `a repeated command goes on with the plan, and another one is refused`() async throws {
        let layout = NodeLayout(root: FilePath("\(FileManager.default.temporaryDirectory.path)/record-\(UUID())"))
        defer { try? FileTree.remove(layout.root) }
        var plan = SetupPlan()
        plan.settings = ["postgresql": ["data_dir": "/srv/shop", "connect_address": "10.0.0.1:5432"]]
        (plan.nextStep, plan.pemFiles, plan.existingServer) = (
            .database, ["ca.crt": "a\nb"], ExistingServer(dataDirectory: "/a")
        )
        let machine = NodeRecord(
            scope: "shop", name: "pg1", address: "10.0.0.1", role: .initialDatabaseNode, runsEtcd: true,
            stage: .settingUp(plan))
        try machine.write(layout)
        #expect(try NodeRecord.read(layout) == machine)
        #expect(try FileOwnership.of(layout.nodeRecordFile)?.mode == 0o600)
        try NodeOptions.parse(["--name", "pg1", "--data-dir", "/srv/shop/"]).requireSameAsFirstRun(
            recordedIn: machine, isSameCommand: true)
        for other in [["--name", "pg2"], ["--port", "5433"], ["--address", "10.0.0.2"], ["--data-dir", "/srv/b"]] {
            let refusal = await complaint {
                try NodeOptions.parse(other).requireSameAsFirstRun(recordedIn: machine, isSameCommand: true)
            }
            #expect(refusal.contains("Run that command again with its original arguments"))
        }
    }
}
