// `patronictl backup handover` before a rollback to Patroni.

import TestSupport
import Testing

extension IntegrationTests {
    @Suite("Archiving handover") struct ArchivingHandover {
        @Test func `WAL is still archived after a rollback to Patroni`() async throws {
            let lab = try await Lab.shared.value
            let patroni = try await lab.realPatroni()
            try await TestCluster.with(.etcd3, members: [lab.ours]) { cluster in
                let member = try await cluster.waitForLeader()
                let repository = "\(member.folder)/repository"
                try #require(try await member.control("backup setup --force --repo \(repository)").succeeded)
                let files = [
                    "\(member.dataDirectory).pgbackrest/pgbackrest.conf",
                    "\(member.dataDirectory)/patroni.dynamic.json",
                ]
                for file in files {
                    try await Shell.check("rm \(file)")
                    try await eventually("\(file) is restored") { try await Shell.run("test -s \(file)").succeeded }
                }
                try await eventually("the handover succeeds") {
                    try await member.control("backup handover --force").succeeded
                }
                #expect(try await member.control("backup handover --force").output.contains("Not changed"))
                #expect(try await member.control("backup").succeeded)

                try await member.stop()
                try member.start(as: patroni)
                try await eventually("Patroni has promoted the server") {
                    try await member.status(of: "/primary") == 200
                }
                try await eventually("the server accepts writes") {
                    try await member.sql("CREATE TABLE handed_over ()")
                }
                let segment = try await member.sql("SELECT pg_walfile_name(pg_switch_wal() - 1)")
                try await eventually("the segment is archived") {
                    try await !Shell.check("find \(repository) -name '\(segment)-*'").isEmpty
                }
            }
        }

        @Test func `members with different paths need local values`() async throws {
            var options = ClusterOptions()
            options.dynamicPostgres = ["parameters: {archive_mode: 'on'}"]
            let ours = try await Lab.shared.value.ours
            try await TestCluster.with(.etcd3, members: [ours, ours], options: options) { cluster in
                let leader = try await cluster.waitForLeader()
                try await cluster.becomeHealthy()
                try #require(
                    try await leader.control("backup setup --force --repo \(leader.folder)/repository").succeeded)
                let before = try await cluster.key("config")
                try await eventually("every member has applied the settings") {
                    try await leader.control("backup handover --force").errors.contains("their paths differ")
                }
                for member in cluster.members {
                    let command = try await member.sql("SHOW archive_command")
                    let setting = "s|^  parameters: {|&archive_command: '\(command)', |"
                    try await Shell.check("sed -i \(Shell.quoted(setting)) \(member.configurationFile)")
                    try #require(try await member.rest("POST", "/reload").status == 202)
                }
                try await eventually("the local values are recognized") {
                    try await leader.control("backup handover --force").output.contains("on every member")
                }
                #expect(try await cluster.key("config") == before)
            }
        }
    }
}
