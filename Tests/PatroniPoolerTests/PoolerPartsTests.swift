// The controller's settings, its list of faulty versions, and its detection of locked-out clients.

import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage
import Testing

@testable import PatroniPooler

@Suite struct PoolerPartsTests {
    @Test(arguments: [
        "server-ca = /etc/passwd", "server_ca = \"/etc/passwd\"", "ca = /etc/passwd # ours", "ca = /none",
    ])
    func `a mistake in the name of a CA is an error`(line: String) {
        #expect(throws: ConfigurationError.self) {
            try PoolerSettings("[pooler]\n\(line)", source: "").authorityFiles()
        }
    }

    @Test func `server_ca is optional beside ca`() throws {
        let settings = try PoolerSettings("[pooler]\nca = /etc/passwd\nserver_ca = /none", source: "")
        #expect(try settings.authorityFiles() == ["/etc/passwd"])
    }

    @Test(
        arguments: [
            (["address": "10.0.0.0", "netmask": "255.255.255.240"], "host all all 10.0.0.0/28 scram-sha-256\n"),
            (
                ["address": "samehost", "users": ["a\"b", "all"]],
                "host all \"a\"\"b\",\"all\" 10.1.0.5/32 scram-sha-256\n"
            ),
            (["address": "samenet", "admits": false], "host all all 10.1.0.0/24 reject\n"),
            (["address": "app"], "host all all 10.1.0.5/32 scram-sha-256\n"), (["address": ".example.com"], ""),
            (["address": "all", "databases": []], ""),
            (
                ["address": ".example.com", "admits": false],
                "host all all 0.0.0.0/0 reject\nhost all all ::/0 reject\n"
            ),
            (["type": .null], ""),
        ] as [(JSONObject, String)])
    func `a rule admits no client that PostgreSQL rejects`(fields: JSONObject, expected: String) throws {
        let rule = JSONObject([("type", "host"), ("admits", true)]).patched(with: fields)
        let interface = InterfaceAddress(
            interface: "eth0", address: try #require(IPAddress("10.1.0.5")), prefixLength: 24)
        #expect(
            ClientRules.text(
                of: [.object(rule)], interfaces: [interface], addressesByHostName: ["app": [interface.address]])
                == expected)
    }

    @Test func `a revoked role keeps a line with another secret, until it returns`() {
        let both = ["app": "first", "a \" b": "second"]
        let original = UserList.text(secrets: both, previous: "")
        let revoked = UserList.text(secrets: ["app": "first"], previous: original)
        #expect(revoked.contains(#""a "" b" "SCRAM-SHA-256$"#) && !revoked.contains("second"))
        #expect(UserList.text(secrets: ["app": "first"], previous: revoked) == revoked)
        #expect(UserList.text(secrets: both, previous: revoked) == original)
    }

    @Test func `a password is read from the user list`() {
        let text = UserList.text(secrets: ["a": "other", "a b": "it is \"so\""], previous: "")
        #expect(UserList.secret(of: "a b", in: text) == "it is \"so\"" && UserList.secret(of: "b", in: text) == nil)
    }

    @Test func `short-lived roles do not grow the user list without a limit`() {
        var text = ""
        for round in 0..<10 {
            let roles = Dictionary(uniqueKeysWithValues: (0..<300).map { ("role\(round)-\($0)", "secret") })
            text = UserList.text(secrets: roles, previous: text)
        }
        #expect(text.split(separator: "\n").count == 1600 && text.contains("role8-299"))
    }

    @Test(arguments: ["\n", "\r\n"]) func `the syntax of earlier releases is accepted`(newline: String) throws {
        let lines = [
            "\u{FEFF}; comment", "[other]", "port = 1", "[pooler]", "Port: 8010   ; comment", "members = a b", "   c",
            "# d",
            "ca =", "socket = /run/a;b",
        ]
        let settings = try PoolerSettings(lines.joined(separator: newline), source: "pooler.ini")
        #expect(settings.port == 8010 && settings.memberHosts == ["a", "b", "c"] && settings.caFile == nil)
        #expect(settings.consoleSocket == "/run/a;b")
    }

    @Test(arguments: ["", "[pooler]\nport = 80 10", "[pooler]\nlimit = -1", "[pooler]\nport"])
    func `invalid settings are refused`(text: String) {
        #expect(throws: ConfigurationError.self) { try PoolerSettings(text, source: "pooler.ini") }
    }

    @Test(arguments: [
        ("PgBouncer 1.25.1\nlibevent 2.1.12", true), ("PgBouncer 1.25.10", false), ("PgBouncer 1.18.0", false),
    ])
    func `a faulty version is recognized`(version: String, isFaulty: Bool) {
        #expect((PgBouncer.knownFault(ofVersion: version) != nil) == isFaulty)
    }

    @Test func `only a role that cannot log in again is locked out`() {
        let waiting = [["user": "app", "cl_waiting": "1", "sv_active": "0", "maxwait": "3"]]
        let busy = [["user": "app", "cl_waiting": "1", "sv_active": "1", "maxwait": "3"]]
        func server(_ pid: String) -> [Console.Row] { [["user": "app", "state": "active", "remote_pid": pid]] }
        var passwords = ChangedPasswords()
        passwords.record(["app"])
        #expect(passwords.update(pools: busy, servers: server("1")) == nil)
        #expect(passwords.update(pools: waiting, servers: []) == 3)
        #expect(passwords.update(pools: busy, servers: server("2")) == nil)
        #expect(passwords.isEmpty)
    }
}
