// The order of a rotation's steps, the choice of its nodes, and the replacement of passwords in configuration files.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage
import Testing

@testable import PatroniProvisioning

struct RotationDecisionTests {
    private static func decide(_ kind: RotationKind, _ completed: [RotationStep?], witnesses: Int = 0)
        -> RotationDecision
    {
        let nodes = completed.enumerated().map { index, step in
            RotationProgress(
                node: "pg\(index + 1)", isWitness: index < witnesses, rotationID: step == nil ? nil : "id",
                completed: step)
        }
        let steps = RotationStep.sequence(for: kind, changesRoles: true, runsEtcd: true)
        return RotationDecision(rotationID: "id", steps: steps, nodes: nodes)
    }

    private static let rows: [(RotationKind, [RotationStep?], RotationDecision)] = [
        (.passwords, [nil, nil], .perform(.stage, on: ["pg1", "pg2"])),
        (.passwords, [.stage, nil], .perform(.stage, on: ["pg2"])),
        (.passwords, [.acceptRESTPassword, .stage], .perform(.acceptRESTPassword, on: ["pg2"])),
        (.passwords, [.acceptRESTPassword, .useRESTPassword], .perform(.useRESTPassword, on: ["pg1"])),
        (.passwords, [.useRESTPassword, .useRESTPassword], .perform(.rejectOldRESTPassword, on: ["pg1", "pg2"])),
        (
            .passwords, [.changeRolePasswords, .rejectOldRESTPassword],
            .perform(.changeRolePasswords, on: ["pg1", "pg2"])
        ),
        (.passwords, [.terminateSessions, .changeRolePasswords], .perform(.terminateSessions, on: ["pg2"])),
        (.passwords, [.terminateSessions, .terminateSessions], .done),
        (.ca, [.stage, .stage], .perform(.trustNewCA, on: ["pg1", "pg2"])),
        (.ca, [.trustNewCA, .trustNewCA], .perform(.restartEtcdWithBothCAs, on: ["pg1"])),
        (.ca, [.restartEtcdWithBothCAs, .trustNewCA], .perform(.restartEtcdWithBothCAs, on: ["pg2"])),
        (.ca, [.replaceCertificates, .restartEtcdWithBothCAs], .perform(.replaceCertificates, on: ["pg2"])),
        (.ca, [.distrustOldCA, .distrustOldCA], .perform(.restartEtcdWithNewCA, on: ["pg1"])),
        (.ca, [.restartEtcdWithNewCA, .restartEtcdWithNewCA], .done),
    ]

    @Test(arguments: rows)
    func `no node starts a step before all have completed the previous one`(
        kind: RotationKind, completed: [RotationStep?], expected: RotationDecision
    ) {
        #expect(Self.decide(kind, completed) == expected)
    }

    @Test func `a witness gets its certificate after the database nodes have the new key`() {
        let before = RotationStep.restartEtcdWithBothCAs
        #expect(Self.decide(.ca, [before, before], witnesses: 1) == .perform(.replaceCertificates, on: ["pg2"]))
        #expect(
            Self.decide(.ca, [before, .replaceCertificates], witnesses: 1)
                == .perform(.replaceCertificates, on: ["pg1"]))
    }

    @Test func `another rotation is replaced only while it is merely staged`() {
        func decide(_ step: RotationStep) -> RotationDecision {
            let nodes = [RotationProgress(node: "pg1", rotationID: "other", completed: step)]
            return RotationDecision(rotationID: "id", steps: [.stage, .trustNewCA], nodes: nodes)
        }
        #expect(decide(.stage) == .perform(.stage, on: ["pg1"]))
        #expect(decide(.trustNewCA) == .resumeOther(on: "pg1"))
    }

    @Test func `a standby cluster keeps its roles, and an external DCS is not restarted`() {
        #expect(
            RotationStep.sequence(for: .passwords, changesRoles: false, runsEtcd: true).last == .rejectOldRESTPassword)
        #expect(
            RotationStep.sequence(for: .ca, changesRoles: false, runsEtcd: false) == [
                .stage, .trustNewCA, .replaceCertificates, .distrustOldCA,
            ])
    }

    /// Each character is one etcd member: healthy, unhealthy, skipped, or new.
    @Test(arguments: [
        ("hhh", false, nil), ("hhhhs", false, nil), ("h", true, nil), ("hh", true, nil), ("hhs", true, nil),
        ("h", false, "losing quorum"), ("hh", false, "losing quorum"), ("hhs", false, "losing quorum"),
        ("hhhhu", true, "unhealthy"), ("hhss", true, "required for quorum"), ("hhhn", true, "joining"),
    ])
    func `etcd is restarted only with quorum to spare`(members: String, allowsOutage: Bool, words: String?) {
        let rows = members.enumerated().map { (name: "pg\($0.offset)", state: $0.element) }
        let etcd = EtcdClusterStatus(
            members: rows.map {
                EtcdClusterStatus.Member([
                    "name": .string($0.name), "status": $0.state == "u" ? .null : ["leader": "1"],
                ])
            })
        let blocker = etcd.blocker(
            toRestarting: rows.filter { "hu".contains($0.state) }.map(\.name),
            skipped: rows.filter { $0.state == "s" }.map(\.name), allowsOutage: allowsOutage)
        #expect(words.map { blocker?.contains($0) == true } ?? (blocker == nil), "\(blocker ?? "")")
    }

    @Test func `a node that is down must be skipped explicitly`() async throws {
        let nodes: [RotationPlan.Node] = [
            .init(name: "pg1", address: ""), .init(name: "pg2", address: "", isUp: false),
            .init(name: "w", address: "", isWitness: true),
        ]
        var record = RotationRecord(dynamicConfiguration: nil)
        for (skip, words) in [([], "--skip pg2"), (["pg1", "pg2"], "is running"), (["pg9"], "no such node")] {
            #expect(
                await complaint { _ = try RotationPlan(.ca, nodes: nodes, skipping: skip, record: record) }.contains(
                    words))
        }
        #expect(
            try RotationPlan(.ca, nodes: nodes, skipping: ["pg2"], record: record).participants.map(\.name) == [
                "pg1", "w",
            ])
        #expect(
            try RotationPlan(.passwords, nodes: nodes, skipping: ["pg2"], record: record).participants.map(\.name) == [
                "pg1"
            ])
        (record.inProgress, record.participants) = ("ca", ["pg1"])
        #expect(try RotationPlan(.ca, nodes: nodes, skipping: [], record: record).skipped == ["pg2", "w"])
    }
}

