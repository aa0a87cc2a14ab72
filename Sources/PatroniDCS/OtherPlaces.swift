// Searches other locations for a cluster's keys: other paths in the same DCS, and the DCS of each other configuration
// section.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniDCSCore
import PatroniHA
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// Reads the locations that ``ClusterHome`` compares. It never writes.
package struct OtherPlaces: Sendable {
    /// The timeout for each location.
    private static let patience: Duration = .seconds(5)

    private let configuration: AgentConfiguration
    private let environment: [String: String]
    private let time: any TimeSource

    package init(
        _ configuration: AgentConfiguration, time: any TimeSource = SystemTime(),
        environment: [String: String] = ProcessEnvironment.read()
    ) {
        self.configuration = configuration
        self.environment = environment
        self.time = time
    }

    /// The configured location, for use in messages.
    package var here: String { Self.name(configuration) }

    package func look() async -> [OtherPlace] {
        var places = await aside(configuration, nil)
        for store in configuration.otherStores {
            let kind = OtherPlace.Kind.store(store.section, inUse: configuration.store.section)
            var other = configuration
            other.store = store
            places.append(OtherPlace(kind, Self.name(other), await read(other)))
            places += await aside(other, kind)
        }
        return places
    }

    /// Reads the alternative locations within one DCS. `kind` is the reason for scanning that DCS, if it is not the one
    /// in use.
    private func aside(_ named: AgentConfiguration, _ kind: OtherPlace.Kind?) async -> [OtherPlace] {
        var places: [OtherPlace] = []
        if named.citus != nil {
            var whole = named
            whole.postgres.citus = nil
            places.append(OtherPlace(kind ?? .withoutGroup, Self.name(whole), await read(whole)))
        } else {
            places += await groups(named, kind)
        }
        if case .kubernetes(var settings) = named.store {
            settings.usesEndpoints.toggle()
            (settings.leaderObject, settings.olderLock) = (.auto, nil)
            var other = named
            other.store = .kubernetes(settings)
            places.append(OtherPlace(kind ?? .otherObjects, Self.name(other), await read(other)))
        }
        // This member cannot have been the leader under a path that its credentials do not allow it to read.
        return places.filter { if case .silent(let failure) = $0.finding { failure.kind != .denied } else { true } }
    }

    private func read(_ place: AgentConfiguration) async -> OtherPlace.Finding {
        do throws(StoreFailure) {
            let store = try StoreFactory.make(
                configuration: place, isControl: true, time: time, logger: .silent, environment: environment)
            let answer = await Result.of { () async throws(StoreFailure) in
                try await store.readNewest(by: time.now + Self.patience)
            }
            await store.close()
            return .cluster(try answer.get())
        } catch { return .silent(error) }
    }

    private func groups(_ place: AgentConfiguration, _ kind: OtherPlace.Kind?) async -> [OtherPlace] {
        do throws(StoreFailure) {
            let store = try StoreFactory.groups(
                configuration: place, time: time, logger: .silent, environment: environment)
            let answer = await Result.of { () async throws(StoreFailure) in
                try await store.readGroups(by: time.now + Self.patience)
            }
            await store.close()
            return try answer.get().sorted { $0.key < $1.key }.map { group, cluster in
                var named = place
                named.postgres.citus = CitusSettings(group: group, database: "")
                return OtherPlace(kind ?? .group(group), Self.name(named), .cluster(cluster))
            }
        } catch { return [OtherPlace(kind ?? .group(0), Self.name(place), .silent(error))] }
    }

    private static func name(_ place: AgentConfiguration) -> String {
        let path = ClusterPath(place.cluster).prefix
        switch place.store {
        case .consul(let settings): return "consul (\(settings.endpoint)) below \(path)"
        case .embedded(let settings): return "\(settings.path) below \(path)"
        case .etcd(let settings), .etcd3(let settings):
            let servers = settings.discovery?.name ?? settings.endpoints.map(\.description).joined(separator: ", ")
            return "\(place.store.section) (\(servers)) below \(path)"
        case .kubernetes(let settings):
            let kind = settings.usesEndpoints ? "Endpoints" : "ConfigMap"
            return "kubernetes, \(kind) \(KubernetesNames(place.cluster, settings: settings).configuration)"
        case .zookeeper(let settings): return "\(place.store.section) below \(settings.root)\(path)"
        }
    }
}
