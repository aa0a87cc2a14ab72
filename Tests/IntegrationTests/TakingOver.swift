// A PostgreSQL server that was run by hand becomes the first member of a cluster.
// Facts: CFG-310, CFG-311, CFG-312, CFG-313, CFG-314, CFG-315, CFG-316, CFG-317.

import TestSupport
import Testing

extension IntegrationTests {
    @Suite("Taking over a running server") struct TakingOver {
        @Test(arguments: ["12", "9.6"])
        func `one that is too old is left alone`(version: String) async throws {
            let lab = try await Lab.shared.value
            let cluster = try await TestCluster.prepare(.embedded, members: [lab.ours])
            let member = cluster.members[0]
            try await Shell.check(
                "mkdir \(member.dataDirectory) && echo \(version) > \(member.dataDirectory)/PG_VERSION")
            try await cluster.run { _ in
                try await member.start().waitForEnd()
                #expect(await member.logged("is not supported: version 13 or later is required"))
                #expect(try await Shell.check("ls \(member.dataDirectory)") == "PG_VERSION")
            }
            try await Janitor.release(cluster.folder)
        }

        /// Debian keeps PostgreSQL's configuration files apart from its data.
        @Test(arguments: [false, true])
        func `its configuration is written from what it says, and its data lead the cluster`(isApart: Bool) async throws
        {
            let lab = try await Lab.shared.value
            let cluster = try await TestCluster.prepare(.embedded, members: [lab.ours])
            let member = cluster.members[0]
            let programs = lab.postgresPrograms
            let user = lab.asUser.joined(separator: " ")
            let login = "host=127.0.0.1 port=\(member.postgresPort) user=postgres password=secret-s dbname=postgres"
            try await Shell.check(
                """
                cd \(member.folder) && echo secret-s > pw && chmod 644 pw
                \(user) \(programs)/initdb -D \(member.dataDirectory) -U postgres -A md5 --pwfile=pw >initdb.log
                echo "port = \(member.postgresPort)
                listen_addresses = '127.0.0.1'
                unix_socket_directories = '\(member.folder)'
                work_mem = '7MB'
                app.tenant = 'acme'
                max_connections = 77
                archive_mode = on
                archive_command = 'cp %p /nowhere'" | \(user) tee -a \(member.dataDirectory)/postgresql.conf >/dev/null
                folder=\(member.dataDirectory)
                if \(isApart); then
                    folder=\(member.folder)/etc
                    \(user) mkdir $folder
                    \(user) mv \(member.dataDirectory)/{postgresql,pg_hba,pg_ident}.conf $folder
                    echo "data_directory = '\(member.dataDirectory)'
                    hba_file = '$folder/pg_hba.conf'
                    ident_file = '$folder/pg_ident.conf'" | \(user) tee -a $folder/postgresql.conf >/dev/null
                fi
                \(user) \(programs)/pg_ctl -D $folder -l \(member.folder)/old.log -w start >/dev/null
                """, seconds: 60)
            try await member.sql("CREATE TABLE mine (t text)")
            try await member.sql("INSERT INTO mine VALUES ('old')")

            let variables = [
                "SCOPE=batman", "NAME=\(member.name)", "EMBEDDED_PATH=\(cluster.folder)/store.db",
                "RESTAPI_LISTEN=127.0.0.1:\(member.restPort)", "RESTAPI_CONNECT_ADDRESS=127.0.0.1:\(member.restPort)",
                "POSTGRESQL_CONNECT_ADDRESS=127.0.0.1:\(member.postgresPort)", "REPLICATION_PASSWORD=secret-r",
            ].map { "PATRONI_\($0)" }.joined(separator: " ")
            try await Shell.check(
                "rm \(member.configurationFile); \(user) env \(variables) \(lab.ours.agent) --generate-config"
                    + " --dsn '\(login)' \(member.configurationFile)")
            let file = try await Shell.check("cat \(member.configurationFile)")
            #expect(!file.split(separator: "\n").contains { !$0.hasPrefix("#") && $0.contains("#FIXME") }, "\(file)")
            #expect(file.contains("work_mem: 7MB") && file.contains("bin_dir: \(programs)"), "\(file)")
            #expect(file.contains("CREATE ROLE replicator"), "\(file)")
            let ask = "\(lab.ours.agent) --validate-config \(member.configurationFile)"
            let check = try await Shell.run("\(user) \(ask)")
            #expect(
                check.status == 1 && check.errors.contains("Port \(member.postgresPort) is already in use."), "\(check)"
            )
            try await Shell.check("\(user) \(ask) -i")