struct RotationPreconditionTests {
    @Test func `a rotation does not start during a restore`() throws {
        var cluster = Cluster()
        (cluster.leader, cluster.members) = (Leader(name: "pg1"), [Member(name: "pg1")])
        let identifier = try #require(SystemIdentifier("7000000000000000001"))
        cluster.restore = ClusterRestore(
            RestoreRequest(to: .latest), of: identifier, at: WallTime(microseconds: 0), after: nil)
        #expect(throws: NodeError.self) { try RotationPlan.requireStableCluster(cluster) }
        cluster.restore?.step = .cancelled
        try RotationPlan.requireStableCluster(cluster)
    }
}

struct PasswordFilesTests {
    private static let new = ["restapi": "pR", "superuser": "pS", "replication": "pP"]

    @Test(arguments: [
        ("name: pg1\n", "name: pg1\n"),
        (
            "# postgres\npostgresql:\n  authentication:\n    superuser: {username: postgres, password: postgres} # é\n    replication:\n      password: 'postgres'\n",
            "# postgres\npostgresql:\n  authentication:\n    superuser: {username: postgres, password: pS} # é\n    replication:\n      password: 'pP'\n"
        ),
        (
            "restapi: {authentication: &a {password: 1234}}\r\nctl: {authentication: *a}\r\n",
            "restapi: {authentication: &a {password: pR}}\r\nctl: {authentication: *a}\r\n"
        ),
        (
            "# curl -u admin:0123456789abcdef\nrestapi: {authentication: {password: \"0123456789abcdef\"}}",
            "# curl -u admin:pR\nrestapi: {authentication: {password: \"pR\"}}"
        ),
        ("restapi: {authentication: {password: 'it''s'}}", nil),
        ("restapi: {authentication: {password: &p old}}\netcd3: {password: *p}", nil),
        ("restapi: [", nil),
    ])
    func `only the passwords change`(text: String, expected: String?) {
        #expect(PasswordFiles.replacing(Self.new, in: text) == expected)
    }

    @Test func `overridden and linked files change, and keep their mode`() async throws {
        let machine = try await TestMachine(2)
        let (directory, target) = (machine.layout.configurationDirectory, machine.layout.root.appending("target"))
        try AtomicFile.write(directory.appending("a.yml"), "restapi: {authentication: {password: stale}}", mode: 0o640)
        try AtomicFile.write(target, "restapi: {authentication: {password: old}}", mode: 0o400)
        try await machine.host.tools.run(["ln", "-s", target.string, directory.appending("b.yaml").string])
        try PasswordFiles(layout: machine.layout).write(Self.new)
        for (path, mode) in [(directory.appending("a.yml"), UInt32(0o640)), (target, 0o400)] {
            #expect(try OwnedFile.read(path) == "restapi: {authentication: {password: pR}}")
            #expect(try FileOwnership.of(path)?.mode == mode)
        }
        #expect(FileReading.linkTarget(directory.appending("b.yaml")) == target)
    }

    @Test func `a password in the environment is refused`() async throws {
        try PasswordFiles.requireNoOverride(in: ["# PATRONI_RESTAPI_PASSWORD=x", "PATRONI_ETCD3_PASSWORD=x"])
        let error = await complaint { try PasswordFiles.requireNoOverride(in: [" PATRONI_SUPERUSER_PASSWORD=secret"]) }
        #expect(error.contains("PATRONI_SUPERUSER_PASSWORD") && !error.contains("secret"))
    }
}
