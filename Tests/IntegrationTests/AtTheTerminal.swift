// What an operator does at a terminal: `patronictl top`, `config explain`, and a change that has to be confirmed.

import Glibc
import TestSupport
import Testing

@testable import PatroniSupport

extension IntegrationTests {
    @Suite("At the terminal") struct AtTheTerminal {
        private static func command(_ member: TestMember, _ rest: String) -> String {
            "\(member.implementation.control) -c \(member.configurationFile) \(rest)"
        }

        @Test func `top shows who leads and switches over, and gives the terminal back`() async throws {
            try await SharedCluster.embedded.run { cluster in
                try await cluster.becomeHealthy()
                let old = try await cluster.waitForLeader()
                let terminal = try await TerminalSession(
                    Self.command(old, "top"), rows: 30, columns: 100, in: cluster.folder)
                try await terminal.see("Writes OK. Leader: \(old.name).")
                try await terminal.see("s of 20 s left")
                try await terminal.type("s")
                try await terminal.see("Switch over from \(old.name) to")
                // Nothing happens before the operator confirms.
                #expect(try await cluster.waitForLeader() === old)
                try await terminal.type("y")
                try await terminal.see("Successfully switched over", within: .seconds(60))
                let new = try await cluster.waitForLeader(otherThan: old)
                try await terminal.see("Writes OK. Leader: \(new.name).")
                try await terminal.type("q")
                let end = try await terminal.end()
                #expect(end.status == 0 && end.isRestored)
                try await cluster.becomeHealthy()
            }
        }

        @Test(arguments: ["TERM", "INT", "HUP"])
        func `a signal ends top, and the terminal is as it was`(_ signal: String) async throws {
            try await SharedCluster.embedded.run { cluster in
                let member = cluster.members[0]
                let terminal = try await TerminalSession(
                    Self.command(member, "top"), rows: 24, columns: 80, in: cluster.folder)
                try await terminal.see("Leader: ")
                try await terminal.send(signal)
                #expect(try await terminal.end().isRestored)
            }
        }

        @Test func `without a terminal top prints one picture and ends`() async throws {
            try await SharedCluster.embedded.run { cluster in
                let leader = try await cluster.waitForLeader()
                let result = try await leader.control("top")
                #expect(result.succeeded && result.output.contains("Writes OK. Leader: \(leader.name)."), "\(result)")
                #expect(!result.output.contains("\u{1B}"))
            }
        }

        @Test func `explain names who says so, at every member`() async throws {
            try await SharedCluster.embedded.run { cluster in
                let leader = try await cluster.waitForLeader()
                _ = try await leader.rest("PATCH", "/config", #"{"postgresql": {"parameters": {"work_mem": "5MB"}}}"#)
                try await eventually("it counts") { try await leader.sql("SHOW work_mem") == "5MB" ? true : nil }
                try await leader.sql("ALTER SYSTEM SET work_mem = '6MB'")
                try await leader.sql("SELECT pg_reload_conf()")
                try await eventually("it counts") { try await leader.sql("SHOW work_mem") == "6MB" ? true : nil }
                let result = try await leader.control("config explain work_mem")
                #expect(result.output.hasPrefix("work_mem = 6MB on \(leader.name)\n"), "\(result)")
                #expect(result.output.contains("6MB  ALTER SYSTEM (in effect)"), "\(result)")
                #expect(result.output.contains("5MB  dynamic configuration (overridden)"), "\(result)")
                #expect(
                    result.output.contains("has a different value: 5MB (source: dynamic configuration)"), "\(result)")
                let other = try await leader.control("config explain loop_wiat")
                #expect(other.status == 1 && other.errors.contains("Perhaps you meant \"loop_wait\""), "\(other)")
                try await leader.sql("ALTER SYSTEM RESET work_mem")
                try await leader.sql("SELECT pg_reload_conf()")
                _ = try await leader.rest("PATCH", "/config", #"{"postgresql": {"parameters": {"work_mem": null}}}"#)
            }
        }

        @Test func `a change that nobody confirms is undone by the agents`() async throws {
            try await SharedCluster.embedded.run { cluster in
                let leader = try await cluster.waitForLeader()
                @Sendable func value() async throws -> Int64? {
                    try await leader.rest("GET", "/config").json["maximum_lag_on_failover"]?.int
                }
                let change = "edit-config -q -s maximum_lag_on_failover=7 --force --confirm"
                let first = try await leader.control("\(change) 1h")
                #expect(first.succeeded && first.output.contains("edit-config --confirmed"), "\(first)")
                #expect(try await value() == 7)
                let second = try await leader.control("edit-config -q -s ttl=21 --force --confirm 1m")
                #expect(second.status == 1 && second.errors.contains("an earlier change is unconfirmed"), "\(second)")
                let undone = try await leader.control("edit-config --undo")
                #expect(undone.output == "Rolled back: maximum_lag_on_failover\n", "\(undone)")
                #expect(try await leader.control("\(change) 2s").succeeded)
                try await eventually("it is undone") { try await value() == 1_048_576 ? true : nil }
                #expect(try await leader.control("\(change) 1h").succeeded)
                #expect(try await leader.control("edit-config --confirmed").succeeded)
                #expect(try await value() == 7)
                #expect(try await leader.control("edit-config --confirmed").status == 1)
                _ = try await leader.rest("PATCH", "/config", #"{"maximum_lag_on_failover": 1048576}"#)
            }
        }
    }
}
