// Copies that were interrupted, slots that don't suit the settings, and hosts that don't answer.

import Glibc
import PatroniPlatform
import SystemPackage
import TestSupport
import Testing

@testable import PatroniSupport

extension IntegrationTests {
    @Suite("Copies at the edge", .edge) struct EdgeCopies {
        /// Kills what a dying machine would end: the agent, its PostgreSQL and any program that copies into the data directory.
        private static func killMachine(of member: TestMember) async throws {
            try await member.killNode()
            for process in ProcessTable.all()
            where ProcessTable.commandLine(of: process.pid).contains("--pgdata=\(member.dataDirectory)") {
                kill(process.pid, SIGKILL)
            }
        }

        @Test func `a copy that died with its machine is made anew, with its tablespace`() async throws {
            let lab = try await Lab.shared.value
            var options = ClusterOptions()
            let (far, here) = ("\(lab.folder)/far", "\(lab.folder)/far-here")
            options.postgres = ["basebackup: [{max-rate: 4M}, {tablespace-mapping: '\(far)=\(here)'}]"]
            let cluster = try await TestCluster.prepare(.embedded, members: [lab.ours, lab.ours], options: options)
            try await cluster.run { cluster in
                let (leader, replica) = (cluster.members[0], cluster.members[1])
                try leader.start()
                try await cluster.waitForLeader(within: .seconds(60))
                try await Shell.check(
                    "mkdir -m 700 \(far) \(here) && chown \(lab.user ?? "$(id -un)"): \(far) \(here)")
                try await leader.sql("CREATE TABLESPACE far LOCATION '\(far)'")
                try await leader.sql(
                    "CREATE TABLE t TABLESPACE far AS SELECT n, repeat('x', 500) AS s FROM generate_series(1, 30000) n")
                try replica.start()
                try await Self.dies(replica, when: "a file of the tablespace", in: here)
                try replica.start()
                try await cluster.waitForStreaming(replica, within: .seconds(120))

                try await Shell.check("touch \(replica.dataDirectory)/from-before")
                _ = try await leader.control("reinit batman \(replica.name) --force")
                try await eventually("the old data are gone") {
                    try await Shell.run("[ -e \(replica.dataDirectory)/from-before ]").succeeded ? nil : true
                }
                try await Self.dies(replica, when: "a table", in: "\(replica.dataDirectory)/base")
                try replica.start()
                try await cluster.waitForStreaming(replica, within: .seconds(120))
                #expect(try await replica.sql("SELECT count(*) FROM t") == "30000")
            }
            try await Janitor.release(cluster.folder)
        }

        private static func dies(_ replica: TestMember, when what: String, in folder: String) async throws {
            try await eventually("\(what) is copied", within: .seconds(60)) {
                try await Shell.run("[ -n \"$(find \(folder) -type f | head -n 1)\" ]").succeeded ? true : nil
            }
            try await killMachine(of: replica)
            #expect(!FileReading.exists(FilePath("\(replica.dataDirectory)/global/pg_control")))
        }

        @Test func `one change of the shared settings takes no standby down`() async throws {
            let lab = try await Lab.shared.value
            var options = ClusterOptions()
            options.dynamicPostgres = ["use_pg_rewind: true", "parameters: {wal_level: logical}"]
            try await TestCluster.with(.embedded, members: [lab.ours, lab.ours, lab.ours], options: options) {
                cluster in
                let leader = try await cluster.waitForLeader()
                let change = """
                    {"postgresql": {"parameters": {"wal_level": null}},
                     "slots": {"neu": {"type": "logical", "database": "postgres", "plugin": "pgoutput"}}}
                    """
                #expect(try await leader.rest("PATCH", "/config", change).status == 200)
                for member in cluster.members {
                    try await eventually("\(member.name) has the slot", within: .seconds(90)) {
                        try await member.sql("SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'neu'") == "1"
                            ? true : nil
                    }
                }
                try await cluster.becomeHealthy()
                // As long as the slot exists, no member starts without the settings that it needs.
                let restart = try await leader.control("restart batman --force")
                #expect(restart.succeeded, "\(restart)")
                try await cluster.becomeHealthy()
                #expect(try await leader.sql("SHOW wal_level") == "logical")
                #expect(try await leader.report()["pending_restart"] == true)
            }
        }

        @Test func `a standby cluster streams from the host behind a silent one`() async throws {
            let ours = try await Lab.shared.value.ours
            try await TestCluster.with(.embedded, members: [ours]) { first in
                let primary = try await first.waitForLeader()
                // This host accepts connections and never answers.
                let silent = TestPorts.next()
                let listener = try Daemon(
                    "a silent host",
                    command: [
                        "/usr/bin/python3", "-c",
                        "import socket, time; s = socket.create_server(('127.0.0.1', \(silent)), backlog=64); time.sleep(600)",
                    ], logFile: "\(first.folder)/silent.log", environment: [:])
                var options = ClusterOptions()
                options.scope = "robin"
                options.prefix = "robin"
                let ports = "\(silent),\(primary.postgresPort)"
                options.dynamic.append("standby_cluster: {host: '127.0.0.1, 127.0.0.1', port: '\(ports)'}")
                let second = try await TestCluster.prepare(.embedded, members: [ours], options: options)
                try await second.run { second in
                    let leader = second.members[0]
                    try leader.start()
                    try await eventually("the standby leader streams", within: .seconds(180)) {
                        let query = "SELECT count(*) FROM pg_stat_replication WHERE application_name = 'robin0'"
                        return try await primary.sql(query) == "1" ? true : nil
                    }
                }
                try await listener.end(SIGKILL)
                try await Janitor.release(second.folder)
            }
        }
    }
}
