// Settings that two operators change at the same time, and settings that a standby has to follow (HA-137).
// Facts: CTL-115.

import PatroniSupport
import TestSupport
import Testing

extension IntegrationTests {
    @Suite("Settings on the move") struct SettingsOnTheMove {
        @Test func `a change that meets somebody else's is made on top of it`() async throws {
            try await SharedCluster.etcd.run { cluster in
                let member = cluster.members[0]
                let (go, seen) = ("\(cluster.folder)/go", "\(cluster.folder)/seen")
                let command = "\(member.implementation.control) -c \(member.configurationFile) edit-config batman"
                // The operator's answer waits until the other change has been made.
                async let editing = Shell.run(
                    "(until [ -e \(go) ]; do sleep 0.1; done; echo y) | \(command) -s ttl=25 >\(seen) 2>&1")
                try await eventually("the question") {
                    try await Shell.run("grep -F '+ttl: 25' \(seen)").succeeded ? true : nil
                }
                #expect(try await member.rest("PATCH", "/config", #"{"loop_wait": 1}"#).status == 200)
                try await Shell.check("touch \(go)")
                let result = try await editing
                let said = try await Shell.check("cat \(seen); rm \(go) \(seen)")
                #expect(result.succeeded, "\(said)")
                #expect(said.contains("Configuration changed"))
                let configuration = try JSON.parse(try await cluster.key("config")).object
                #expect(configuration?["ttl"]?.int == 25)
                #expect(configuration?["loop_wait"]?.int == 1)
                _ = try await member.rest("PATCH", "/config", #"{"ttl": 20, "loop_wait": 2}"#)
            }
        }

        @Test func `a standby that the primary's new settings have stopped goes on with them`() async throws {
            let lab = try await Lab.shared.value
            let seen = "\(lab.folder)/seen-by-callbacks"
            // This test also covers a replica in a relative data_dir, and scripts that must see no `PATRONI_` variable (CFG-032).
            var options = ClusterOptions()
            options.hasRelativeData = true
            options.environment = ["PATRONI_SUPERUSER_PASSWORD": "secret-s", "PATRONI_BUCKET": "mine"]
            options.postgres = ["callbacks: {on_start: '/bin/sh -c \"env >>\(seen)\"'}"]
            try await TestCluster.with(.embedded, members: [lab.ours, lab.ours], options: options) { cluster in
                let variables = try await Shell.check("cat \(seen)")
                #expect(variables.contains("PATRONI_BUCKET=mine") && !variables.contains("secret-s"), "\(variables)")
                let leader = try await cluster.waitForLeader()
                let standby = try #require(try await cluster.replicas().first)
                let change = #"{"postgresql": {"parameters": {"max_connections": 120}}}"#
                #expect(try await leader.rest("PATCH", "/config", change).status == 200)
                try await eventually("a restart is wanted") {
                    try await leader.report()["pending_restart"] == true ? true : nil
                }
                // Only the primary restarts: its WAL now requires more than the standby has, so the standby pauses its replay.
                let restart = try await leader.control("restart batman \(leader.name) --force")
                #expect(restart.succeeded, "\(restart)")
                try await eventually("the standby has followed", within: .seconds(90)) {
                    try await standby.sql("SHOW max_connections") == "120" ? true : nil
                }
                try await cluster.becomeHealthy()
                let log = try await Shell.check("cat \(standby.logFile)")
                #expect(log.contains("Resuming paused WAL replay for PostgreSQL 14+"))
                try await move(leader, in: cluster)
            }
        }

        /// PostgreSQL keeps its port until it is restarted, and the agent reports that port until then (CFG-283).
        private func move(_ leader: TestMember, in cluster: TestCluster) async throws {
            let (old, new) = (leader.postgresPort, TestPorts.next())
            @Sendable func address() async throws -> Int64? {
                let members = try await leader.rest("GET", "/cluster").json["members"]?.array ?? []
                return members.first { $0["name"]?.string == leader.name }?["port"]?.int
            }
            try await Shell.check("sed -i 's/:\(old)$/:\(new)/' \(leader.configurationFile)")
            #expect(try await leader.control("reload batman \(leader.name) --force").succeeded)
            let reason = try await eventually("a restart is wanted") {
                try await leader.report()["pending_restart_reason"]?["port"]
            }
            #expect(reason["new_value"]?.text().contains("\(new)") == true, "\(reason)")
            try await steadily("it leads as before", for: .seconds(5)) {
                let (place, isWritable) = (try await address(), await leader.isWritable)
                return try await leader.status(of: "/primary") == 200 && isWritable && place == Int64(old)
            }
            // A new agent knows only the new settings.
            try await leader.killAgent()
            try leader.start()
            try await eventually("a new agent finds it") { try await leader.status(of: "/primary") == 200 ? true : nil }
            #expect(try await address() == Int64(old))
            let restart = try await leader.control("restart batman \(leader.name) --force")
            #expect(restart.succeeded, "\(restart)")
            try await eventually("it has moved") { try await address() == Int64(new) ? true : nil }
            for member in cluster.members where member !== leader { try await cluster.waitForStreaming(member) }
            #expect(try await leader.report()["pending_restart"] == nil)
        }
    }
}