            try await cluster.run { cluster in
                try member.start()
                #expect(try await cluster.waitForLeader() === member)
                #expect(try await member.sql("SELECT t FROM mine") == "old")
                #expect(try await member.sql("SHOW work_mem") == "7MB")
                #expect(try await member.sql("SHOW max_connections") == "77")
                #expect(try await member.rest("GET", "/config").body.contains(#""app.tenant": "acme""#))
                // Only the cluster's name waits for a restart.
                let page = try await Self.statusWithPendingRestart(of: member)
                let reason = #""pending_restart_reason": {"cluster_name": {"old_value": "", "new_value": "batman"}}"#
                #expect(page.contains(reason), "\(page)")
                // On another member the path would differ: the command stays in this member's file.
                #expect(try await member.rest("GET", "/config").body.contains("archive_command") == false)
                try await Self.query(member)
                try await Self.slip(member)
            }
        }

        private static func statusWithPendingRestart(of member: TestMember) async throws -> String {
            try await eventually("\(member.name) reports a pending restart") {
                let body = try await member.rest("GET", "/patroni").body
                return body.contains("pending_restart_reason") ? body : nil
            }
        }

        /// CTL-028 to CTL-032, on a cluster that exists already.
        static func query(_ member: TestMember) async throws {
            func ask(_ arguments: String) async throws -> String {
                try await Shell.check(
                    "PGPASSWORD=secret-s \(member.lab.ours.control) -c \(member.configurationFile) query -U postgres"
                        + " -d postgres \(arguments)")
            }
            let rows = "-c 'SELECT t, 1 AS n, true AS b, NULL AS nothing FROM mine'"
            #expect(try await ask(rows) == "t\tn\tb\tnothing\nold\t1\tTrue\tNone")
            #expect(try await ask(rows + " --format json") == #"[{"t": "old", "n": 1, "b": true, "nothing": null}]"#)
            #expect(try await ask("-r primary --delimiter , -c 'SELECT 1 AS a, 2 AS b'") == "a,b\n1,2")
            #expect(try await ask("-c 'SELECT nonsense'").hasSuffix("ERROR, SQLSTATE: 42703"))
            #expect(try await ask("-r replica -c 'SELECT 1'").hasSuffix("No connection to role replica is available"))
            #expect(try await ask("-m nobody -c 'SELECT 1'").hasSuffix("No connection to member nobody is available"))
            #expect(try await ask("-c 'SELECT nonsense' 2>&1").contains("column \"nonsense\" does not exist"))
        }

        /// When an edited file can't be parsed, the edit is kept. And a running member's own ports don't count as taken.
        static func slip(_ member: TestMember) async throws {
            let editor = "\(member.folder)/editor"
            try await Shell.check(
                "printf '%s\\n' '#!/bin/sh' 'echo \"ttl: [30\" > \"$1\"' > \(editor) && chmod 755 \(editor)")
            let told = try await Shell.run(
                "echo n | EDITOR=\(editor) \(member.lab.ours.control) -c \(member.configurationFile) edit-config 2>&1")
            #expect(!told.succeeded)
            let words = told.output.split { $0.isWhitespace || $0 == ":" || $0 == "\"" }
            let kept = try #require(words.last { $0.hasSuffix(".yaml") }, "\(told.output)")
            #expect(try await Shell.check("cat \(kept) && rm \(kept)") == "ttl: [30")
            let check = try await Shell.run(
                "\(member.lab.ours.agent) --validate-config \(member.configurationFile) 2>&1")
            #expect(!check.output.contains("already in use"), "\(check.output)")
        }
    }
}
