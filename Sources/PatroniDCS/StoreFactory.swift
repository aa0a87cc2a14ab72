// From the configuration to the store it names.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniDCSCore
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension Etcd3Settings {
    /// Without a CA the servers are not verified (DCS-084). Patronictl reads once and exits, so it needs no list of all
    /// servers.
    fileprivate func asMeant(isControl: Bool = false) -> Etcd3Settings {
        var settings = self
        if isControl { settings.usesFixedList = true }
        if tls.authorities == nil { settings.tls.verifiesServer = false }
        return settings
    }
}

/// Makes stores.
package enum StoreFactory {
    /// The user agent by which the servers' logs show us (DCS-057).
    static let userAgent = "Patroni/\(PatroniVersion.text) Swift"

    /// Makes a store without contacting any server yet. With `isControl` (patronictl) the store keeps no session, watches
    /// nothing, and reads the newest state from the servers (DCS-056).
    package static func make(
        configuration: AgentConfiguration, isControl: Bool, time: any TimeSource = SystemTime(), logger: Logger,
        environment: [String: String] = ProcessEnvironment.read()
    ) throws(StoreFailure) -> any ConfigurationStore {
        try open(
            configuration, configuration.cluster, isControl: isControl, time: time, logger: logger,
            environment: environment)
    }

    /// All groups of the Citus cluster that `configuration` is a part of.
    package static func groups(
        configuration: AgentConfiguration, time: any TimeSource = SystemTime(), logger: Logger,
        environment: [String: String] = ProcessEnvironment.read()
    ) throws(StoreFailure) -> any GroupStore {
        var whole = configuration.cluster
        whole.group = nil
        return try open(
            configuration, whole, isControl: true, time: time, logger: logger, environment: environment)
    }

    private static func open(
        _ configuration: AgentConfiguration, _ cluster: ClusterID, isControl: Bool, time: any TimeSource,
        logger: Logger, environment: [String: String]
    ) throws(StoreFailure) -> any ConfigurationStore & GroupStore {
        let path = ClusterPath(cluster)
        // A number of the member's own, so that not all begin at the same server.
        let seed = configuration.name.text.utf8.reduce(0) { $0 &* 31 &+ Int($1) }
        func leased(_ server: () throws(HTTPFailure) -> any KeyServer) throws(StoreFailure) -> PathStore {
            do throws(HTTPFailure) {
                let keys = LeasedKeys(
                    try server(), timings: StoreTimings(), isControl: isControl, time: time, logger: logger)
                return PathStore(keys, member: configuration.name)
            } catch {
                throw StoreFailure(.denied, "\(configuration.store.section): \(error)")
            }
        }
        switch configuration.store {
        case .embedded(let settings):
            let backend = EmbeddedBackend(
                path: settings.path, cluster: path, owner: configuration.name.text, isControl: isControl, time: time,
                logger: logger)
            return PathStore(backend, member: configuration.name)
        case .kubernetes(let settings):
            let access = try KubernetesAccess.find(settings, environment: environment)
            let gateway = try KubernetesGateway(
                access: access, bypasses: settings.bypassesService && !isControl,
                retriable: settings.retriableStatuses, seed: seed, time: time, logger: logger)
            return KubernetesStore(
                gateway: gateway, settings: settings, cluster: cluster,
                namespace: access.namespace(settings), member: configuration.name, isControl: isControl, time: time,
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
                return ZooKeeperServer(gateway, root: settings.root, path: path, time: time)
            }
        case .etcd(let settings):
            return try leased { () throws(HTTPFailure) in
                let gateway = try Etcd2Gateway(
                    settings.asMeant(isControl: isControl), seed: seed, time: time, logger: logger)
                return Etcd2Server(gateway, path: path, time: time)
            }
        case .etcd3(let settings):
            return try leased { () throws(HTTPFailure) in
                let gateway = try EtcdGateway(
                    settings: settings.asMeant(isControl: isControl), seed: seed, time: time, logger: logger,
                    membershipFile: isControl ? nil : EtcdMembership.path(scope: cluster.scope))
                return EtcdServer(gateway: gateway, path: path, logger: logger)
            }
        }
    }

    /// Lets a store log in as `settings` say now, by a new password or certificate; servers and paths stay. Returns what is
    /// wrong, and the old login is kept then. Files that change by themselves need no call.
    package static func renewLogin(
        of store: any ConfigurationStore, _ settings: StoreSettings, by deadline: Moment
    ) async -> String? {
        await renewLogin(of: store as? PathStore, settings, by: deadline)
    }

    /// The same for the store of all groups.
    package static func renewLogin(
        of store: any GroupStore, _ settings: StoreSettings, by deadline: Moment
    ) async -> String? {
        await renewLogin(of: store as? PathStore, settings, by: deadline)
    }

    private static func renewLogin(
        of store: PathStore?, _ settings: StoreSettings, by deadline: Moment
    ) async -> String? {
        guard let keys = store?.backend as? LeasedKeys else { return nil }
        switch (settings, keys.server) {
        case (.etcd3(let settings), let server as EtcdServer):
            return await server.gateway.follow(settings.asMeant(), by: deadline)
        case (.etcd(let settings), let server as Etcd2Server):
            return await server.gateway.follow(settings.asMeant())
        case (.consul(let settings), let server as ConsulServer):
            let problem = await server.gateway.follow(settings)
            if problem == nil { server.service?.renew() }
            return problem
        default: return nil
        }
    }
}
