// The rules that `postgresql.pg_hba_admits_members` adds, and the limit of `postgresql.max_slot_wal_keep_percent`.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage
import Testing

@testable import PatroniPostgres

@Suite struct MemberAccessTests {
    private var settings = PostgresSettings(
        listenAddresses: "*", port: 5432, connectAddress: Endpoint(host: "a", port: 5432), dataDirectory: "/data",
        passfile: "")

    init() {
        (settings.superuser.username, settings.superuser.password) = ("postgres", "a")
        (settings.replication.username, settings.replication.password) = ("my standby", "b")
        settings.hbaAdmitsMembers = true
    }

    private let rules = ["127.0.0.1/32", "::1/128", "10.0.0.2/32"].flatMap {
        ["host all postgres \($0) scram-sha-256", "host replication \"my standby\" \($0) scram-sha-256"]
    }

    @Test(
        arguments: [
            (["local all all peer", "host shop shop all md5 # clients"], []),
            (["host all all 127.0.0.1/32 trust"], ["host all postgres all reject", "host all all all md5"]),
            ([], ["hostssl all all all scram-sha-256 clientcert=verify-ca"]),
            ([], ["host all all \\", "all ldap"]),
        ] as [([String], [String])])
    mutating func `the members' rules precede the first one that could refuse them`(before: [String], after: [String]) {
        settings.hbaLines = before + after
        #expect(settings.hbaLines(admitting: ["10.0.0.2"].compactMap { IPAddress($0) }) == before + rules + after)
    }

    @Test mutating func `the members' rules require TLS if the server offers it`() {
        settings.hbaLines = ["hostnossl all postgres all reject"]
        settings.parameters["ssl"] = "on"
        #expect(
            settings.hbaLines(admitting: [])?.dropLast().map { $0.hasPrefix("hostssl ") } == [true, true, true, true])
    }

    @Test mutating func `a role with a client certificate keeps its own rules`() {
        settings.hbaLines = ["hostssl all all all cert"]
        settings.superuser.connectionOptions["sslcert"] = "client.crt"
        #expect(settings.hbaLines(admitting: [])?.contains { $0.contains("postgres") } == false)
    }

    @Test(arguments: [(4 << 30, "1024MB"), (100 << 20, "64MB"), (100 << 50, "2147483647MB")] as [(UInt64, String)])
    mutating func `slots can retain a share of the volume`(size: UInt64, limit: String) {
        settings.slotRetentionPercent = 25
        var server = LocalServer(scope: "shop", name: "a", settings: settings, version: 170_000, standbyCluster: nil)
        server.walVolumeSize = size
        #expect(ServerParameters.desired(server)["max_slot_wal_keep_size"] == limit)
        server.settings.parameters["max_slot_wal_keep_size"] = -1
        #expect(ServerParameters.desired(server)["max_slot_wal_keep_size"] == "-1")
    }
}
