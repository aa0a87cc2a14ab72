// Settings without effect are named, and nothing else is.

import PatroniSupport
import Testing

@testable import PatroniConfiguration

@Suite struct IgnoredSettingsTests {
    static let inFile: [(String, [String])] = [
        ("loop_wiat: 5", ["unrecognized setting \"loop_wiat\" is ignored. HINT: Did you mean \"loop_wait\"?"]),
        (
            "loop_wait: 5",
            [
                """
                setting "loop_wait" is ignored in the local configuration. HINT: Set it in the dynamic configuration \
                with "patronictl edit-config".
                """
            ]
        ),
        (
            "postgresql: {use_slots: false}",
            [
                """
                setting "postgresql.use_slots" is ignored in the local configuration. HINT: Set it in the dynamic \
                configuration with "patronictl edit-config".
                """
            ]
        ),
        (
            "postgresql: {paramters: {work_mem: 1MB}, authentication: {superuser: {pasword: x}}}",
            [
                """
                unrecognized setting "postgresql.authentication.superuser.pasword" is ignored. HINT: Did you mean \
                "password"?
                """,
                "unrecognized setting \"postgresql.paramters\" is ignored. HINT: Did you mean \"parameters\"?",
            ]
        ),
        (
            "restapi: {certfiel: c}",
            ["unrecognized setting \"restapi.certfiel\" is ignored. HINT: Did you mean \"certfile\"?"]
        ),
        ("something_else: 1", ["unrecognized setting \"something_else\" is ignored"]),
        ("etcd3: {host: h}", ["more than one DCS is configured: using \"embedded\" and ignoring \"etcd3\""]),
        (
            "watchdog: {mode: sometimes}",
            [
                """
                the watchdog is disabled: invalid value "sometimes" for setting "watchdog.mode": expected off, \
                automatic or required
                """
            ]
        ),
        (
            "watchdog: {driver: ipmi, safety_margn: 3}",
            [
                "unrecognized setting \"watchdog.safety_margn\" is ignored. HINT: Did you mean \"safety_margin\"?",
                "the watchdog is disabled: unrecognized value \"ipmi\" for setting \"watchdog.driver\"",
            ]
        ),
        (
            "postgresql: {parameters: {Shared_Bufers: 1GB, DateStyle: iso, pg_bufers: 1, my.work_mme: 1}}",
            [
                """
                unrecognized PostgreSQL parameter "Shared_Bufers" in "postgresql.parameters". HINT: Did you mean \
                "shared_buffers"?
                """
            ]
        ),
        (
            "postgresql: {rewind: [debug], parameters_replica: {port: 1}}",
            ["Role-based config attempted to override protected parameter 'port', ignoring"]
        ),
    ]

    @Test(arguments: inFile)
    func `a setting without effect in the file is one line`(patch: String, lines: [String]) throws {
        let local = try tree(minimal).patched(with: try tree(patch))
        #expect(IgnoredSettings.warnings(inLocal: local, dynamic: [:]) == lines)
    }

    @Test(arguments: [
        "{}", "x-common: &c {a: 1}",
        "tags: {anything: goes, nofailover: false}", "watchdog: {mode: off}",
        "watchdog: {mode: auto, device: /dev/watchdog1, safety_margin: -1, driver: testing}",
        "postgresql: {parameters: {a.b: 1, wal_e: x}, create_replica_methods: [wal_e, basebackup], wal_e: {keep_data: 1}}",
        "postgresql: {wal_e: {command: x}, basebackup: [{max-rate: 1M}], callbacks: {on_stop: x}, bin_name: {initdb: i}}",
        "postgresql: {shared: {keep_data: 1}}",
        "bootstrap: {method: wal_e, wal_e: {command: x, recovery_conf: {a: b}}, dcs: {anything: 1}, initdb: [a: b]}",
        "log: {loggers: {a.b: DEBUG}, static_fields: {a: b}}", "kubernetes: null",
        "restapi: {http_extra_headers: {X: y}, auth: 'a:b', thread_pool_size: 5}",
    ])
    func `names that are the operator's own are no strangers`(patch: String) throws {
        let local = try tree(minimal).patched(with: try tree(patch))
        #expect(
            IgnoredSettings.warnings(inLocal: local, dynamic: ["postgresql": ["create_replica_methods": "shared"]])
                == [])
    }

    @Test(arguments: [
        ("loop_wiat: 5", ["unrecognized setting \"loop_wiat\" is ignored. HINT: Did you mean \"loop_wait\"?"]),
        (
            "postgresql: {listen: 'h:1'}",
            [
                """
                setting "postgresql.listen" is ignored in the dynamic configuration. HINT: Set it in the local \
                configuration file of each member.
                """
            ]
        ),
        (
            "{master_start_timeout: 1, slots: {a: {type: physical}}, permanent_slots: {b: null}, standby_cluster: {host: h}}",
            []
        ),
        ("postgresql: {bin_dir: /x, parameters: {a: 1}, my: {command: x}, use_slots: true}", []),
        ("ignore_slots: [{name: x}]", []),
    ])
    func `what the cluster shares is looked at in the same way`(text: String, lines: [String]) throws {
        #expect(IgnoredSettings.warnings(inDynamic: try tree(text)) == lines)
    }

    @Test func `valid local settings cause no warning`() throws {
        let text = """
            name: stock-c
            scope: stock
            tags: {clonefrom: true, failover_priority: 3, noloadbalance: true, nostream: false, sync_priority: 2}
            etcd: {host: 'gateway.example:23790', use_proxies: true}
            ctl: {cacert: /pki/root.crt, certfile: /pki/ctl.crt, insecure: false, keyfile: /pki/ctl.key}
            restapi:
              cafile: /pki/root.crt
              certfile: /pki/api.crt
              connect_address: stock-c.example:8443
              keyfile: /pki/api.key
              listen: 0.0.0.0:8443
            postgresql:
              authentication:
                replication: {username: streamer, password: olive-compass}
                rewind: {username: rewinder, password: slate-lantern}
                superuser: {username: dba, password: amber-kettle}
              basebackup: [{checkpoint: fast}, no-manifest]
              bin_dir: null
              config_dir: null
              connect_address: stock-c.example:6432
              data_dir: /srv/stock/data
              krbsrvname: stockdb
              listen: 0.0.0.0:6432
              parameters: {shared_buffers: 2GB, log_checkpoints: 'on'}
              pgpass: /srv/stock/passwords
              pre_promote: /opt/stock/check-fence
              proxy_address: pool.example:6543
            bootstrap:
              dcs: {ttl: 60}
              initdb: [no-instructions, {wal-segsize: '64'}]
              post_init: /opt/stock/create-schema
            """
        #expect(IgnoredSettings.warnings(inLocal: try tree(text), dynamic: [:]).isEmpty)
    }

    @Test func `valid dynamic settings cause no warning`() throws {
        let text = """
            loop_wait: 4
            maximum_lag_on_failover: 65536
            postgresql:
              parameters: null
              pg_hba: [hostssl stock picker 198.51.100.0/24 cert]
              recovery_conf: {restore_command: /opt/stock/fetch-wal %f %p}
              use_pg_rewind: false
              use_slots: false
            primary_start_timeout: 45
            retry_timeout: 20
            standby_cluster: {host: main-site.example, port: 6432, primary_slot_name: second_site}
            synchronous_mode: true
            ttl: 60
            """
        #expect(IgnoredSettings.warnings(inDynamic: try tree(text)).isEmpty)
    }
}
