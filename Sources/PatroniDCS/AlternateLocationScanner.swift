// Searches for a cluster's keys outside the configured location: under other paths of the same DCS, and in any other
// DCS that appears in the configuration.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniDCSCore
import PatroniHA
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// Reads the other DCS paths and DCS types where this cluster's keys might exist, for comparison by
/// ``ClusterDCSLocation``. It never writes.
package struct AlternateLocationScanner: Sendable {
    /// The timeout for reading one DCS location.
    private static let timeout: Duration = .seconds(5)

    private let configuration: AgentConfiguration
    private let environment: [String: String]
    private let time: any TimeSource

    package init(
        _ configuration: AgentConfiguration, time: any TimeSource = SystemClock(),
        environment: [String: String] = ProcessEnvironment.read()
    ) {
        self.configuration = configuration
        self.environment = environment
        self.time = time
    }

    /// The configured location, for use in messages.
    package var configuredLocation: String { Self.locationDescription(of: configuration) }

    package func scan() async -> [AlternateDCSLocation] {
        var places = await scanAlternatives(configuration, nil)
        for dcs in configuration.unusedDCSSettings {
            let kind = AlternateDCSLocation.Kind.otherDCSSection(dcs.sectionName, inUse: configuration.dcs.sectionName)
            var other = configuration
            other.dcs = dcs
            places.append(AlternateDCSLocation(kind, Self.locationDescription(of: other), await read(other)))
            places += await scanAlternatives(other, kind)
        }
        return places
    }

    /// Reads the other locations within one DCS where the cluster's keys might be. `kind` is the reason for scanning
    /// this DCS, or nil if the agent is using this DCS.
    private func scanAlternatives(_ named: AgentConfiguration, _ kind: AlternateDCSLocation.Kind?) async
        -> [AlternateDCSLocation]
    {
        var places: [AlternateDCSLocation] = []
        if named.citus != nil {
            var whole = named
            whole.postgres.citus = nil
            places.append(
                AlternateDCSLocation(kind ?? .withoutCitusGroup, Self.locationDescription(of: whole), await read(whole))
            )
        } else {
            places += await scanCitusGroups(of: named, kind: kind)
        }
        if case .kubernetes(var settings) = named.dcs {
            settings.usesEndpoints.toggle()
            (settings.leaderLockObjectType, settings.legacyLockObject) = (.configMapOrEndpoints, nil)
            var other = named
            other.dcs = .kubernetes(settings)
            places.append(
                AlternateDCSLocation(
                    kind ?? .otherUseEndpointsValue, Self.locationDescription(of: other), await read(other)))
        }
        // Ignore locations that deny access. If this member is not allowed to read a path, it cannot have been the
        // leader there.
        return places.filter {
            if case .unreachable(let failure) = $0.searchResult { failure.kind != .denied } else { true }
        }
    }

    private func read(_ place: AgentConfiguration) async -> AlternateDCSLocation.SearchResult {
        do throws(DCSError) {
            let dcs = try DCSFactory.make(
                configuration: place, isControlClient: true, time: time, logger: .silent, environment: environment)
            let response = await Result.of { () async throws(DCSError) in
                try await dcs.readLatestCluster(by: time.now + Self.timeout)
            }
            await dcs.close()
            return .cluster(try response.get())
        } catch { return .unreachable(error) }
    }

    private func scanCitusGroups(of place: AgentConfiguration, kind: AlternateDCSLocation.Kind?) async
        -> [AlternateDCSLocation]
    {
        do throws(DCSError) {
            let dcs = try DCSFactory.makeCitusGroupReader(
                configuration: place, time: time, logger: .silent, environment: environment)
            let response = await Result.of { () async throws(DCSError) in
                try await dcs.readGroups(by: time.now + Self.timeout)
            }
            await dcs.close()
            return try response.get().sorted { $0.key < $1.key }.map { group, cluster in
                var named = place
                named.postgres.citus = CitusSettings(group: group, database: "")
                return AlternateDCSLocation(
                    kind ?? .citusGroup(group), Self.locationDescription(of: named), .cluster(cluster))
            }
        } catch {
            return [
                AlternateDCSLocation(kind ?? .citusGroup(0), Self.locationDescription(of: place), .unreachable(error))
            ]
        }
    }

    private static func locationDescription(of place: AgentConfiguration) -> String {
        let path = ClusterPath(place.clusterID).prefix
        switch place.dcs {
        case .consul(let settings): return "consul (\(settings.endpoint)) under \(path)"
        case .embedded(let settings): return "\(settings.path) under \(path)"
        case .etcd(let settings), .etcd3(let settings):
            let servers =
                settings.srvDiscoveryDomain?.name ?? settings.endpoints.map(\.description).joined(separator: ", ")
            return "\(place.dcs.sectionName) (\(servers)) under \(path)"
        case .kubernetes(let settings):
            let kind = settings.usesEndpoints ? "Endpoints" : "ConfigMap"
            return "kubernetes, \(kind) \(KubernetesNames(place.clusterID, settings: settings).configurationObjectName)"
        case .zookeeper(let settings): return "\(place.dcs.sectionName) under \(settings.chrootPath)\(path)"
        }
    }
}
