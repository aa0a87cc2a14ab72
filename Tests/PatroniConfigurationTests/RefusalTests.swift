// What would leave a door open, or make an empty cluster of a backup, is refused before anything begins.

import PatroniSupport
import Testing

@testable import PatroniConfiguration

@Suite struct RefusalTests {
    static let refused: [(String, String)] = [
        ("restapi: {authentication: {username: admin, password: '#FIXME'}}", "has no value other than #FIXME"),
        ("restapi: {authentication: {username: admin}}", "\"restapi.authentication.password\" has no value"),
        (
            "restapi: {authentication: {username: admin, password: null}}",
            "\"restapi.authentication.password\" has no value"
        ),
        (
            "restapi: {authentication: {username: admin, password: ''}}",
            "\"restapi.authentication.password\" has no value"
        ),
        (
            "restapi: {authentication: {username: admin, pasword: x}}",
            "\"restapi.authentication.password\" has no value"
        ),
        ("restapi: {authentication: {password: x}}", "\"restapi.authentication.username\" has no value"),
        (
            "restapi: {authentication: null}",
            "\"restapi.authentication.username\" and \"restapi.authentication.password\" have no"
        ),
        ("restapi: {auth: 'admin:'}", "\"restapi.authentication.password\" has no value"),
        ("ctl: {authentication: {username: admin}}", "\"ctl.authentication.password\" has no value"),
        (
            "restapi: {authentification: {username: a, password: b}}",
            "unrecognized setting \"restapi.authentification\""
        ),
        ("restapi: {alowlist: [10.0.0.0/8]}", "unrecognized setting \"restapi.alowlist\""),
        ("restapi: {verify_client: required}", "\"restapi.certfile\" is not set"),
        ("bootstrap: {method: pgbackrest}", "\"bootstrap.pgbackrest.command\" is not set"),
        ("bootstrap: {method: pgbackrest, pgbackrest: {command: null}}", "\"bootstrap.pgbackrest.command\" is not set"),
        (
            "bootstrap: {method: pgbackrest, pgbackrest: {no_params: true}}",
            "\"bootstrap.pgbackrest.command\" is not set"
        ),
        ("{embedded: null, zookeeper: {hosts: h}, etcd: {}}", "conflicting DCS sections \"etcd\" and \"zookeeper\""),
        ("{embedded: null, zookeeper: {hosts: h, set_acls: {x: [EAT]}}}", "invalid ZooKeeper permission \"EAT\""),
        ("{embedded: null, zookeeper: {hosts: 'h:0'}}", "invalid value \"h:0\" for setting \"zookeeper.hosts\""),
        ("{embedded: null, exhibitor: {hosts: h}}", "\"exhibitor.hosts\" and \"exhibitor.port\" are both required"),
        ("citus: {group: 0}", "would compete for the same leader lock"),
        (
            "{embedded: null, etcd3: {host: h}, citus: {group: 1, database: ''}}",
            "would compete for the same leader lock"
        ),
        ("citus: {group: -1, database: c}", "invalid value \"-1\" for setting \"citus.group\""),
        (
            "{embedded: null, kubernetes: {labels: {a: b}}, etcd3: {}}",
            "conflicting DCS sections \"etcd3\" and \"kubernetes\""
        ),
        ("watchdog: {mode: required, driver: ipmi}", "unrecognized value \"ipmi\" for setting \"watchdog.driver\""),
    ]

    @Test(arguments: refused)
    func `a door that would stay open is a problem with a way out`(patch: String, words: String) throws {
        // Nulls count here, so nothing is merged: the sections are laid side by side.
        var local = try tree(minimal)
        for (key, value) in try tree(patch).pairs {
            var section = local[key]?.object ?? [:]
            for (name, inner) in value.object?.pairs ?? [] { section[name] = inner }
            local[key] = value.isNull ? .null : .object(section)
        }
        do throws(ConfigurationError) {
            _ = try AgentConfiguration(local: local)
            Issue.record("accepted")
        } catch {
            #expect(error.problems.count == 1 && error.problems[0].contains(words), "\(error)")
        }
    }

    @Test(arguments: [
        "restapi: {authentication: {username: a, password: 123}}", "restapi: {auth: 'a:b:c'}",
        "restapi: {verify_client: optional, allowlist: [10.0.0.1]}", "restapi: {verify_client: none}",
        "bootstrap: {method: x, x: {command: restore}}", "bootstrap: {method: initdb}", "citus: {group: null}",
        "fencer: {mode: off}", "watchdog: {mode: off}", "watchdog: {mode: required}", "watchdog: {driver: ipmi}",
        "{consul: {host: h}}",
    ])
    func `what is whole is accepted`(patch: String) throws {
        #expect(try problems(patch) == [])
    }

    @Test func `the API's login may stand in one text, as Patroni's own server reads it`() throws {
        let local = try tree(minimal).patched(with: try tree("{restapi: {auth: 'admin:a:b'}, ctl: {auth: 'me:x'}}"))
        let agent = try AgentConfiguration(local: local)
        #expect(agent.restAPI.credentials == Credentials(username: "admin", password: "a:b"))
        #expect(agent.apiClient.credentials == Credentials(username: "me", password: "x"))
        #expect(try PatronictlConfiguration(local: local).apiClient.credentials?.username == "me")
    }

    @Test func `patronictl refuses half a login and half a group`() throws {
        let half = try tree("{embedded: {path: x}, restapi: {authentication: {username: a}}}")
        #expect(throws: ConfigurationError.self) { try PatronictlConfiguration(local: half) }
        let groups = try tree("{etcd3: {host: h}, citus: {group: 1}}")
        #expect(throws: ConfigurationError.self) { try PatronictlConfiguration(local: groups) }
    }

    @Test(arguments: [
        ("{}", true), ("restapi: {allowlist: []}", true), ("restapi: {allowlist: [h]}", false),
        ("restapi: {authentication: {username: a, password: b}}", false),
        ("restapi: {allowlist_include_members: true}", false), ("restapi: {certfile: c}", true),
        ("restapi: {certfile: c, verify_client: optional}", false),
    ])
    func `an API that asks nobody who they are is known as such`(patch: String, isOpen: Bool) throws {
        let local = try tree(minimal).patched(with: try tree(patch))
        #expect(try AgentConfiguration(local: local).restAPI.hasNoAccessControl == isOpen)
    }
}
