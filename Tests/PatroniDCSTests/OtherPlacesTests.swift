// A cluster whose keys are not where the configuration leads is found: in the same store, and in those of other sections.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPorts
import SystemPackage
import TestSupport
import Testing

@testable import PatroniDCS

@Suite("Other places of a cluster", .fewAtATime) struct OtherPlacesTests {
    private static let identifier = SystemIdentifier("7000000000000000001")

    private func configuration(
        _ bench: StoreBench, _ store: DCSSettings? = nil, group: Int? = nil, others: [DCSSettings] = []
    ) -> AgentConfiguration {
        let local = Endpoint(host: "127.0.0.1", port: 1)
        var postgres = PostgresSettings(
            listenAddresses: "", port: 1, connectAddress: local, dataDirectory: "", passfile: "")
        postgres.citus = group.map { CitusSettings(group: $0, database: "c") }
        var all = AgentConfiguration(
            scope: bench.scope, name: "a", restAPI: RestAPISettings(listen: local, connectAddress: local),
            postgres: postgres, dcs: store ?? bench.settings)
        all.unusedDCSSettings = others
        return all
    }

    private func look(_ bench: StoreBench, _ configuration: AgentConfiguration) async throws -> [AlternateDCSLocation] {
        let environment = try bench.kubernetes?.environment("administrator") ?? [:]
        return await AlternateLocationScanner(configuration, time: bench.time, environment: environment).scan()
    }

    /// The places that have the cluster.
    private func found(_ places: [AlternateDCSLocation]) -> [AlternateDCSLocation.Kind] {
        places.filter { place in
            guard case .cluster(let cluster) = place.searchResult else { return false }
            return cluster.initialize.systemIdentifier == Self.identifier
        }.map(\.kind)
    }

    @Test(arguments: StoreKind.allCases)
    func `a cluster is found with and without its group`(kind: StoreKind) async throws {
        let identifier = try #require(Self.identifier)
        for (kept, group) in [(nil, 0), (2, nil)] as [(Int?, Int?)] {
            let bench = try await StoreBench(kind)
            #expect(try await found(look(bench, configuration(bench, group: group))).isEmpty)
            let store = try await bench.store("a", group: kept)
            _ = try await store.readCluster(by: bench.soon())
            #expect(await store.writeInitialize(identifier, by: bench.soon()).isWritten)
            let places = try await look(bench, configuration(bench, group: group))
            #expect(
                found(places) == [kept.map(AlternateDCSLocation.Kind.citusGroup) ?? .withoutCitusGroup],
                "\(places.map(\.name))")
            // Where the configuration leads is no other place.
            #expect(try await found(look(bench, configuration(bench, group: kept))).isEmpty)
            await store.close()
        }
    }

    @Test func `a cluster is found in the store of another section, and a silent one is told`() async throws {
        let identifier = try #require(Self.identifier)
        let (old, new) = (try await StoreBench(.etcd3), try await StoreBench(.embedded))
        let store = try await old.store("a")
        #expect(await store.writeInitialize(identifier, by: old.soon()).isWritten)
        await store.close()
        let inUse = configuration(old, new.settings, group: 1, others: [old.settings])
        #expect(try await found(look(old, inUse)) == [.otherDCSSection("etcd3", inUse: "embedded")])

        let nowhere = Etcd3Settings(endpoints: [Endpoint(host: "127.0.0.1", port: TestPorts.next())])
        let places = try await look(old, configuration(old, new.settings, others: [.etcd3(nowhere)]))
        let silent = places.filter { if case .unreachable = $0.searchResult { true } else { false } }
        #expect(silent.first?.kind == .otherDCSSection("etcd3", inUse: "embedded"))
        #expect(silent.first?.name.hasPrefix("etcd3 (127.0.0.1:") == true)
    }

    @Test func `in Kubernetes the other kind of object is looked at as well`() async throws {
        let identifier = try #require(Self.identifier)
        let bench = try await StoreBench(.endpoints)
        let store = try await bench.store("a")
        #expect(await store.writeInitialize(identifier, by: bench.soon()).isWritten)
        await store.close()
        guard case .kubernetes(var settings) = bench.settings else {
            Issue.record("the bench does not use Kubernetes")
            return
        }
        settings.usesEndpoints = false
        #expect(try await found(look(bench, configuration(bench, .kubernetes(settings)))) == [.otherUseEndpointsValue])
    }
}
