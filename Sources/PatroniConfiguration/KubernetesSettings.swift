// The `kubernetes` section, which uses the API server as the DCS (CFG-165 to CFG-180).

import PatroniSupport
import SystemPackage

/// The settings of the Kubernetes DCS.
package struct KubernetesSettings: Sendable, Equatable {
    /// A PostgreSQL port to publish in the leader's Kubernetes endpoint (`kubernetes.ports`).
    package struct Port: Sendable, Equatable {
        package var name: String?
        package var port = 5432
        package var protocolName: String?
    }

    /// The type of Kubernetes object that stores the leader lock. `auto` means a ConfigMap or an Endpoints object.
    package enum LeaderLockObjectType: String, Sendable, Equatable { case configMapOrEndpoints = "auto", lease }
    /// The type of Kubernetes object that stored the leader lock before a migration to a Lease (`migrate_lock_from`).
    /// During the migration, the leader holds the lock in both objects.
    package enum LegacyLockObject: String, Sendable, Equatable { case configmaps, endpoints }

    /// The labels, in the order in which they are written to objects.
    package var labels: [KubernetesLabel]
    /// The Kubernetes namespace. If nil, the pod's own namespace is used.
    package var namespace: String?
    package var kubeconfigContext = "kind-kind"
    package var scopeLabel = "cluster-name"
    package var roleLabel = "role"
    package var leaderLabelValue = "primary"
    package var followerLabelValue = "replica"
    package var standbyLeaderLabelValue = "primary"
    package var temporaryRoleLabel: String?
    package var bootstrapLabels: [KubernetesLabel] = []
    package var usesEndpoints = false
    package var leaderLockObjectType = LeaderLockObjectType.configMapOrEndpoints
    package var legacyLockObject: LegacyLockObject?
    /// The pod's IP address. If nil, the address is read from the Pod object.
    package var podIP: String?
    package var ports = [Port()]
    package var bypassesAPIService = false
    /// The path of the CA bundle, or nil to use the service account's CA bundle.
    package var caFile: FilePath?
    package var retriableHTTPStatusCodes: Set<Int> = [500, 503, 504]

    package init(labels: [KubernetesLabel]) { self.labels = labels }
}

/// A Kubernetes label: a name and its value.
package struct KubernetesLabel: Sendable, Hashable {
    package var name: String
    package var value: String

    package init(_ name: String, _ value: String) {
        self.name = name
        self.value = value
    }
}

extension KubernetesSettings {
    init(_ reader: SettingsReader) throws(ConfigurationError) {
        func labels(_ path: String) -> [KubernetesLabel] {
            reader.stringPairs(in: path).map { KubernetesLabel($0.name, $0.value) }
        }
        self.init(labels: labels("kubernetes.labels"))
        if self.labels.isEmpty {
            throw ConfigurationError(
                """
                required setting "kubernetes.labels" is missing. HINT: Specify labels that only the pods of this \
                cluster have.
                """
            )
        }
        func text(_ name: String) -> String? { reader.nonEmptyText("kubernetes.\(name)") }
        namespace = text("namespace")
        kubeconfigContext = text("context") ?? kubeconfigContext
        scopeLabel = text("scope_label") ?? scopeLabel
        roleLabel = text("role_label") ?? roleLabel
        leaderLabelValue = text("leader_label_value") ?? leaderLabelValue
        followerLabelValue = text("follower_label_value") ?? followerLabelValue
        standbyLeaderLabelValue = text("standby_leader_label_value") ?? standbyLeaderLabelValue
        temporaryRoleLabel = text("tmp_role_label")
        bootstrapLabels = labels("kubernetes.bootstrap_labels")
        usesEndpoints = reader.flag("kubernetes.use_endpoints")
        leaderLockObjectType =
            text("leader_object").flatMap { LeaderLockObjectType(rawValue: $0.lowercased()) } ?? .configMapOrEndpoints
        legacyLockObject = text("migrate_lock_from").flatMap { LegacyLockObject(rawValue: $0.lowercased()) }
        podIP = text("pod_ip")
        bypassesAPIService = reader.flag("kubernetes.bypass_api_service")
        caFile = text("cacert").map { FilePath($0) }
        for code in reader.list("kubernetes.retriable_http_codes") ?? [] {
            guard let number = Int(code) else {
                throw ConfigurationError(
                    """
                    invalid value "\(code)" for setting "kubernetes.retriable_http_codes": expected a list of \
                    integers
                    """
                )
            }
            retriableHTTPStatusCodes.insert(number)
        }
        if let value = reader.value("kubernetes.ports"), !value.isNull { ports = try Self.ports(value) }
    }

    private static func ports(_ value: JSON) throws(ConfigurationError) -> [Port] {
        let message =
            """
            invalid value for setting "kubernetes.ports": expected a list of {name: ..., port: ...}, with ports \
            from 1 to 65535
            """
        guard let list = value.array else { throw ConfigurationError(message) }
        var ports: [Port] = []
        for item in list {
            guard let table = item.object, let number = SettingNumberParser.integer(table["port"] ?? 5432),
                (1...65535).contains(number)
            else { throw ConfigurationError(message) }
            func text(_ key: String) -> String? {
                table[key].flatMap { $0.isNull || $0.pythonText.isEmpty ? nil : $0.pythonText }
            }
            ports.append(Port(name: text("name"), port: Int(number), protocolName: text("protocol")))
        }
        if ports.isEmpty { throw ConfigurationError(message) }
        return ports
    }
}
