// The cancellation of a rotation, and the record that keeps retired passwords out of use.

import PatroniConfiguration
import PatroniSupport
import Testing

@testable import PatroniProvisioning

struct RotationReversalTests {
    private let old = ["restapi": "r0", "superuser": "s0", "replication": "p0"]
    private let new = ["restapi": "r1", "superuser": "s1", "replication": "p1"]

    @Test func `a reversal restores the previous passwords, retires the new ones, and terminates no session`() throws {
        let forward = RotationSecrets(
            id: "a", kind: .passwords, replaces: RotationRecord.fingerprint(ofPasswords: old), passwords: new)
        let back = try RotationState(secrets: forward, completed: .changeRolePasswords, previousPasswords: old)
            .reversed()
        #expect(back.secrets.passwords == old && back.previousPasswords == new && back.completed == .stage)
        #expect(back.secrets.replaces == RotationRecord.fingerprint(ofPasswords: new))
        #expect(back.secrets.steps(runsEtcd: true) == forward.steps(runsEtcd: true).dropLast())
    }

    @Test func `a CA rotation without the previous certificate cannot be reversed`() {
        let state = RotationState(secrets: RotationSecrets(id: "a", kind: .ca, replaces: "ca-0"))
        #expect(throws: NodeError.self) { try state.reversed() }
    }

    @Test func `once a node has begun the reversal, the rotation cannot be resumed`() {
        let nodes = [
            RotationProgress(node: "pg1", rotationID: "a-abort", completed: .stage),
            RotationProgress(node: "pg2", rotationID: "a", completed: .useRESTPassword),
        ]
        let steps = RotationStep.sequence(for: .passwords, changesRoles: true, runsEtcd: true)
        #expect(RotationDecision(rotationID: "a", steps: steps, nodes: nodes) == .resumeOther(on: "pg1"))
        #expect(RotationDecision(rotationID: "a-abort", steps: steps, nodes: nodes) == .perform(.stage, on: ["pg2"]))
    }

    @Test func `a reload with retired passwords is refused`() throws {
        func file(_ passwords: [String: String]) -> LocalConfiguration {
            func account(_ name: String) -> JSON { ["username": .string(name), "password": JSON(passwords[name])] }
            return LocalConfiguration(values: [
                "scope": "shop", "name": "pg1", "embedded": ["path": "/nowhere/store"],
                "restapi": ["listen": "127.0.0.1:1", "connect_address": "pg1:1", "authentication": account("restapi")],
                "postgresql": [
                    "listen": "127.0.0.1:2", "connect_address": "pg1:2", "data_dir": "/nowhere/data",
                    "authentication": ["superuser": account("superuser"), "replication": account("replication")],
                ],
            ])
        }
        var configuration = try LayeredConfiguration(
            loader: ConfigurationLoader(path: nil, environment: [:]), loaded: file(new), at: .current)
        _ = try configuration.adopt(
            [RotationRecord.key: ["retired": [.string(RotationRecord.fingerprint(ofPasswords: old))]]] as JSONObject)
        #expect(throws: ConfigurationError.self) { try configuration.adopt(file(old)) }
        #expect(try !configuration.adopt(file(new)), "the current passwords are still in effect")
    }

    @Test func `a replaced dynamic configuration keeps the record`() {
        let stored: JSONObject = ["ttl": 30, RotationRecord.key: ["retired": ["a", "b"]]]
        for replacement: JSONObject in [["ttl": 20], ["ttl": 20, RotationRecord.key: ["retired": ["a"]]]] {
            let values = DynamicSettings.preservingRecords(in: replacement, replacing: stored)
            #expect(values["ttl"] == 20 && RotationRecord(dynamicConfiguration: values).retired == ["a", "b"])
        }
    }

    @Test(arguments: [[:], [BackupSettings.ownerKey: "own"]] as [JSONObject])
    func `another cluster's backup owner cannot be imported`(stored: JSONObject) {
        let foreign: JSONObject = [BackupSettings.ownerKey: "foreign"]
        #expect(DynamicSettings.preservingRecords(in: foreign, replacing: stored) == stored)
        #expect(DynamicSettings.recordProblem(in: foreign, replacing: stored) != nil)
        #expect(DynamicSettings.recordProblem(in: stored, replacing: stored) == nil)
    }
}
