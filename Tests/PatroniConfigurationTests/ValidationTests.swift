// `patroni --validate-config`, as far as the text alone tells. Compared with Patroni itself: `SameComplaints` among the
// integration tests.
// Facts: CFG-296, CFG-298, CFG-299, CFG-303, CFG-304, CFG-305.

import PatroniSupport
import Testing

@testable import PatroniConfiguration

@Suite("Validation") struct ValidationTests {
    static let valid = """
        {name: a, scope: s, restapi: {listen: '10.0.0.1:8008', connect_address: '10.0.0.1:8008'}, etcd3: {host: 'e:2379'},
         postgresql: {listen: '10.0.0.1:5432', connect_address: '10.0.0.1:5432', data_dir: /d,
                      authentication: {replication: {username: r}, superuser: {username: s}}}}
        """

    private func complaints(_ patch: String) throws -> [String] {
        ConfigurationValidation(try tree(Self.valid).patched(with: try tree(patch))).issues.map(\.description)
    }

    @Test func `what has to be there is missed, each table once`() throws {
        #expect(try complaints("{}") == [])
        #expect(
            ConfigurationValidation(["name": "a", "postgresql": ["authentication": ["superuser": [:]]]]).issues.map(
                \.description)
                == [
                    "scope  is not defined.", "consul  is not defined.", "etcd  is not defined.",
                    "etcd3  is not defined.", "exhibitor  is not defined.", "kubernetes  is not defined.",
                    "raft  is not defined.", "zookeeper  is not defined.", "restapi  is not defined.",
                    "postgresql.listen  is not defined.", "postgresql.connect_address  is not defined.",
                    "postgresql.data_dir  is not defined.", "postgresql.authentication.replication  is not defined.",
                    "postgresql.authentication.superuser.username  is not defined.",
                ])
        #expect(try complaints("{bootstrap: {initdb: [data-checksums]}}") == ["bootstrap.dcs  is not defined."])
    }

    @Test(arguments: [
        ("{log: {level: info}}", "log.level info didn't pass validation: Wrong value"),
        ("{ctl: {insecure: 'on'}}", "ctl.insecure on is not a boolean"),
        ("{restapi: 5}", "restapi 5 is not a dictionary"),
        ("{restapi: {allowlist: [a, 5]}}", "restapi.allowlist.1 5 is not a string"),
        ("{postgresql: {pg_hba: []}}", "postgresql.pg_hba [] is an empty list"),
        ("{postgresql: {authentication: {superuser: {password: 5}}}}", "*** is not a string"),
        ("{bootstrap: {dcs: {ttl: '19'}}}", "bootstrap.dcs.ttl 19 didn't pass validation: Wrong value"),
        (
            "{bootstrap: {dcs: {postgresql: {parameters: {max_connections: 0}}}}}",
            "bootstrap.dcs.postgresql.parameters.max_connections 0 didn't pass validation: Wrong value"
        ),
        (
            "{bootstrap: {dcs: {synchronous_mode: some}}}",
            "bootstrap.dcs.synchronous_mode some didn't pass validation: invalid value for synchronous_mode"
        ),
        (
            "{tags: {nofailover: true, failover_priority: 0}}",
            "tags  Multiple of ('nofailover', 'failover_priority') provided"
        ),
        ("{tags: {nosync: 5}}", "tags.nosync 5 is not a boolean"),
    ])
    func `a wrong value is told with its path`(patch: String, line: String) throws {
        let found = try complaints(patch)
        #expect(found.count == 1 && found[0].hasSuffix(line), "\(found)")
    }

    @Test(arguments: [
        "{bootstrap: {dcs: {synchronous_mode: quorum}}}", "{bootstrap: {dcs: {synchronous_mode: 'on'}}}",
        "{nobody: knows, restapi: {this: 5}}", "{bootstrap: {dcs: {member_slots_ttl: 30min}}}",
    ])
    func `what Patroni lets pass is not complained about`(patch: String) throws {
        #expect(try complaints(patch) == [])
    }

    @Test func `members on one machine may call each other by its loopback`() throws {
        let local = "{restapi: {connect_address: 'localhost:8008'}"
        #expect(try complaints(local + "}").count == 1)
        #expect(try complaints(local + ", etcd3: null, embedded: {path: /s}}") == [])
    }

    @Test func `edit-config has the same doubts`() throws {
        let values = try tree("{standby_cluster: {primary_slot_name: x}, ttl: 10, postgresql: {pg_hba: []}}")
        let doubts = DynamicSettings.newWarnings(values, replacing: [:])
        #expect(doubts.contains("standby_cluster.host  is not defined."), "\(doubts)")
        #expect(doubts.contains("postgresql.pg_hba [] is an empty list"), "\(doubts)")
        #expect(doubts.count { $0.hasPrefix("ttl") } == 1, "\(doubts)")
        #expect(DynamicSettings.newWarnings(values, replacing: values) == [])
    }

    @Test func `a warning about a similar name does not hide a finding`() throws {
        let values = try tree("{standby_cluster: {primary_slot_name: x}, slots: {ghost: logical}}")
        let warnings = DynamicSettings.newWarnings(values, replacing: [:])
        #expect(warnings.contains("standby_cluster.host  is not defined."), "\(warnings)")
    }

    @Test(arguments: [
        (
            "{slots: {a: {type: Logical, database: d, plugin: p}}}",
            "invalid value \"Logical\" for setting \"slots.a.type\""
        ),
        ("{slots: {a: logical}}", "\"slots.a\": expected a mapping"),
        (
            "{slots: {a: {type: logical, database: d}}}",
            "\"slots.a\": a logical slot requires \"database\" and \"plugin\""
        ),
        ("{postgresql: {parameters: {work_mem: 16 mb}}}", "Did you mean \"16MB\"?"),
        ("{postgresql: {parameters: {checkpoint_timeout: 5Min}}}", "Did you mean \"5min\"?"),
    ])
    func `edit-config names what members would leave out`(text: String, complaint: String) throws {
        let doubts = DynamicSettings.newWarnings(try tree(text), replacing: [:])
        #expect(doubts.count == 1 && doubts[0].contains(complaint), "\(doubts)")
    }

    @Test(arguments: [
        "{slots: {a: {type: physical}, b: null, c: {database: d, plugin: p}}}",
        "{postgresql: {parameters: {work_mem: 16MB, log_rotation_age: 1d, random_page_cost: '1.1', DateStyle: 'iso, mdy'}}}",
    ])
    func `and lets pass what they take`(text: String) throws {
        #expect(DynamicSettings.newWarnings(try tree(text), replacing: [:]) == [])
    }
}
