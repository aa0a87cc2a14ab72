// The file of the embedded DCS and its keys, as a cluster of an earlier version has left them after a major upgrade.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniDCS

@Suite("Embedded DCS format") struct EmbeddedDCSFormatTests {
    private let directory: ScratchDirectory
    private var path: String { directory.path + "/dcs.db" }

    init() throws {
        directory = try ScratchDirectory()
        try directory.write("", to: "dcs.db")
        let connection = try SQLiteConnection(path: FilePath(path))
        for statement in try Fixture("1e52079b/embedded.sql").text().split(separator: ";\n") {
            try connection.execute(String(statement))
        }
    }

    @Test func `the file is opened and its persistent keys are read`() async throws {
        let local = Endpoint(host: "127.0.0.1", port: 1)
        let configuration = AgentConfiguration(
            scope: "demo", name: "a", restAPI: RestAPISettings(listen: local, connectAddress: local),
            postgres: PostgresSettings(
                listenAddresses: "", port: 1, connectAddress: local, dataDirectory: "", passfile: ""),
            dcs: .embedded(EmbeddedStoreSettings(path: FilePath(path))))
        let dcs = try DCSFactory.make(
            configuration: configuration, isControlClient: false, time: SystemClock(), logger: Logger(label: "test"),
            environment: [:])
        let cluster = try await dcs.readCluster(by: SystemClock().now + .seconds(60))
        await dcs.close()
        #expect(cluster.configuration?.values["ttl"] == 60)
        #expect(cluster.upgrade?.step == .done)
        #expect(cluster.leader == nil, "sessions of another boot have expired")
    }

    @Test func `every key is decoded and encoded again with the same keys and values`() throws {
        let rows = try SQLiteConnection(path: FilePath(path)).query("SELECT path, value FROM keys") { row in
            (String(row.text(0).trimmingPrefix("/service/demo/")), row.text(1))
        }
        let stored = Dictionary(uniqueKeysWithValues: rows)
        let cluster = Cluster(keys: stored.mapValues { StoredKey(value: $0, version: KeyVersion(1)) })
        let rewritten: [String: JSON?] = [
            "config": cluster.configuration.map { .object($0.values) },
            "failsafe": cluster.failsafe.map { .object(FailsafeMap.json($0)) },
            "history": cluster.history?.json,
            "members/a": cluster.member("a").map { .object($0.json) },
            "members/b": cluster.member("b").map { .object($0.json) },
            "status": .object(cluster.status.json),
            "upgrade": try cluster.upgrade.map { try JSON.parse($0.storedText) },
        ]
        for (key, json) in rewritten {
            #expect(try JSON.parse(#require(stored[key])).paths(missingFrom: json) == [], "\(key)")
        }
        #expect(cluster.leader?.name == "a")
        #expect(try #require(cluster.initialize.systemIdentifier).text == stored["initialize"])
        #expect(try #require(cluster.newestReservedTimeline).description == stored["timeline"])
        #expect(cluster.warnings == [])
    }
}
