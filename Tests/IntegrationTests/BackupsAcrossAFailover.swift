// Real backups of a manually configured cluster, with a failover that leaves WAL unarchived.

import PatroniSupport
import TestSupport
import Testing

extension IntegrationTests {
    @Suite("Backups across a failover") struct BackupsAcrossAFailover {
        @Test func `the new primary archives the WAL that the old primary left behind`() async throws {
            var options = ClusterOptions()
            options.environment["TZ"] = "EAST-9"
            options.dynamic += ["synchronous_mode: true"]
            options.dynamicPostgres = ["parameters: {wal_keep_size: 256MB, archive_mode: 'on'}"]
            try await TestCluster.with(.etcd3, options: options) { cluster in
                let old = try await cluster.waitForLeader()
                let repository = "\(old.folder)/repository"
                let setup = try await old.control("backup setup --force --repo \(repository)")
                try #require(setup.succeeded, "\(setup)")

                try await Shell.check("chmod 0 \(old.dataDirectory).pgbackrest")
                let segment = try await old.sql("SELECT pg_walfile_name(pg_create_restore_point('a'))")
                _ = try await old.sql("SELECT pg_switch_wal()")
                try await cluster.write("CREATE TABLE after_switch ()")
                try await old.killNode()

                let survivor = try #require(cluster.members.first { $0 !== old })
                let catalog = try await eventually("the range passes \(segment)", within: .seconds(120)) {
                    () -> JSON? in
                    let catalog = try JSON.parse(try await survivor.control("backup list -f json").output)
                    let last = catalog["recoverable"]?.array?.first?["last_segment"]?.string ?? ""
                    return last >= segment ? catalog : .none
                }
                #expect(catalog["backups"]?.array?.count == 1)
                // A label in local time would block the backups of a member in a more western time zone.
                let label = try await Shell.check("cd \(repository)/backup/* && echo *F")
                #expect(try await label <= Shell.check("date -u +%Y%m%d-%H%M%SF"))

                // An archive_command that discards WAL is detected, and the gap is filled afterwards.
                let new = try await cluster.waitForLeader()
                try await new.sql("ALTER SYSTEM SET archive_command = 'true'")
                try await new.sql("SELECT pg_reload_conf()")
                try await eventually("the command is reported", within: .seconds(60)) {
                    try await new.control("why").output.contains("archive_command") ? true : nil
                }
                let discarded = try await new.sql("SELECT pg_walfile_name(pg_create_restore_point('b'))")
                let check = try await new.control("restore --check --to latest")
                #expect(check.output.contains("it is not in the repository"), "\(check)")
                try await new.sql("ALTER SYSTEM RESET archive_command")
                try await new.sql("SELECT pg_reload_conf()")
                try await eventually("\(discarded) is archived", within: .seconds(60)) {
                    try await Shell.run("ls \(repository)/archive/*/*/*/\(discarded)-*").succeeded ? true : nil
                }

                // An archive that cannot be listed does not prevent a backup.
                try await Shell.check("cd \(repository)/archive/*/*-1 && mkdir -m 0 unreadable")
                let backup = try await survivor.control("backup")
                try await Shell.check("rmdir \(repository)/archive/*/*-1/unreadable")
                #expect(backup.succeeded, "\(backup)")

                // The failed member is expected to return until it is declared as removed.
                let (setUpAgain, checkRestore) = ("backup setup --force", "restore --check --to latest")
                try await eventually("\(old.name) is reported as down", within: .seconds(60)) {
                    try await new.control(checkRestore).output.contains("is down and was not checked")
                }
                #expect(try await !new.control(setUpAgain).succeeded)
                try #require(try await new.control("edit-config --force -s removed_members=\(old.name)").succeeded)
                for command in [setUpAgain, checkRestore] {
                    let result = try await new.control(command)
                    #expect(result.succeeded && !result.output.contains("is down"), "\(result)")
                }
            }
        }
    }
}
