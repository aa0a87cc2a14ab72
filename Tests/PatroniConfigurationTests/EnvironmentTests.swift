// PATRONI_* variables.
// Facts: CFG-044, CFG-045, CFG-046, CFG-512, CFG-513, CFG-531.

import PatroniSupport
import Testing

@testable import PatroniConfiguration

@Suite struct EnvironmentTests {
    static let table: [(String, String, String, JSON)] = [
        ("NAME", "a", "name", "a"),
        ("SCOPE", "a", "scope", "a"),
        ("LOG_LEVEL", "DEBUG", "log.level", "DEBUG"),
        ("LOGLEVEL", "DEBUG", "log.level", "DEBUG"),
        ("LOG_MODE", "0644", "log.mode", 420),
        ("LOG_LOGGERS", "a: DEBUG, b.c: INFO", "log.loggers", ["a": "DEBUG", "b.c": "INFO"]),
        ("LOG_FORMAT", "%(message)s", "log.format", "%(message)s"),
        ("RESTAPI_LISTEN", "h:1", "restapi.listen", "h:1"),
        ("RESTAPI_USERNAME", "u", "restapi.authentication.username", "u"),
        ("RESTAPI_ALLOWLIST", "a,b", "restapi.allowlist", ["a", "b"]),
        ("RESTAPI_ALLOWLIST_INCLUDE_MEMBERS", "on", "restapi.allowlist_include_members", true),
        ("RESTAPI_HTTP_EXTRA_HEADERS", "{X: y}", "restapi.http_extra_headers", ["X": "y"]),
        ("RESTAPI_REQUEST_QUEUE_SIZE", "7", "restapi.request_queue_size", 7),
        ("CTL_INSECURE", "off", "ctl.insecure", false),
        ("POSTGRESQL_DATA_DIR", "/d", "postgresql.data_dir", "/d"),
        ("POSTGRESQL_BIN_PG_CTL", "pg_ctl15", "postgresql.bin_name.pg_ctl", "pg_ctl15"),
        ("SUPERUSER_PASSWORD", "123", "postgresql.authentication.superuser.password", "123"),
        ("REWIND_SSLMODE", "require", "postgresql.authentication.rewind.sslmode", "require"),
        ("ETCD3_HOST", "h:1", "etcd3.host", "h:1"),
        ("ETCD3_HOSTS", "'h:1','i:2'", "etcd3.hosts", ["h:1", "i:2"]),
        ("ETCD3_PORT", "5", "etcd3.port", 5),
        ("ETCD3_USE_PROXIES", "yes", "etcd3.use_proxies", true),
        ("EMBEDDED_PATH", "/x", "embedded.path", "/x"),
        ("CONSUL_CHECKS", "a", "consul.checks", ["a"]),
        ("KUBERNETES_LABELS", "a: b", "kubernetes.labels", ["a": "b"]),
        ("CITUS_GROUP", "1", "citus.group", 1),
        ("RAFT_SELF_ADDR", "h:1", "raft.self_addr", "h:1"),
    ]

    @Test(arguments: table)
    func `a variable means a setting`(name: String, text: String, path: String, value: JSON) {
        let reader = EnvironmentReader(["PATRONI_" + name: text, "UNRELATED": "x"])
        #expect(reader.settingsTree.value(path) == value, "\(reader.settingsTree.text())")
        #expect(reader.warnings.isEmpty)
    }

    @Test(arguments: ["NAME", "WHATEVER", "CITUS_HOST", "ETCD3_USERNAME", "ETCD3_PASSWORD"])
    func `some variables mean nothing alone`(name: String) {
        #expect(EnvironmentReader(["PATRONI_" + name: name == "NAME" ? "" : "x"]).settingsTree.isEmpty)
    }

    @Test func `etcd's login counts beside another variable of the section`() {
        let reader = EnvironmentReader([
            "PATRONI_ETCD3_HOST": "h", "PATRONI_ETCD3_USERNAME": "u", "PATRONI_ETCD3_PASSWORD": "p",
        ])
        #expect(reader.settingsTree == ["etcd3": ["host": "h", "username": "u", "password": "p"]])
    }

    /// As a password from a Secret does.
    @Test func `a part of a login stands in the file, the rest in a variable`() throws {
        let variables = ["PATRONI_ETCD3_PASSWORD": "p", "PATRONI_ETCD_USERNAME": "u"]
        func login(_ file: String) throws -> Credentials? {
            let values = try tree(file)
            let merged = values.patched(with: EnvironmentReader(variables, beside: values).settingsTree)
            switch try DCSSettings(tree: merged) {
            case .etcd(let settings), .etcd3(let settings): return settings.credentials
            default: return nil
            }
        }
        #expect(try login("etcd3: {host: h, username: root}") == Credentials(username: "root", password: "p"))
        #expect(try login("etcd3: {url: 'http://root@h:1'}") == Credentials(username: "root", password: "p"))
        #expect(try login("etcd: {host: h, password: q}") == Credentials(username: "u", password: "q"))
        #expect(EnvironmentReader(variables, beside: ["consul": ["host": "h"]]).settingsTree.isEmpty)
    }

