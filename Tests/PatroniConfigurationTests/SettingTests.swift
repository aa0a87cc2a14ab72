// What single settings of Patroni's own files mean here, and what holds where they are missing.
// Facts: CFG-060, CFG-067, CFG-073, CFG-078, CFG-081, CFG-086, CFG-088, CFG-089, CFG-090, CFG-091, CFG-092, CFG-093, CFG-095,
// CFG-096, CFG-097, CFG-098, CFG-099, CFG-105, CFG-106, CFG-109, CFG-119, CFG-120, CFG-123, CFG-127, CFG-128, CFG-129, CFG-132,
// CFG-133, CFG-144, CFG-145, CFG-146, CFG-147, CFG-148, CFG-149, CFG-150, CFG-151, CFG-152, CFG-153, CFG-154, CFG-155, CFG-156,
// CFG-157, CFG-208, CFG-209, CFG-220, CFG-221, CFG-222, CFG-227, CFG-228, CFG-229, CFG-230, CFG-231, CFG-233.

import PatroniClusterModel
import PatroniSupport
import SystemPackage
import Testing

@testable import PatroniConfiguration

@Suite struct SettingTests {
    private func agent(_ patch: String, dynamic: String = "{}") throws -> AgentConfiguration {
        let local = try tree(minimal).patched(with: try tree(patch))
        return try AgentConfiguration(local: local, dynamic: try tree(dynamic))
    }

    @Test func `the REST API's`() throws {
        let plain = try agent("{}").restAPI
        #expect(plain.apiURL == "http://127.0.0.1:8008/patroni" && plain.serverTokens == "original")
        let api = try agent(
            """
            restapi:
              connect_address: 10.0.0.1:8009
              certfile: c
              ciphers: HIGH
              http_extra_headers: {X: a}
              https_extra_headers: {X: b}
              server_tokens: ProductOnly
            """
        ).restAPI
        #expect(api.apiURL == "https://10.0.0.1:8009/patroni" && api.tls?.ciphers == "HIGH")
        #expect(api.extraHeaders.map(\.value) == ["a"] && api.extraHTTPSHeaders.map(\.value) == ["b"])
        #expect(api.serverTokens == "productonly")
    }

    @Test func `the REST API timeouts are read as seconds`() throws {
        let api = try agent("restapi: {handshake_timeout: 3, request_timeout: 7}").restAPI
        #expect(api.handshakeTimeout == Duration.seconds(3))
        #expect(api.requestTimeout == Duration.seconds(7))
    }

    @Test(arguments: ["1e400", "1e300", "1e308TB", "99999999999999999999"])
    func `a number that overflows is invalid`(text: String) {
        #expect(SettingNumberParser.integer(text, unit: "kB") == nil)
    }

    @Test func `where PostgreSQL is`() throws {
        let plain = try agent("{}").postgres
        #expect(plain.configDirectory == plain.dataDirectory && plain.configBaseName == "postgresql")
        #expect(plain.binDirectory.isEmpty && plain.binaryNames.isEmpty && plain.database == "postgres")
        #expect(plain.proxyAddress == nil)
        let postgres = try agent(
            """
            postgresql:
              listen: 'localhost,10.0.0.1'
              proxy_address: 10.0.0.1:6432
              config_dir: /etc/pg
              config_base_name: main
              bin_dir: /usr/pg/bin
              bin_name: {pg_ctl: pg_ctl15, pg_rewind: rewind15}
              database: app
              custom_conf: /etc/pg/mine.conf
            """
        ).postgres
        #expect(postgres.listenAddresses == "localhost,10.0.0.1" && postgres.port == 5432)
        #expect(postgres.proxyAddress == Endpoint(host: "10.0.0.1", port: 6432))
        #expect(postgres.dataDirectory == "data/one" && postgres.configDirectory == "/etc/pg")
        #expect(postgres.configBaseName == "main" && postgres.customConfigurationFile == "/etc/pg/mine.conf")
        #expect(postgres.binDirectory == "/usr/pg/bin" && postgres.database == "app")
        #expect(postgres.binaryNames == ["pg_ctl": "pg_ctl15", "pg_rewind": "rewind15"])
    }

    @Test func `who logs in`() throws {
        let postgres = try agent(
            """
            postgresql:
              krbsrvname: pg
              authentication:
                superuser: {username: admin, password: a, sslmode: require}
                replication: {username: rep, sslcert: c}
            """
        ).postgres
        #expect(postgres.superuser.username == "admin" && postgres.superuser.password == "a")
        // Every connection needs the Kerberos service, the tools' too.
        #expect(postgres.superuser.connectionOptions == ["sslmode": "require", "krbsrvname": "pg"])
        #expect(postgres.replication.connectionOptions == ["sslcert": "c", "krbsrvname": "pg"])
        #expect(postgres.rewind == nil, "then the superuser does it")
        #expect(try agent("postgresql: {authentication: {rewind: {username: r}}}").postgres.rewind?.username == "r")
    }

