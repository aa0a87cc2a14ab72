// What an adoption carries over from a real PostgreSQL server, and what it takes away from Debian's tools.

import FoundationEssentials
import Glibc
import PatroniConfiguration
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniProvisioning

@Suite("Adoption", .fewAtATime) struct AdoptionTests {
    private let root = "\(FileManager.default.temporaryDirectory.path)/adoption-\(UUID())"
    private let postgres = geteuid() == 0 ? ToolRunner().running(as: "postgres") : ToolRunner()

    private func psql(_ script: String) async throws -> String {
        let words = ["-XAtq", "-v", "ON_ERROR_STOP=1", "-h", root, "-U", "postgres"]
        return try await postgres.run([InstalledServer.folder + "/psql"] + words, input: script)
    }

    private func control(_ words: String...) async throws {
        try await postgres.run([InstalledServer.folder + "/pg_ctl", "-D", root + "/data", "-l", root + "/log"] + words)
    }

    private func settings() async throws -> AdoptedSettings {
        AdoptedSettings(queryResult: try JSON.parse(try await psql(AdoptedSettings.query)))
    }

    private func configuration(_ parameters: JSON?, hba: [String] = [], isSynchronous: Bool = false) -> JSONObject {
        var tree: JSONObject = [
            "postgresql": ["data_dir": "/srv/shop"], "bootstrap": ["dcs": ["synchronous_mode": .bool(isSynchronous)]],
        ]
        ServerAdoption(generatedConfiguration: [
            "bootstrap": ["dcs": ["postgresql": ["parameters": parameters ?? [:]]]],
            "postgresql": ["pg_hba": JSON(strings: hba)],
        ]).apply(to: &tree)
        return tree
    }