    @Test func `the newer spelling wins`() {
        let reader = EnvironmentReader(["PATRONI_LOGLEVEL": "INFO", "PATRONI_LOG_LEVEL": "ERROR"])
        #expect(reader.settingsTree == ["log": ["level": "ERROR"]])
    }

    @Test(arguments: [
        ("RESTAPI_HTTP_EXTRA_HEADERS", "[a"), ("LOG_LOGGERS", "a: [b"), ("ETCD3_PORT", "x"), ("CTL_INSECURE", "maybe"),
    ])
    func `what can't be read is ignored and named`(name: String, text: String) {
        let reader = EnvironmentReader(["PATRONI_" + name: text])
        #expect(reader.settingsTree.isEmpty)
        #expect(reader.warnings.count == 1)
        #expect(reader.warnings.first?.contains("PATRONI_" + name) == true)
    }

    @Test(arguments: [
        ("\"demo\"", "quotes"), ("demo\r", "a trailing newline"), ("demo ", "trailing whitespace"),
        ("demo # ours", "a comment"),
    ])
    func `what a file of variables leaves in a value is named`(text: String, words: String) {
        let reader = EnvironmentReader(["PATRONI_SCOPE": text, "PATRONI_SUPERUSER_PASSWORD": "a #b "])
        #expect(reader.settingsTree["scope"] == .string(text))
        #expect(
            reader.warnings.count == 1
                && reader.warnings[0].contains("environment variable \"PATRONI_SCOPE\" includes \(words),"))
    }

    @Test func `a misspelt variable is named, a script's is not`() {
        let reader = EnvironmentReader([
            "PATRONI_RESTAPI_ALOWLIST": "h", "PATRONI_BUCKET": "b", "PATRONI_PORT": "tcp://h:1",
        ])
        #expect(
            reader.warnings == [
                """
                unrecognized environment variable "PATRONI_RESTAPI_ALOWLIST" is ignored. HINT: Did you mean \
                "PATRONI_RESTAPI_ALLOWLIST"?
                """
            ])
    }

    @Test func `a setting that has no variable is named with its place`() {
        let reader = EnvironmentReader(["PATRONI_TAGS": "{nofailover: true}", "PATRONI_TTL": "20"])
        #expect(
            reader.warnings == [
                """
                unrecognized environment variable "PATRONI_TAGS" is ignored. HINT: Set "tags" in the local \
                configuration file.
                """,
                """
                unrecognized environment variable "PATRONI_TTL" is ignored. HINT: Set "ttl" in the dynamic \
                configuration with "patronictl edit-config".
                """,
            ])
    }

    @Test func `what Patroni reads is taken from the scripts, what it doesn't know is left to them`() {
        let taken = [
            "CONFIGURATION", "SUPERUSER_PASSWORD", "RESTAPI_PASSWORD", "ETCD_PASSWORD", "ETCD3_USERNAME",
            "RAFT_PASSWORD",
            "CONSUL_TOKEN", "ZOOKEEPER_AUTH_DATA", "CITUS_HOST", "KUBERNETES_LABELS", "FOO_HOST", "NAME",
        ]
        for name in taken { #expect(EnvironmentReader.isAgentVariable("PATRONI_" + name), "\(name)") }
        for name in ["PATRONI_BACKUP_BUCKET", "PATRONI_", "PATH", "KUBERNETES_SERVICE_HOST"] {
            #expect(!EnvironmentReader.isAgentVariable(name), "\(name)")
        }
    }

    @Test func `every variable belongs to one setting`() {
        let names = Schema.localSettings.flatMap(\.environmentVariables)
        #expect(Set(names).count == names.count)
    }

    @Test func `every setting is declared once`() {
        #expect(Set(Schema.localSettings.map(\.path)).count == Schema.localSettings.count)
        #expect(Set(Schema.dynamicSettings.map(\.path)).count == Schema.dynamicSettings.count)
    }

    @Test func `defaults pass their own checks`() {
        for setting in Schema.localSettings + Schema.dynamicSettings {
            if let value = setting.defaultValue {
                #expect(setting.validationError(for: value) == nil, "\(setting.path)")
            }
        }
    }
}