    @Test func `a member's own file wins over what the cluster shares`() throws {
        let shared = """
            postgresql:
              parameters: {work_mem: 4MB, a.b: 1}
              pg_hba: [local all all trust]
              pg_ident: [m s p]
              recovery_conf: {restore_command: shared}
              before_stop: shared
              remove_data_directory_on_rewind_failure: true
            """
        let alone = try agent("{}", dynamic: shared).postgres
        #expect(alone.parameters == ["work_mem": "4MB", "a.b": 1])
        #expect(
            alone.hbaLines == ["local all all trust"] && alone.identLines == ["m s p"]
                && alone.beforeStopCommand == "shared")
        #expect(alone.recoveryConfiguration == ["restore_command": "shared"])
        let own = try agent(
            "postgresql: {parameters: {work_mem: 8MB}, pg_hba: [x], before_stop: own, recovery_conf: {restore_command: own}}",
            dynamic: shared
        ).postgres
        #expect(own.parameters == ["work_mem": "8MB", "a.b": 1])
        #expect(own.hbaLines == ["x"] && own.identLines == ["m s p"] && own.beforeStopCommand == "own")
        #expect(own.recoveryConfiguration == ["restore_command": "own"])
        let mine = try tree(minimal).patched(
            with: try tree("postgresql: {remove_data_directory_on_rewind_failure: false}"))
        for (local, isRemoved) in [(try tree(minimal), true), (mine, false)] {
            let effective = try EffectiveConfiguration(local: local, dynamic: try tree(shared))
            #expect(effective.cluster.removeDataDirectoryOnRewindFailure == isRemoved)
        }
    }

    @Test func `how a cluster begins`() throws {
        let bootstrap = try #require(
            try agent(
                """
                bootstrap:
                  dcs: {ttl: 30, mine: kept}
                  method: restore
                  restore: {command: r, no_params: true, keep_existing_recovery_conf: true, recovery_conf: {a: b}}
                  post_bootstrap: first
                  post_init: second
                """
            ).bootstrap)
        #expect(bootstrap.initialDynamicConfiguration == ["ttl": 30, "mine": "kept"] && bootstrap.usesCustomMethod)
        #expect(bootstrap.customMethodSections["restore"]?["no_params"] == true)
        #expect(bootstrap.customMethodSections["restore"]?["keep_existing_recovery_conf"] == true)
        #expect(bootstrap.customMethodSections["restore"]?["recovery_conf"] == ["a": "b"])
        #expect(bootstrap.postBootstrapCommand == "first")
        #expect(try agent("bootstrap: {post_init: second}").bootstrap?.postBootstrapCommand == "second")
    }

    @Test func `users are not made any more, and that is said`() throws {
        let local = try tree(minimal).patched(with: try tree("bootstrap: {users: {admin: {password: x}}}"))
        let lines = IgnoredSettings.warnings(inLocal: local, dynamic: [:])
        #expect(lines.count == 1 && lines[0].hasPrefix("setting \"bootstrap.users\" is ignored"), "\(lines)")
    }

    @Test func `etcd's certificates`() throws {
        let settings = try DCSSettings(tree: try tree("etcd: {host: h, protocol: https, cacert: a, cert: b, key: c}"))
        guard case .etcd(let etcd) = settings else {
            Issue.record("\(settings)")
            return
        }
        #expect(etcd.usesTLS && etcd.tls.caFile == "a")
        #expect(etcd.tls.identity == TLSIdentity(certificateFile: "b", keyFile: "c"))
    }

    @Test func `Consul's`() throws {
        func consul(_ section: String) throws -> ConsulSettings? {
            guard case .consul(let found) = try DCSSettings(tree: try tree("consul: \(section)")) else { return nil }
            return found
        }
        let plain = try #require(try consul("{register_service: false}"))
        #expect(
            plain.endpoint == Endpoint(host: "127.0.0.1", port: 8500) && !plain.usesTLS && plain.consistency == .default
        )
        #expect(plain.serviceCheckInterval == "5s" && !plain.registersService && plain.sessionHealthChecks.isEmpty)
        #expect(try consul("{url: 'https://h:1'}")?.endpoint == Endpoint(host: "h", port: 1))
        #expect(try consul("{host: 'h:1'}")?.endpoint == Endpoint(host: "h", port: 1))
        #expect(try consul("{host: 'h:1', port: 2}")?.endpoint == Endpoint(host: "h", port: 2))
        let all = try #require(
            try consul(
                """
                {host: h, port: 7, scheme: https, token: t, verify: false, cert: c, key: k, dc: d, consistency: stale,
                 checks: [a], register_service: true, service_tags: [b], service_check_interval: 3s,
                 service_check_tls_server_name: n}
                """))
        #expect(all.endpoint == Endpoint(host: "h", port: 7) && all.usesTLS && !all.tls.verifiesServer)
        #expect(
            all.token == "t" && all.datacenter == "d" && all.consistency == .stale && all.sessionHealthChecks == ["a"])
        #expect(all.tls.identity == TLSIdentity(certificateFile: "c", keyFile: "k"))
        #expect(all.registersService && all.serviceTags == ["b"] && all.serviceCheckInterval == "3s")
        #expect(all.serviceCheckServerName == "n")
        #expect(try consul("{verify: false, cacert: a}")?.tls.verifiesServer == true)
    }

    @Test func `what the cluster shares has Patroni's defaults`() throws {
        let plain = try DynamicSettings([:]).settings
        #expect(plain.maximumLagOnSyncNode == nil && plain.memberSlotsTTL == .seconds(1800))
        #expect(plain.useSlots && !plain.usePgRewind && plain.maximumHistoryRows == 0)
        let set = try DynamicSettings(
            try tree(
                """
                maximum_lag_on_syncnode: 1048576
                max_timelines_history: 5
                member_slots_ttl: 1min
                whatever: kept
                postgresql: {use_slots: false, use_pg_rewind: true}
                standby_cluster: {host: h, port: '5433', create_replica_methods: [x]}
                """)
        ).settings
        #expect(set.maximumLagOnSyncNode == ByteCount(1_048_576) && set.maximumHistoryRows == 5)
        #expect(set.memberSlotsTTL == .seconds(60) && !set.useSlots && set.usePgRewind)
        #expect(set.standbyCluster?.ports == "5433" && set.standbyCluster?.createReplicaMethods == ["x"])
        #expect(set.standbyCluster?.slotName == nil)
    }
}
