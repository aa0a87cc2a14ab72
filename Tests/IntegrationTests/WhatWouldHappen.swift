// What `what-if` predicts for a real cluster, and what happens then: the drill causes it and compares.

import Glibc
import PatroniSupport
import TestSupport
import Testing

extension IntegrationTests {
    @Suite("What would happen") struct WhatWouldHappen {
        private func ask(_ member: TestMember, _ words: String) async throws -> JSONObject {
            let result = try await member.control("\(words) -f json")
            return try #require(try JSON.parse(result.output).object, "\(result)")
        }

        @Test(arguments: ["switchover", "failover"])
        func `a drill goes as what-if has foreseen`(_ kind: String) async throws {
            try await SharedCluster.etcd.run { cluster in
                let leader = try await cluster.waitForLeader()
                let other = try #require(try await cluster.replicas().first)
                let forecast = try await ask(other, "what-if \(leader.name) dies")
                #expect(forecast["next_leaders"]?.array?.count == 2, "\(forecast)")
                // An agent's first check loads PostgreSQL's message catalogues, and can time out on a busy host.
                let ready = try await eventually("the readiness is known") {
                    let result = try await other.control("ready --allow-downtime 60s")
                    return result.status == 3 ? nil : result
                }
                #expect(ready.status == 0, "\(ready)")
                let refused = try await other.control("ready --allow-downtime 1s")
                #expect(refused.status == 1 && refused.output.contains("If \(leader.name) failed"), "\(refused)")

                let target = TestMember.conninfo(
                    cluster.members.map(\.postgresPort), extra: "target_session_attrs=read-write")
                let drill = try await Shell.run(
                    "\(other.implementation.control) -c \(other.configurationFile) drill \(kind) --force -f json "
                        + "--dsn \(Shell.quoted(target))", seconds: 400)
                let report = try #require(try? JSON.parse(drill.output).object, "\(drill)")
                #expect(try #require(report["leader"]?.string) != leader.name)
                #expect(report["surprises"]?.array == [], "\(drill)")
                #expect(report["rows_acknowledged"]?.int ?? 0 > 50)
                #expect(
                    try await leader.sql("SELECT count(*) FROM pg_tables WHERE tablename LIKE 'patroni_drill%'") == "0")
            }
        }

        @Test func `without its members the store alone can't tell`() async throws {
            try await SharedCluster.embedded.run { cluster in
                let leader = try await cluster.waitForLeader()
                for member in cluster.members { member.agent?.send(SIGSTOP) }
                let ready = try await leader.control("ready")
                for member in cluster.members { member.agent?.send(SIGCONT) }
                #expect(ready.status == 3, "\(ready)")
                #expect(ready.output.hasPrefix("Readiness unknown."))
            }
        }
    }
}
