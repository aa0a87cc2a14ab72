// What a cluster's objects are called and how they are labelled (DCS-145 to DCS-148). Pure.

import PatroniClusterModel
import PatroniConfiguration
import PatroniSupport

/// Where an object is.
struct KubernetesPlace: Sendable, Hashable {
    var resource: KubernetesResource
    var name: String
}

extension KubernetesSettings.OlderLock {
    var resource: KubernetesResource {
        switch self {
        case .configmaps: .configmaps
        case .endpoints: .endpoints
        }
    }
}

/// Names and labels of one cluster, or of one Citus group of it.
struct KubernetesNames: Sendable, Hashable {
    private let base: String
    private let usesEndpoints: Bool
    private let usesLease: Bool
    private let group: Int?
    private let older: KubernetesResource?
    /// The labels of every object that we make.
    let labels: [KubernetesLabel]
    /// Finds all objects and pods of the cluster, whatever their group.
    let selector: String

    static let groupLabel = "citus-group"

    init(_ cluster: ClusterID, settings: KubernetesSettings) {
        base = cluster.scope + (cluster.group.map { "-\($0)" } ?? "")
        usesEndpoints = settings.usesEndpoints
        usesLease = settings.leaderObject == .lease
        group = cluster.group
        older = settings.olderLock?.resource
        var labels = settings.labels
        if let index = labels.firstIndex(where: { $0.name == settings.scopeLabel }) {
            labels[index].value = cluster.scope
        } else {
            labels.append(KubernetesLabel(settings.scopeLabel, cluster.scope))
        }
        selector = Self.selector(labels)
        if let group = cluster.group { labels.append(KubernetesLabel(Self.groupLabel, String(group))) }
        self.labels = labels
    }

    private static func selector(_ labels: [KubernetesLabel]) -> String {
        labels.map { "\($0.name)=\($0.value)" }.joined(separator: ",")
    }

    /// Finds only the objects of our group.
    var ownSelector: String { Self.selector(labels) }

    /// The kind of the objects that hold everything but the lock.
    var resource: KubernetesResource { usesEndpoints ? .endpoints : .configmaps }
    /// The kind of the lock.
    var lockResource: KubernetesResource { usesLease ? .leases : resource }

    var lock: String { Self.lock(base, lockResource) }
    /// An object that holds something else than the lock, such as ``sync``.
    func plain(_ name: String) -> KubernetesPlace { KubernetesPlace(resource: resource, name: name) }
    /// The second lock that members hold while they change over to a Lease.
    var olderLock: KubernetesPlace? {
        guard usesLease, let older else { return nil }
        return KubernetesPlace(resource: older, name: Self.lock(base, older))
    }
    /// The lock that every member uses.
    var mainLock: KubernetesPlace { KubernetesPlace(resource: lockResource, name: lock) }

    private static func lock(_ base: String, _ resource: KubernetesResource) -> String {
        resource == .endpoints ? base : "\(base)-leader"
    }

    /// The name of an EndpointSlice; there is one for each address family.
    func slice(_ family: String) -> String { "\(base)-leader-\(family.lowercased())" }
    var configuration: String { "\(base)-config" }
    var failover: String { "\(base)-failover" }
    var sync: String { "\(base)-sync" }
    /// The Endpoints that only store annotations. Empty with ConfigMaps.
    var endpointsWithoutTraffic: [KubernetesPlace] { usesEndpoints ? [sync, failover, configuration].map(plain) : [] }
    /// The Service that clients use; EndpointSlices belong to it.
    var service: String { base }

    /// Does the object belong to our group?
    func isOurs(_ object: KubernetesObject) -> Bool {
        group.map { object.labels[Self.groupLabel] == String($0) } ?? true
    }

    var labelsJSON: JSON { .object(JSONObject(labels.map { ($0.name, .string($0.value)) })) }
}
