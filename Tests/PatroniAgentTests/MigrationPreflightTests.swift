// What preflight reports about a cluster that still runs Patroni.

import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniPlatform
import PatroniPorts
import Testing

@testable import PatroniAgent
@testable import PatroniSupport

@Suite("Migration preflight") struct MigrationPreflightTests {
    private func configuration(_ dynamic: JSONObject, allowlist: String = "") throws -> LayeredConfiguration {
        let text = """
            {"scope": "shop", "name": "alpha", "etcd3": {"host": "127.0.0.1:1"},
             "restapi": {"listen": "127.0.0.1:1", "connect_address": "127.0.0.1:1", "allowlist": [\(allowlist)]},
             "postgresql": {"listen": "127.0.0.1:1", "connect_address": "127.0.0.1:1", "data_dir": "/nowhere",
                            "authentication": {"superuser": {"username": "a"}, "replication": {"username": "b"}}}}
            """
        let loader = ConfigurationLoader(path: nil, environment: ["PATRONI_CONFIGURATION": text])
        var configuration = try LayeredConfiguration(loader: loader, loaded: loader.load(), at: .current)
        _ = try configuration.adopt(StoredConfiguration(values: dynamic, version: KeyVersion(1)))
        return configuration
    }

    private func cluster(running version: String, fencing: String? = nil) -> Cluster {
        var (cluster, member) = (Cluster(), Member(name: "beta"))
        (member.patroniVersion, member.fencingMechanisms) = (version, fencing)
        member.apiURL = "http://127.0.0.2:8008/patroni"
        cluster.members = [member]
        return cluster
    }

    @Test func `each difference names the setting that keeps the old behaviour`() throws {
        let findings = Preflight.migrationFindings(
            in: cluster(running: "4.1.6"), try configuration(["ttl": 90, "synchronous_mode": true]))
        let failover = try #require(findings.first { $0.detail.contains("instead of after ttl (90 s)") })
        #expect(failover.remedy?.contains("sealed_failover=off") == true)
        #expect(!findings.contains { $0.detail.contains("older than") || $0.verdict == .failure })
    }

    @Test func `a difference that the configuration has turned off is not reported`() throws {
        let dynamic: JSONObject = ["synchronous_mode": true, "sealed_failover": false, "check_timeline": true]
        let findings = Preflight.migrationFindings(in: cluster(running: "4.1.6"), try configuration(dynamic))
        #expect(!findings.contains { $0.detail.contains("ttl") || $0.detail.contains("timeline") })
    }

    @Test func `a permanent logical slot is reported, and a switchover warns if the candidate lacks it`() async throws {
        let dynamic: JSONObject = [
            "slots": ["cdc": ["database": "shop", "plugin": "pgoutput"], "wal": ["type": "physical"]]
        ]
        var cluster = cluster(running: "4.1.6")
        let findings = Preflight.migrationFindings(in: cluster, try configuration(dynamic))
        #expect(findings.filter { $0.detail.contains("slot") }.map { $0.detail.contains("cdc") } == [true])

        cluster.configuration = StoredConfiguration(values: dynamic, version: KeyVersion(1))
        cluster.leader = Leader(name: "beta")
        cluster.members.append(Member(name: "alpha"))
        for isUsable in [true, false] {
            let check = await HandoverCheck(
                FailoverRequest(leader: "beta", candidate: "alpha"), in: cluster, ClusterSettings()
            ) { _ in
                ["usable_slots": ["cdc": .bool(isUsable)]]
            }
            #expect(check.warnings.count == (isUsable ? 0 : 1))
        }
    }

    @Test func `an old Patroni is reported, and a migrated cluster has no report`() throws {
        let configuration = try configuration([:])
        #expect(Preflight.migrationFindings(in: cluster(running: "3.0.2"), configuration)[0].detail.contains("3.0.2"))
        #expect(Preflight.migrationFindings(in: cluster(running: "4.1.6", fencing: "fencer"), configuration).isEmpty)
    }

    @Test(arguments: [(#""127.0.0.99""#, true), (#""127.0.0.0/24""#, false), ("", false)])
    func `an allowlist must contain the other members`(allowlist: String, isReported: Bool) async throws {
        let finding = await Preflight.allowlistFinding(
            in: cluster(running: "4.1.6"), try configuration(["synchronous_mode": true], allowlist: allowlist),
            time: SystemClock())
        #expect((finding != nil) == isReported)
    }
}
