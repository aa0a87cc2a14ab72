// `patronictl config explain`: which of those who say something about a setting is heard.

import PatroniClusterModel
import PatroniConfiguration
import PatroniSupport
import Testing

@Suite struct SettingExplanationTests {
    private func explain(
        _ name: String, dynamic: JSONObject = [:], file: JSONObject = [:], environment: JSONObject = [:],
        running: ParameterReading? = nil
    ) -> SettingExplanation? {
        SettingExplanation(
            name, SettingSources(dynamic: dynamic, file: file, environment: environment, runningParameter: running))
    }

    private func layers(_ explanation: SettingExplanation?) -> [String] {
        (explanation?.layers ?? []).map { "\($0.value) \($0.origin) \($0.precedence.rawValue)" }
    }

    @Test func `what only the cluster decides is not heard from a file`() {
        let found = explain("ttl", dynamic: ["ttl": 40], file: ["ttl": 60])
        #expect(found?.value == "40")
        #expect(
            layers(found) == [
                "60 local configuration file ignored", "40 dynamic configuration counts", "30 default shadowed",
            ])
        #expect(found?.changeRequirement.contains("loop_wait") == true)
    }

    @Test func `a variable is stronger than the file, and the file than the cluster`() {
        let found = explain(
            "postgresql.use_pg_rewind", dynamic: ["postgresql": ["use_pg_rewind": true]],
            file: ["postgresql": ["use_pg_rewind": false]])
        #expect(found?.value == "false")
        let name = explain("name", file: ["name": "a"], environment: ["name": "b"])
        #expect(name?.value == "b")
        #expect(layers(name) == ["b PATRONI_NAME counts", "a local configuration file shadowed"])
    }

    private func memory(_ value: String, _ entries: [ParameterReading.ConfigurationFileEntry]) -> ParameterReading {
        ParameterReading(
            name: "work_mem", value: value, context: "user", source: "configuration file", defaultValue: "4MB",
            configurationFileEntries: entries, roleAndDatabaseOverrides: ["role anna: work_mem=1GB"])
    }

    @Test func `ALTER SYSTEM shadows the file, which shadows the cluster`() {
        let parameters: (JSON) -> JSONObject = { ["postgresql": ["parameters": ["work_mem": $0]]] }
        let found = explain(
            "work_mem", dynamic: parameters("8MB"), file: parameters("16MB"),
            running: memory(
                "32MB",
                [
                    .init(file: "/data/postgresql.base.conf", value: "1MB"),
                    .init(file: "/data/postgresql.conf", value: "16MB"),
                    .init(file: "/data/postgresql.auto.conf", value: "32MB"),
                ]))
        #expect(found?.value == "32MB")
        #expect(
            layers(found) == [
                "32MB ALTER SYSTEM counts", "16MB local configuration file shadowed",
                "8MB dynamic configuration shadowed",
                "1MB /data/postgresql.base.conf shadowed", "4MB PostgreSQL default shadowed",
            ])
        #expect(found?.notes == ["Overridden for role anna: work_mem=1GB"])
        #expect(
            found
                == explain(
                    "postgresql.parameters.work_mem", dynamic: parameters("8MB"), file: parameters("16MB"),
                    running: memory(
                        "32MB",
                        [
                            .init(file: "/data/postgresql.base.conf", value: "1MB"),
                            .init(file: "/data/postgresql.conf", value: "16MB"),
                            .init(file: "/data/postgresql.auto.conf", value: "32MB"),
                        ])))
    }

    @Test func `what must be the same everywhere comes from the cluster, whatever else says`() {
        let running = ParameterReading(
            name: "max_connections", value: "100", context: "postmaster", source: "command line",
            isPendingRestart: true,
            defaultValue: "100",
            configurationFileEntries: [
                .init(file: "/data/postgresql.conf", value: "200"),
                .init(file: "/data/postgresql.auto.conf", value: "7"),
            ])
        let found = explain(
            "max_connections", dynamic: ["postgresql": ["parameters": ["max_connections": 200]]],
            file: ["postgresql": ["parameters": ["max_connections": 300]]], running: running)
        #expect(found?.value == "100")
        #expect(
            layers(found) == [
                "7 ALTER SYSTEM ignored", "300 local configuration file ignored", "200 dynamic configuration counts",
                "100 PostgreSQL default shadowed",
            ])
        #expect(found?.changeRequirement.contains("restart of PostgreSQL") == true)
        #expect(found?.notes.count == 2)
        #expect(found.flatMap { SettingExplanation(json: .object($0.json)) }?.isPendingRestart == true)
    }

    @Test func `a refused value of the cluster is said to be refused`() {
        let mode = explain("synchronous_mode", dynamic: ["synchronous_mode": "maybe"])
        #expect(mode?.value == "false")
        #expect(layers(mode) == ["maybe dynamic configuration ignored", "false default counts"])
        #expect(
            mode?.notes.first?.hasPrefix(
                "The value \"maybe\" in the dynamic configuration is invalid and is ignored: expected") == true)

        let ttl = explain("ttl", dynamic: ["ttl": 5])
        #expect(
            layers(ttl) == ["20 set by the agent counts", "5 dynamic configuration shadowed", "30 default shadowed"])
        #expect(ttl?.notes.first == "ttl=5 can't be smaller than 20, adjusting...")
    }

    @Test func `settings that are refused as a whole leave the former ones in force`() {
        var sources = SettingSources(dynamic: ["ttl": 40], file: [:], environment: [:])
        sources.dynamicInDCS = ["ttl": "soon"]
        let found = SettingExplanation("ttl", sources)
        #expect(found?.value == "40")
        #expect(layers(found).first == "soon rejected dynamic configuration ignored")
        #expect(found?.notes.count == 1)
    }

    @Test func `a refused value in the file leaves what was read before`() {
        var sources = SettingSources(
            dynamic: [:], file: ["postgresql": ["listen": "nowhere:99999999"]], environment: [:])
        sources.appliedLocalConfiguration = ["postgresql": ["listen": "127.0.0.1:5432"]]
        let found = SettingExplanation("postgresql.listen", sources)
        #expect(found?.value == "127.0.0.1:5432")
        #expect(found?.notes.first?.hasPrefix("The local configuration file was rejected") == true)
    }

    /// The value that the cluster shares, the one in postgresql.conf, and what is said of them.
    static let values: [(String, String?, String, String?)] = [
        ("some", nil, "some dynamic configuration ignored", "\"some\" was not written to postgresql.conf"),
        (
            "1kB", "16", "1kB dynamic configuration ignored",
            "The agent wrote \"16\" to postgresql.conf instead of \"1kB\""
        ),
        ("8MB", "8MB", "8MB dynamic configuration counts", nil),
    ]

    @Test(arguments: values)
    func `a parameter's refused value is said to be refused`(
        shared: String, written: String?, layer: String, note: String?
    ) {
        let running = ParameterReading(
            name: "work_mem", value: written ?? "4MB", context: "user", source: "configuration file",
            defaultValue: "4MB",
            configurationFileEntries: written.map { [.init(file: "/data/postgresql.conf", value: $0)] } ?? [])
        let found = explain(
            "work_mem", dynamic: ["postgresql": ["parameters": ["work_mem": .string(shared)]]], running: running)
        #expect(layers(found).contains(layer), "\(layers(found))")
        let notes = found?.notes.joined() ?? ""
        #expect(note.map { notes.contains($0) } ?? notes.isEmpty, "\(notes)")
    }

    @Test func `a parameter that must be the same everywhere may be refused, and one may not exist`() {
        let running = ParameterReading(
            name: "max_connections", value: "100", context: "postmaster", source: "command line", defaultValue: "100")
        let found = explain(
            "max_connections", dynamic: ["postgresql": ["parameters": ["max_connections": "lots"]]], running: running)
        #expect(layers(found).prefix(2) == ["lots dynamic configuration ignored", "100 set by the agent counts"])
        #expect(found?.notes.first?.contains("max_connections=lots failed validation") == true)

        let slip: JSONObject = ["postgresql": ["parameters": ["shared_bufers": "1GB"]]]
        let unknown = explain("shared_bufers", dynamic: slip, running: .unknown("shared_bufers"))
        #expect(
            unknown?.value == nil && unknown?.changeRequirement.hasSuffix("Did you mean \"shared_buffers\"?") == true)
        #expect(explain("shared_bufers", running: .unknown("shared_bufers")) == nil)
    }

    @Test func `secrets stay secret, and a slip gets a hint`() {
        let login: JSONObject = ["restapi": ["authentication": ["username": "u", "password": "geheim"]]]
        for name in ["restapi.authentication.password", "restapi.authentication"] {
            #expect(explain(name, file: login)?.value.map { !$0.contains("geheim") } ?? true)
        }
        #expect(explain("loop_wiat") == nil)
        #expect(SettingExplanation.mostSimilarKnownName(to: "loop_wiat") == "loop_wait")
    }

    @Test func `it survives the way to patronictl`() throws {
        let found = try #require(explain("ttl", dynamic: ["ttl": 40]))
        #expect(SettingExplanation(json: try JSON.parse(JSON.object(found.json).text())) == found)
    }
}
