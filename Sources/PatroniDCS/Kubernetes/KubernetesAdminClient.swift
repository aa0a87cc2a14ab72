// Administrative operations on pods and Services for `patronictl kubernetes`.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport

/// An API client that uses the administrator's permissions.
package actor KubernetesAdminClient {
    private static let fieldManager = "migrate-labels"

    private let gateway: KubernetesGateway
    private let settings: KubernetesSettings
    private let names: KubernetesNames
    private let namespace: String
    private let time: any TimeSource

    /// Fails if the configured DCS is not Kubernetes.
    package init?(
        _ configuration: AgentConfiguration, time: any TimeSource = SystemClock(), logger: Logger,
        environment: [String: String] = ProcessEnvironment.read()
    ) throws(DCSError) {
        guard case .kubernetes(let settings) = configuration.dcs else { return nil }
        let access = try KubernetesConnectionSettings.find(settings, environment: environment)
        gateway = try KubernetesGateway(
            connectionSettings: access, bypasses: false, retriableStatuses: settings.retriableHTTPStatusCodes,
            serverSelectionSeed: 0,
            time: time,
            logger: logger)
        self.settings = settings
        self.time = time
        names = KubernetesNames(configuration.clusterID, settings: settings)
        namespace = access.namespace(settings)
    }

    package func close() async { await gateway.close() }

    /// Returns the plan for a label migration. If `temporaryLabel` is nil, the configured temporary label is used.
    package nonisolated func labelMigration(temporaryLabel: String?) -> LabelMigration? {
        (temporaryLabel ?? settings.temporaryRoleLabel).map { LabelMigration(settings, temporaryLabel: $0) }
    }

    package func pods() async throws(DCSError) -> [(name: String, labels: [String: String])] {
        let pods = try await list(.pods, selector: names.clusterLabelSelector)
        return pods.compactMap(KubernetesObject.init).map { ($0.name, $0.labels) }
    }

    /// Returns the Services whose selector includes this cluster's scope label.
    package func services() async throws(DCSError) -> [ServiceWithSelector] {
        let scope = names.labels.first { $0.name == settings.scopeLabel }
        return try await list(.services, selector: nil).compactMap { service in
            let selector = KubernetesObject.stringEntries(service["spec"]?["selector"])
            guard let name = service["metadata"]?["name"]?.string, let scope, selector[scope.name] == scope.value
            else { return nil }
            return ServiceWithSelector(name: name, selector: selector)
        }
    }

    package func apply(_ change: LabelMigration.SelectorChange) async throws(DCSError) {
        var call = KubernetesRequest(method: .patch, path: KubernetesResource.services.path(namespace, change.service))
        let selector: JSON = .object(
            JSONObject([(change.removedLabel, .null), (change.addedLabel, .string(change.addedLabelValue))]))
        call.body = ["spec": ["selector": selector]]
        call.query.add("fieldManager", Self.fieldManager)
        let metadata = try await gateway.call(call, by: time.now + .seconds(10)).json["metadata"]
        // Otherwise Helm's server-side apply of another value would conflict with this command as the selector's owner.
        let others = (metadata?["managedFields"]?.array ?? []).filter { $0["manager"]?.string != Self.fieldManager }
        guard !others.isEmpty, let version = metadata?["resourceVersion"] else { return }
        call.body = ["metadata": ["resourceVersion": version, "managedFields": .array(others)]]
        _ = try await gateway.call(call, by: time.now + .seconds(10))
    }

    private func list(_ resource: KubernetesResource, selector: String?) async throws(DCSError) -> [JSON] {
        var call = KubernetesRequest(path: resource.path(namespace))
        if let selector { call.query.add("labelSelector", selector) }
        return try await gateway.call(call, by: time.now + .seconds(10)).json["items"]?.array ?? []
    }
}
