// Local configuration: files, environment, checks.
// Facts: CFG-029, CFG-031, CFG-034, CFG-094, CFG-113, CFG-134, CFG-135, CFG-136, CFG-137, CFG-138, CFG-139, CFG-142,
// HA-381, TOOL-074.

import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import SystemPackage
import Testing

@testable import PatroniConfiguration

let minimal = """
    scope: orders
    name: one
    restapi: {listen: '127.0.0.1:8008'}
    embedded: {path: /tmp/store}
    postgresql:
      listen: 127.0.0.1:5432
      data_dir: data/one
      authentication:
        replication: {username: streamer, password: 1234}
    """

func tree(_ text: String) throws -> JSONObject { try #require(try YAML.parse(text).object) }

/// The problems that the agent finds in `minimal` with `patch` laid over it.
func problems(_ patch: String) throws -> [String] {
    do {
        _ = try AgentConfiguration(local: try tree(minimal).patched(with: try tree(patch)))
        return []
    } catch let error as ConfigurationError {
        return error.problems
    }
}

@Suite struct LoadingTests {
    private static let annotatedFile = """
        # Second node of the billing database.
        name: billing-b
        scope: billing

        etcd:
            host: 192.0.2.10:2379  # in the same rack

        tags:
          nosync: false
          nofailover: false

        postgresql:
          data_dir: /srv/billing/data
          listen: 192.0.2.22:6432
          connect_address: 192.0.2.22:6432
          parameters:
             log_line_prefix: '%m [%p] '
        #    log_statement: ddl
          authentication:
            # Rotated every quarter.
            superuser:
              username: dba
              password: amber-kettle
            rewind:
              username: rewinder
              password: slate-lantern
            replication:
              username: streamer
              password: olive-compass

        restapi:
          listen: 0.0.0.0:8108
          connect_address: 192.0.2.22:8108

        bootstrap:
          initdb:
          - no-instructions  # a flag
          - locale: C.UTF-8
          dcs:
            loop_wait: 5
            retry_timeout: 15
            ttl: 45
            maximum_lag_on_failover: 65536
            postgresql:
              parameters:
              pg_hba:
              - hostssl billing clerk 192.0.2.0/24 scram-sha-256
              # Only the database nodes replicate.
              - hostssl replication streamer 192.0.2.16/28 scram-sha-256
              use_pg_rewind: true
        """

    @Test func `a complete file with comments and uneven indentation is loaded`() throws {
        let local = try tree(Self.annotatedFile)
        let loaded = try EffectiveConfiguration(local: local, dynamic: try #require(local["bootstrap"]?["dcs"]?.object))
        let agent = loaded.agent
        #expect(agent.scope == "billing" && agent.name == "billing-b" && agent.namespace == "service")
        #expect(agent.restAPI.apiURL == "http://192.0.2.22:8108/patroni")
        #expect(agent.dcs == .etcd(Etcd3Settings(endpoints: [Endpoint(host: "192.0.2.10", port: 2379)])))
        #expect(
            agent.bootstrap?.initdbOptions == [
                CommandLineToolOption("no-instructions"), CommandLineToolOption("locale", "C.UTF-8"),
            ])
        #expect(agent.postgres.rewind?.username == "rewinder")
        #expect(agent.postgres.parameters == ["log_line_prefix": "%m [%p] "])
        #expect(
            agent.postgres.hbaLines == [
                "hostssl billing clerk 192.0.2.0/24 scram-sha-256",
                "hostssl replication streamer 192.0.2.16/28 scram-sha-256",
            ])
        #expect(agent.postgres.agentControlledParameters["max_connections"] == 100)
        #expect(loaded.cluster.usePgRewind)
        #expect(loaded.warnings.isEmpty && agent.tagWarnings.isEmpty)
    }

    private static let stores = "embedded, consul, etcd, etcd3, exhibitor, kubernetes, zookeeper"

    @Test(arguments: [
        ("scope: null", "required setting \"scope\" is missing: Name of the cluster."),
        (
            "restapi: {listen: 'localhost:99999'}",
            """
            invalid value "localhost:99999" for setting "restapi.listen": expected host:port, with a port from 1 to \
            65535
            """
        ),
        (
            "log: {level: CHATTY}",
            """
            invalid value "CHATTY" for setting "log.level": expected one of DEBUG, INFO, WARN, WARNING, ERROR, FATAL, \
            CRITICAL
            """
        ),
        (
            "postgresql: {use_unix_socket: perhaps}",
            """
            invalid value "perhaps" for setting "postgresql.use_unix_socket": expected a boolean (true/false, on/off, \
            yes/no or 1/0)
            """
        ),
        ("restapi: [1]", "invalid value \"[1]\" for setting \"restapi\": expected a mapping"),
        (
            "log: {mode: 644}", "invalid value \"644\" for setting \"log.mode\": expected an integer from 0 to 511"
        ),
        (
            "postgresql: {pg_hba: 'host all'}",
            "invalid value \"host all\" for setting \"postgresql.pg_hba\": expected a list of strings"
        ),
        (
            "bootstrap: {dcs: {ttl: soon}}",
            "invalid value \"soon\" for setting \"bootstrap.dcs.ttl\": expected an integer (in seconds)"
        ),
        (
            "bootstrap: {initdb: [pgdata]}",
            "option \"pgdata\" is not allowed in setting \"bootstrap.initdb\": the agent controls this option"
        ),
        (
            "{embedded: null, raft: {self_addr: here}}",
            """
            DCS type "raft" is not supported: expected one of \(stores). HINT: Use "embedded" if all members run on \
            one host. See docs/migration.md for how to move a cluster to another DCS.
            """
        ),
        (
            "embedded: null",
            "no DCS is configured: expected one of the sections \(stores)"
        ),
    ])
    func `a wrong value is one line that names key, value and what is allowed`(patch: String, line: String) throws {
        let found = try problems(patch)
        #expect(found.contains(line), "\(found)")
    }

    @Test func `a password never stands in a message`() throws {
        let lines = try problems("postgresql: {authentication: {superuser: {password: [s3cret]}}}")
        #expect(
            lines == ["invalid value for setting \"postgresql.authentication.superuser.password\": expected a string"])
    }

    @Test func `numbers are taken as texts where a text is wanted`() throws {
        let agent = try AgentConfiguration(local: try tree(minimal))
        #expect(agent.postgres.replication.password == "1234")
    }

    @Test(arguments: [
        ("data/pg", "/w/x/data/pg"), ("./pg", "/w/x/pg"), ("../pg", "/w/pg"), ("../../../pg", "/pg"), ("/pg", "/pg"),
        ("~/pg", "/home/x/pg"), ("/srv/pg/", "/srv/pg"), ("//srv//pg/./", "/srv/pg"), ("~/pg/", "/home/x/pg"),
        ("./a/./pg//", "/w/x/a/pg"), ("/srv/link/../pg", "/srv/link/../pg"), (".", "/w/x"),
        ("~/../pg", "/home/x/../pg"),
    ])
    func `directories are made absolute and are normalized`(written: String, path: String) throws {
        let local = try tree(minimal).patched(with: [
            "postgresql": ["data_dir": .string(written), "bin_dir": .string(written)]
        ])
        let place = PathResolutionContext(homeDirectory: "/home/x", workingDirectory: "/w/x")
        let postgres = try AgentConfiguration(local: local, at: place).postgres
        #expect(postgres.dataDirectory.string == path)
        #expect(postgres.configDirectory.string == path)
        #expect(postgres.binDirectory.string == path)
    }

    @Test func `defaults are Patroni's`() throws {
        let place = PathResolutionContext(homeDirectory: "/home/x", workingDirectory: "/w")
        let agent = try AgentConfiguration(local: try tree(minimal), at: place)
        #expect(agent.postgres.passfile == "/home/x/pgpass")
        #expect(agent.postgres.startTimeout == .seconds(60))
        #expect(agent.postgres.replicaCreationMethods == ["basebackup"])
        #expect(agent.bootstrap == nil)
        #expect(agent.log.options.level == "INFO")
        #expect(agent.restAPI.connectAddress == agent.restAPI.listen)
    }

    @Test(arguments: [
        ("{nofailover: true, failover_priority: 1}", "nofailover: True and failover_priority: 1", "nofailover: True"),
        (
            "{nofailover: false, failover_priority: 0}", "nofailover: False and failover_priority: 0",
            "nofailover: False"
        ),
        ("{nosync: true, sync_priority: '2'}", "nosync: True and sync_priority: 2", "nosync: True"),
    ])
    func `contradicting tags are warned about`(tags: String, conflict: String, winner: String) throws {
        let local = try tree(minimal).patched(with: try tree("tags: \(tags)"))
        #expect(
            try AgentConfiguration(local: local).tagWarnings == [
                "Conflicting configuration between \(conflict). Defaulting to \(winner)"
            ])
    }

    @Test func `tags that agree are not`() throws {
        for tags in ["{nofailover: true, failover_priority: 0}", "{nosync: false, sync_priority: 3}", "{nosync: true}"]
        {
            let local = try tree(minimal).patched(with: try tree("tags: \(tags)"))
            #expect(try AgentConfiguration(local: local).tagWarnings.isEmpty)
        }
    }

    @Test(arguments: [
        ("{host: 'h:1'}", [Endpoint(host: "h", port: 1)], false, false),
        ("{host: h, port: 7}", [Endpoint(host: "h", port: 7)], false, false),
        (
            "{hosts: 'a,b:3', protocol: https}", [Endpoint(host: "a", port: 2379), Endpoint(host: "b", port: 3)], true,
            false
        ),
        ("{hosts: ['a', '[::1]:4']}", [Endpoint(host: "a", port: 2379), Endpoint(host: "::1", port: 4)], false, false),
        ("{url: 'https://u:p@h:5/'}", [Endpoint(host: "h", port: 5)], true, false),
        ("{proxy: 'http://h'}", [Endpoint(host: "h", port: 2379)], false, true),
    ])
    func `etcd's servers can be named in several ways`(
        section: String, endpoints: [Endpoint], tls: Bool, fixed: Bool
    ) throws {
        guard case .etcd3(let settings) = try DCSSettings(tree: try tree("etcd3: \(section)")) else {
            Issue.record("not etcd3")
            return
        }
        #expect(settings.endpoints == endpoints)
        #expect(settings.usesTLS == tls)
        #expect(settings.usesOnlyConfiguredEndpoints == fixed)
    }

    @Test(arguments: ["0.0.0.0:5433", "'*:5433'"])
    func `a wildcard is no address for others`(listen: String) throws {
        let local = try tree(minimal).patched(with: try tree("postgresql: {listen: \(listen)}"))
        let postgres = try AgentConfiguration(local: local).postgres
        #expect(postgres.connectAddress == Endpoint(host: "localhost", port: 5433))
    }

    @Test func `old forms are understood`() throws {
        let local = try tree(
            """
            scope: old
            restapi: {listen: 'localhost:8008'}
            etcd3: {host: localhost}
            postgresql:
              name: ancient
              listen: 127.0.0.1
              data_dir: d
              replication: {username: rep}
              pg_rewind: {username: su}
            """)
        let effective = try EffectiveConfiguration(local: local, dynamic: [:])
        #expect(effective.agent.name == "ancient")
        #expect(effective.agent.postgres.superuser.username == "su")
        #expect(effective.agent.postgres.replication.username == "rep")
        #expect(effective.cluster.usePgRewind)
    }
}
