// Creates the DCS client that the configuration specifies.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniDCSCore
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension Etcd3Settings {
    /// patronictl uses only the configured servers, because it reads once and exits.
    func withEndpointDefaults(isControlClient: Bool) -> Etcd3Settings {
        var settings = self
        if isControlClient { settings.usesOnlyConfiguredEndpoints = true }
        return settings
    }
}

/// Creates DCS clients.
package enum DCSFactory {
    /// The HTTP `User-Agent` header value, which appears in the logs of the DCS servers (DCS-057).
    static let userAgent = "Patroni/\(PatroniVersion.text) Swift"

    /// Creates a DCS client without contacting any server. A control client (patronictl) has no session and no watch,
    /// and always reads the latest state from the servers (DCS-056).
    package static func make(
        configuration: AgentConfiguration, isControlClient: Bool, time: any TimeSource = SystemClock(), logger: Logger,
        environment: [String: String] = ProcessEnvironment.read()
    ) throws(DCSError) -> any DCSClient {
        try makeClient(
            configuration, configuration.clusterID, isControl: isControlClient, time: time, logger: logger,
            environment: environment)
    }

    /// Creates a client for all groups of the Citus cluster that `configuration` belongs to.
    package static func makeCitusGroupReader(
        configuration: AgentConfiguration, time: any TimeSource = SystemClock(), logger: Logger,
        environment: [String: String] = ProcessEnvironment.read()
    ) throws(DCSError) -> any CitusGroupReader {
        var whole = configuration.clusterID
        whole.citusGroup = nil
        return try makeClient(
            configuration, whole, isControl: true, time: time, logger: logger, environment: environment)
    }

    private static func makeClient(
        _ configuration: AgentConfiguration, _ cluster: ClusterID, isControl: Bool, time: any TimeSource,
        logger: Logger, environment: [String: String]
    ) throws(DCSError) -> any DCSClient & CitusGroupReader {
        let path = ClusterPath(cluster)
        // A member-specific number, so that members do not all start with the same server.
        let seed = configuration.name.text.utf8.reduce(0) { $0 &* 31 &+ Int($1) }
        func leased(_ server: () throws(HTTPFailure) -> any KeyServer) throws(DCSError) -> PathBasedDCSClient {
            do throws(HTTPFailure) {
                let keys = SessionKeyBackend(
                    try server(), timings: DCSTimings(), isControlClient: isControl, time: time, logger: logger)
                return PathBasedDCSClient(keys, member: configuration.name)
            } catch {
                throw DCSError(.denied, "\(configuration.dcs.sectionName): \(error)")
            }
        }
        switch configuration.dcs {
        case .embedded(let settings):
            let backend = EmbeddedBackend(
                path: settings.path, clusterPath: path, sessionOwnerID: configuration.name.text,
                isControlClient: isControl,
                time: time,
                logger: logger)
            return PathBasedDCSClient(backend, member: configuration.name)
        case .kubernetes(let settings):
            let access = try KubernetesConnectionSettings.find(settings, environment: environment)
            let gateway = try KubernetesGateway(
                connectionSettings: access, bypasses: settings.bypassesAPIService && !isControl,
                retriableStatuses: settings.retriableHTTPStatusCodes, serverSelectionSeed: seed, time: time,
                logger: logger)
            return KubernetesDCS(
                gateway: gateway, settings: settings, cluster: cluster,
                namespace: access.namespace(settings), member: configuration.name, isControlClient: isControl,
                time: time,
                logger: logger)
        case .consul(let settings):
            return try leased { () throws(HTTPFailure) in
                ConsulServer(
                    try ConsulGateway(settings, time: time, logger: logger), cluster, member: configuration.name,
                    isControl: isControl, time: time, logger: logger)
            }
        case .zookeeper(let settings):
            return try leased { () throws(HTTPFailure) in
                let gateway = try ZooKeeperGateway(settings, seed: seed, time: time, logger: logger)
                return ZooKeeperServer(gateway, root: settings.chrootPath, path: path, time: time)
            }
        case .etcd(let settings):
            return try leased { () throws(HTTPFailure) in
                let gateway = try Etcd2Gateway(
                    settings.withEndpointDefaults(isControlClient: isControl), seed: seed, time: time,
                    logger: logger)
                return Etcd2Server(gateway, path: path, time: time)
            }
        case .etcd3(let settings):
            return try leased { () throws(HTTPFailure) in
                let gateway = try EtcdGateway(
                    settings: settings.withEndpointDefaults(isControlClient: isControl), seed: seed, time: time,
                    logger: logger,
                    membershipFile: isControl ? nil : EtcdMembership.path(scope: cluster.scope),
                    localHost: isControl ? nil : configuration.restAPI.connectAddress.host)
                return EtcdServer(gateway: gateway, path: path, logger: logger)
            }
        }
    }

    /// Applies a new DCS password or certificate from `settings`, without changing the servers or paths. On failure,
    /// returns an error message and keeps the old credentials. This call is not needed if only the contents of a
    /// certificate file have changed.
    package static func reloadCredentials(
        of dcs: any DCSClient, _ settings: DCSSettings, by deadline: Moment
    ) async -> String? {
        await reloadCredentials(of: dcs as? PathBasedDCSClient, settings, by: deadline)
    }

    /// Reloads the credentials of the client for all Citus groups.
    package static func reloadCredentials(
        of dcs: any CitusGroupReader, _ settings: DCSSettings, by deadline: Moment
    ) async -> String? {
        await reloadCredentials(of: dcs as? PathBasedDCSClient, settings, by: deadline)
    }

    private static func reloadCredentials(
        of dcs: PathBasedDCSClient?, _ settings: DCSSettings, by deadline: Moment
    ) async -> String? {
        guard let keys = dcs?.backend as? SessionKeyBackend else { return nil }
        switch (settings, keys.server) {
        case (.etcd3(let settings), let server as EtcdServer):
            return await server.gateway.reload(settings, by: deadline)
        case (.etcd(let settings), let server as Etcd2Server):
            return await server.gateway.reload(settings)
        case (.consul(let settings), let server as ConsulServer):
            let problem = await server.gateway.reload(settings)
            if problem == nil { server.service?.reregister() }
            return problem
        default: return nil
        }
    }
}