    @Test func `every explicit setting is found, whatever the role overrides`() async throws {
        try FileTree.create(FilePath(root))
        defer { try? FileTree.remove(FilePath(root)) }
        if geteuid() == 0 { try OwnedFile.createDirectory(FilePath(root), ownedBy: "postgres", mode: 0o700) }
        try await postgres.run([InstalledServer.folder + "/initdb", "-N", "-U", "postgres", "-D", root + "/data"])
        let file = """
            listen_addresses = ''
            unix_socket_directories = '\(root)'
            work_mem = 9MB
            tcp_keepalives_idle = 77
            app.tenant = 'first'
            app.flag = 'file'
            max_connections = 50
            include '../extra.conf'

            """
        try OwnedFile.write(FilePath(root + "/data/postgresql.conf"), file, for: .all)
        try OwnedFile.write(FilePath(root + "/extra.conf"), "app.tenant = 'it''s'\napp.key_file = ''\n", for: .all)
        try await control("start", "-o", #"-c app.flag='a "b"' --max-connections=60"#)
        let result = await complaint {
            _ = try await psql(
                """
                ALTER SYSTEM SET temp_buffers = '9MB'; SELECT pg_reload_conf();
                ALTER ROLE postgres SET work_mem = '1MB'; ALTER DATABASE postgres SET app.tenant = 'database';
                """)
            let found = try await settings()
            let expected = [
                "work_mem": "9MB", "tcp_keepalives_idle": "77", "app.tenant": "it's", "app.key_file": "",
                "app.flag": #"a "b""#, "max_connections": "60", "temp_buffers": "9MB",
            ]
            #expect(found.queryResult["values"].stringDictionary.filter { expected[$0.key] != nil } == expected)
            let tree = configuration(found.queryResult["values"])
            #expect(tree["bootstrap"]?["dcs"]?["postgresql"]?["parameters"]?["app.key_file"] == "")
            #expect(try found.verifyPreserved(in: tree).contains { $0.hasPrefix("raise wal_log_hints") })

            let adoption = ServerAdoption(generatedConfiguration: ["postgresql": ["data_dir": .string(root + "/data")]])
            #expect(try await !adoption.hasUnloggedRelations(postgres))
            _ = try await psql("CREATE UNLOGGED TABLE cache (n int)")
            #expect(try await adoption.hasUnloggedRelations(postgres))

            var incomplete = found.queryResult["values"]?.object ?? [:]
            incomplete["app.tenant"] = .none
            let refusal = await complaint { _ = try found.verifyPreserved(in: configuration(.object(incomplete))) }
            #expect(refusal.contains("\"app.tenant\" cannot be carried over"))

            _ = try await psql("ALTER SYSTEM SET shared_preload_libraries = 'missing'")
            let pending = await complaint { _ = try await settings().verifyPreserved(in: tree) }
            #expect(pending.contains("not in effect") && pending.contains("shared_preload_libraries"))
        }
        try await control("stop", "-m", "immediate")
        #expect(result == "")
    }

    @Test func `a server with minimal WAL is refused`() async {
        let found = AdoptedSettings(queryResult: ["values": ["wal_level": "minimal"]])
        #expect(await complaint { _ = try found.verifyPreserved(in: configuration([:])) }.contains("wal_level"))
    }

    @Test func `synchronous replication is not dropped silently`() async throws {
        let found = AdoptedSettings(queryResult: ["values": ["synchronous_standby_names": "dr1", "ssl": "off"]])
        #expect(await complaint { _ = try found.verifyPreserved(in: configuration([:])) }.contains("--synchronous"))
        #expect(try found.verifyPreserved(in: configuration([:], isSynchronous: true)).first?.contains("dr1") == true)
    }

    @Test(arguments: [
        ("host all @admins all md5", true), ("host shop,@dbs all all md5", true), ("include_dir hba.d", true),
        ("host all @/etc/admins all md5", false), ("include \"/etc/more\"", false), ("host all a@b all gss", false),
    ])
    func `a rule that would refer to another file is refused`(_ rule: String, _ isRefused: Bool) async {
        let found = AdoptedSettings(queryResult: ["pg_hba": "/etc/postgresql/15/main/pg_hba.conf"])
        let refusal = await complaint { _ = try found.verifyPreserved(in: configuration([:], hba: [rule])) }
        #expect(refusal.contains("relative path") == isRefused)
    }

    @Test(.enabled(if: SystemInfo.findExecutable("pg_lsclusters") != nil))
    func `Debian no longer lists an adopted data directory, and keeps its other clusters`() async throws {
        defer { try? FileTree.remove(FilePath(root)) }
        let (data, version) = (root + "/srv/my data", "\(InstalledServer.version)")
        for (name, directory) in [("main", root + "/link/"), ("other", data + "2")] {
            let folder = "\(root)/etc/postgresql/\(version)/\(name)"
            try FileTree.create(FilePath(folder))
            try OwnedFile.write(FilePath(folder + "/paths.conf"), "data_directory = '\(directory)'\n", for: .all)
            try OwnedFile.write(
                FilePath(folder + "/postgresql.conf"), "include 'paths.conf'\napp.tenant = 'a'\n", for: .all)
        }
        for directory in [data, data + "2"] { try FileTree.create(FilePath(directory)) }
        #expect(symlink(data, root + "/link") == 0)
        func listed() async throws -> [Substring] {
            try await ToolRunner().run(["env", "PG_CLUSTER_CONF_ROOT=\(root)/etc/postgresql", "pg_lsclusters", "-h"])
                .split(separator: "\n").map { $0.split(separator: " ")[1] }
        }
        #expect(try await listed() == ["main", "other"])

        let registry = DebianClusterRegistry(host: Host(layout: NodeLayout(root: FilePath(root)), printLine: { _ in }))
        #expect(try await registry.unregister(FilePath(data)).map(\.customParameters) == [["app.tenant"]])
        #expect(try await listed() == ["other"])
        #expect(FileReading.exists(FilePath("\(root)/etc/postgresql/\(version)/main/postgresql.conf.adopted")))
        #expect(try await registry.unregister(FilePath(data)).isEmpty)
    }
}
