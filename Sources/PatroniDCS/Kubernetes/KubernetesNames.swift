// The names and labels of a cluster's Kubernetes objects (DCS-145 to DCS-148).

import PatroniClusterModel
import PatroniConfiguration
import PatroniSupport

/// Identifies an object by its resource and name.
struct KubernetesObjectID: Sendable, Hashable {
    var resource: KubernetesResource
    var name: String
}

extension KubernetesSettings.LegacyLockObject {
    var resource: KubernetesResource {
        switch self {
        case .configmaps: .configmaps
        case .endpoints: .endpoints
        }
    }
}

/// Names and labels of one cluster, or of one Citus group of it.
struct KubernetesNames: Sendable, Hashable {
    private let baseName: String
    private let usesEndpoints: Bool
    private let usesLease: Bool
    private let group: Int?
    private let legacyLockResource: KubernetesResource?
    /// The labels of every object that the agent creates.
    let labels: [KubernetesLabel]
    /// The label selector for all objects and pods of the cluster, across all Citus groups.
    let clusterLabelSelector: String

    static let groupLabel = "citus-group"

    init(_ cluster: ClusterID, settings: KubernetesSettings) {
        baseName = cluster.scope + (cluster.citusGroup.map { "-\($0)" } ?? "")
        usesEndpoints = settings.usesEndpoints
        usesLease = settings.leaderLockObjectType == .lease
        group = cluster.citusGroup
        legacyLockResource = settings.legacyLockObject?.resource
        var labels = settings.labels
        if let index = labels.firstIndex(where: { $0.name == settings.scopeLabel }) {
            labels[index].value = cluster.scope
        } else {
            labels.append(KubernetesLabel(settings.scopeLabel, cluster.scope))
        }
        clusterLabelSelector = Self.selector(labels)
        if let group = cluster.citusGroup { labels.append(KubernetesLabel(Self.groupLabel, String(group))) }
        self.labels = labels
    }

    private static func selector(_ labels: [KubernetesLabel]) -> String {
        labels.map { "\($0.name)=\($0.value)" }.joined(separator: ",")
    }

    /// The label selector for the objects of this Citus group only.
    var citusGroupLabelSelector: String { Self.selector(labels) }

    /// The Kubernetes resource type (Endpoints or ConfigMaps) that stores all cluster data except the leader lock.
    var dataObjectResource: KubernetesResource { usesEndpoints ? .endpoints : .configmaps }
    /// The resource of the leader lock object.
    var lockResource: KubernetesResource { usesLease ? .leases : dataObjectResource }

    var lockName: String { Self.lockObjectName(base: baseName, resource: lockResource) }
    /// Returns the ID of an object that holds data other than the leader lock, such as ``syncObjectName``.
    func dataObject(_ name: String) -> KubernetesObjectID {
        KubernetesObjectID(resource: dataObjectResource, name: name)
    }
    /// The ConfigMap or Endpoints object that served as the leader lock before a migration to a Lease. During the
    /// migration, the leader holds both locks. Nil if no migration is in progress.
    var legacyLock: KubernetesObjectID? {
        guard usesLease, let legacyLockResource else { return nil }
        return KubernetesObjectID(
            resource: legacyLockResource, name: Self.lockObjectName(base: baseName, resource: legacyLockResource))
    }
    /// The leader lock object that every member uses.
    var mainLock: KubernetesObjectID { KubernetesObjectID(resource: lockResource, name: lockName) }

    private static func lockObjectName(base: String, resource: KubernetesResource) -> String {
        resource == .endpoints ? base : "\(base)-leader"
    }

    /// Returns the name of the EndpointSlice for an address family.
    func sliceName(_ family: String) -> String { "\(baseName)-leader-\(family.lowercased())" }
    var configurationObjectName: String { "\(baseName)-config" }
    var failoverObjectName: String { "\(baseName)-failover" }
    var syncObjectName: String { "\(baseName)-sync" }
    /// The Endpoints objects that only store annotations and route no traffic. The list is empty if ConfigMaps are
    /// used.
    var endpointsWithoutTraffic: [KubernetesObjectID] {
        usesEndpoints ? [syncObjectName, failoverObjectName, configurationObjectName].map(dataObject) : []
    }
    /// The name of the Service that clients use. The EndpointSlices belong to it.
    var clientServiceName: String { baseName }
    var replicaServiceName: String { "\(baseName)-repl" }

    /// Returns whether the object belongs to this Citus group.
    func belongsToCitusGroup(_ object: KubernetesObject) -> Bool {
        group.map { object.labels[Self.groupLabel] == String($0) } ?? true
    }

    var labelsJSON: JSON { .object(JSONObject(labels.map { ($0.name, .string($0.value)) })) }
}
