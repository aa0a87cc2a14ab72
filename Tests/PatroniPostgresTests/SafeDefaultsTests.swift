// The authentication of a new cluster, and the files that the agent edits.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniPooler
@testable import PatroniPostgres

@Suite(.fewAtATime) struct SafeDefaultsTests {
    @Test(
        arguments: [
            ([], []), (["local all all trust"], ["local"]), (["host replication all 10.0.0.0/8 trust"], ["10.0.0.0"]),
            (["host all all 0.0.0.0/0 trust"], ["0.0.0.0", "127.0.0.1"]),
        ] as [([String], Set<String>)])
    func `a new cluster trusts only the connections that the file asks for`(lines: [String], trusted: Set<String>)
        async throws
    {
        let member = try TestMember("new") { $0.hbaLines = nil }
        try await withMembers(member) {
            var settings = BootstrapSettings()
            (settings.initdbOptions, settings.hbaLines) = ([CommandLineToolOption("no-sync")], lines)
            try await member.bootstrap(settings)
            let types = try await member.value(
                "SELECT string_agg(coalesce(address, type), ',') FROM pg_hba_file_rules WHERE auth_method = 'trust'")
            #expect(Set((types ?? "").split(separator: ",").map(String.init)) == trusted)
        }
    }

    @Test func `a cluster is not created with the sample's placeholder as a password`() async throws {
        let member = try TestMember("sample") { $0.rewind?.password = "#FIXME" }
        try await withMembers(member) {
            await #expect(throws: BootstrapError.placeholderPassword(role: "rewinder")) {
                try await member.bootstrap(BootstrapSettings())
            }
        }
    }

    @Test func `the rules for PgBouncer expand groups, and reject what it cannot check`() async throws {
        let member = try TestMember("rules") {
            $0.hbaLines = [
                "host all +staff 10.0.0.7/24 reject", "host sameuser,postgres,replication app 10.1.0.0 255.255.0.0 md5",
                "host all +none all trust", "hostssl none all all md5", "host all all 10.2.0.0/16 ident",
                "hostnossl pgbouncer admin 10.3.0.0/16 reject", "host all all 127.0.0.1/32 trust",
            ]
        }
        try await withMembers(member) {
            try await member.bootstrap()
            try await member.value("CREATE ROLE staff; CREATE ROLE app LOGIN IN ROLE staff")
            let rules = try JSON.parse(try #require(await member.value(ClientRules.query))).array ?? []
            #expect(
                ClientRules.text(of: rules, interfaces: []) == """
                    host all "app" 10.0.0.0/24 reject
                    host "postgres",sameuser "app" 10.1.0.0/16 scram-sha-256
                    host all all 10.2.0.0/16 reject
                    hostnossl "pgbouncer" "admin" 10.3.0.0/16 reject
                    host all all 127.0.0.1/32 scram-sha-256

                    """)
        }
    }

    @Test func `a session is listed once its role can no longer connect`() async throws {
        let member = try TestMember("revoke")
        try await withMembers(member) {
            try await member.bootstrap()
            try await member.value("CREATE ROLE app LOGIN PASSWORD 'secret'")
            let (time, port) = (SystemClock(), String(member.server.settings.port))
            let login: ConnectionString = [
                "host": "127.0.0.1", "port": port, "user": "app", "password": "secret", "dbname": "postgres",
            ]
            let session = try await SQLConnection.open(login, by: time.now + .seconds(60), time: time)
            let pid = try await session.query("SELECT pg_backend_pid()", by: time.now + .seconds(60)).first?[0]
            let revoked = "SELECT revoked ->> 0 FROM (\(AccessMirror.query)) AS access"
            #expect(try await member.value(revoked) == nil)
            try await member.value("REVOKE CONNECT ON DATABASE postgres FROM PUBLIC")
            #expect(try await member.value(revoked) == pid)
            await session.close()
        }
    }

    @Test func `removing a recovery setting keeps a value in another encoding`() async throws {
        let member = try TestMember("latin")
        try await withMembers(member) {
            let files = member.server.files
            let kept = Array("app.name = 'M".utf8) + [0xFC] + Array("ller'\n".utf8)
            try FileTree.create(files.dataDirectory, mode: 0o700)
            try AtomicFile.write(files.autoConfFile, Array("primary_slot_name = 'a'\n".utf8) + kept)
            #expect(try ServerFileWriter(files: files).removeRecoverySettingsFromAutoConf())
            #expect(try FileReading.bytes(files.autoConfFile) == kept)
        }
    }
}
