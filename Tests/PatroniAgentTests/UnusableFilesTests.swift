// What stands in the way of a member's start, and whether it is said so that one can act on it.

import Glibc
import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage
import Testing

@testable import PatroniAgent
@testable import PatroniPostgres

@Suite("Unusable files") struct UnusableFilesTests {
    /// A folder of its own, gone with the test.
    private final class Place {
        let path: String

        init() throws {
            var template = Array("/tmp/patroni-files-XXXXXX".utf8CString)
            path = String(cString: try #require(mkdtemp(&template)))
            // Root runs pg_controldata as another user.
            try run("chmod 755 .")
        }

        deinit { _ = system("rm -rf '\(path)'") }

        func run(_ command: String) throws {
            try #require(system("cd '\(path)' && (\(command)) >/dev/null 2>&1") == 0, "\(command)")
        }

        /// `postgres`, `api`: more of these sections, with a comma before them.
        func configuration(postgres: String = "", api: String = "") throws -> LayeredConfiguration {
            let text = """
                {"scope": "s", "name": "m", "embedded": {"path": "\(path)/store.db"}, "bootstrap": {"dcs": {"ttl": 30}},
                 "restapi": {"listen": "127.0.0.1:1", "connect_address": "127.0.0.1:1"\(api)},
                 "postgresql": {"listen": "127.0.0.1:1", "connect_address": "127.0.0.1:1", "data_dir": "\(path)/data",
                                "authentication": {"superuser": {"username": "postgres"},
                                                   "replication": {"username": "replicator"}}\(postgres)}}
                """
            let loader = ConfigurationLoader(path: nil, environment: ["PATRONI_CONFIGURATION": text])
            return try LayeredConfiguration(
                loader: loader, loaded: loader.load(),
                at: PathResolutionContext(homeDirectory: "/tmp", workingDirectory: "/tmp")
            )
        }

        func preflight(postgres: String = "", api: String = "") throws -> Preflight {
            Preflight(configuration: try configuration(postgres: postgres, api: api), dcsTimeout: .seconds(1))
        }
    }

    @Test func `a damaged control file is in the way, none is not`() async throws {
        let place = try Place()
        #expect(try await place.preflight().controlDataFinding() == nil)
        try place.run("mkdir -p data/global && printf '12345678\\024\\005' >data/global/pg_control")
        // As long as a real one, of PostgreSQL 13 to 16, and full of nothing.
        try place.run("truncate -s 8192 data/global/pg_control")
        let found = try #require(try await place.preflight().controlDataFinding())
        #expect(found.verdict == .failure)
        #expect(found.detail.contains("data/global/pg_control"), "\(found)")
        #expect(found.remedy?.contains("patronictl reinit s m") == true)
    }

    /// Root reads everything.
    @Test(.enabled(if: geteuid() != 0)) func `a control file that can't be read needs no new copy`() async throws {
        let place = try Place()
        try place.run("mkdir -p data/global && touch data/global/pg_control && chmod 0 data/global/pg_control")
        let found = try #require(try await place.preflight().controlDataFinding())
        #expect(found.verdict == .failure)
        #expect(found.remedy?.contains("0600") == true, "\(found)")
    }

    @Test func `a config_dir that can't be made is in the way`() throws {
        let place = try Place()
        #expect(try place.preflight().configurationDirectoryFinding == nil)
        func found(_ folder: String) throws -> PreflightFinding? {
            try place.preflight(postgres: ", \"config_dir\": \"\(folder)\"").configurationDirectoryFinding
        }
        try place.run("touch file")
        #expect(
            try found("\(place.path)/file/conf")?.detail
                == "\"\(place.path)/file/conf\" does not exist and cannot be created")
        #expect(try found("\(place.path)/file/conf")?.verdict == .failure)
        #expect(try found("\(place.path)/conf")?.verdict == .ok)
    }

    @Test func `an expired certificate is in the way, one that ends soon is a warning`() throws {
        let place = try Place()
        func findings(days: Int) throws -> [PreflightFinding] {
            try place.run(
                """
                openssl req -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=m -keyout m.key -out m.csr &&
                openssl x509 -req -in m.csr -signkey m.key -days \(days) -out m.crt
                """)
            return try place.preflight(
                api: ", \"certfile\": \"\(place.path)/m.crt\", \"keyfile\": \"\(place.path)/m.key\""
            ).certificateFindings
        }
        #expect(try findings(days: 100) == [])
        let expired = try findings(days: -1)
        #expect(expired.map(\.verdict) == [.failure])
        #expect(
            expired.first?.detail.hasPrefix(
                "restapi.certfile: the certificate in \"\(place.path)/m.crt\" expired on 20")
                == true)
    }

    @Test(
        arguments: [
            ("{}", false), ("{ctl: {cacert: a}}", true), ("{restapi: {cafile: a}}", true),
            ("{ctl: {certfile: c}}", true),
            ("{ctl: {cacert: a, insecure: true}}", false),
        ])
    func `an agent verifies the other members if a CA is configured`(patch: String, verifies: Bool) throws {
        let base: JSONObject = [
            "scope": "s", "name": "m", "restapi": ["listen": "127.0.0.1:1"], "etcd3": ["host": "h"],
            "postgresql": ["listen": "127.0.0.1:1", "data_dir": "/nonexistent/data"],
        ]
        let values = try #require(try YAML.parse(patch).object)
        let tls = try AgentConfiguration(local: base.patched(with: values)).apiClient.tls
        #expect(tls.verifiesServer == verifies && !tls.verifiesHostname)
    }

    @Test func `a wrong bin_dir is called that`() async throws {
        let place = try Place()
        let local = try place.configuration(postgres: #", "bin_dir": "/nowhere/bin""#).local
        let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        let time = SystemClock()
        let database = await DatabaseFactory.make(
            BaseComponents(local, cluster: ClusterSettings(), time: time, logger: logger))
        let failure = await #expect(throws: JobFailure.self) {
            try await database.server.bootstrapper.bootstrap(try #require(local.bootstrap))
        }
        #expect(failure?.explanation.contains("/nowhere/bin/postgres") == true, "\(failure as Any)")
        #expect(
            failure?.explanation.hasSuffix("HINT: Check the setting \"postgresql.bin_dir\".") == true,
            "\(failure as Any)")
    }
}
