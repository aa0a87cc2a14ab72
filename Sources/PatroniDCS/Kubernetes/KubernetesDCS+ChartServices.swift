// Takes the values of the role label from the Helm chart's Services. A new selector then applies to the running pods at
// once, although their settings change only when they restart.

import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension KubernetesDCS {
    /// Shows the chart that it can change the selectors.
    var roleLabelSourceAnnotation: KubernetesMetadataEntry {
        KubernetesMetadataEntry("patroni/role-labels", followsChartServices == true ? "from-services" : nil)
    }

    /// Starts to watch the Services if the chart has created them and the agent is allowed to list them.
    func followChartServices(by deadline: Moment) async {
        if followsChartServices == true, watches[.services]?.isOpen == true, !isCacheFresh(for: .services) {
            let deadline = time.now + .seconds(3)
            Task { try? await listIntoCache(.services, by: deadline) }
        }
        guard followsChartServices == nil else { return }
        let call = KubernetesRequest(
            path: KubernetesResource.services.path(namespace),
            query: KubernetesQuery(("labelSelector", names.clusterLabelSelector)),
            errorStatusesHandledByCaller: [.forbidden])
        // Most of the time must remain for publishing the member.
        guard let response = try? await gateway.call(call, by: time.now + (deadline - time.now) / 3) else { return }
        if response.isSuccess, let list = KubernetesList(response.json) {
            _ = caches[.services, default: KubernetesCache()].replace(with: list, changeCountAtRequest: 0)
        }
        followsChartServices = chartService(names.replicaServiceName) != nil
        guard followsChartServices == true, !isClosed else { return }
        updatePodLabels()
        restartWatch(.services)
    }

    /// Starts an HA cycle if a selector has changed, because only the loop publishes the member and its labels.
    func updatePodLabels() {
        let current = PodLabels(
            settings: settings, leaderService: chartService(names.clientServiceName),
            replicaService: chartService(names.replicaServiceName))
        if exchange(&podLabels, with: current) != current { changeContinuation.yield(.eventsMissed) }
    }

    private func chartService(_ name: String) -> KubernetesObject? {
        cached(.services, name).flatMap { $0.labels["helm.sh/chart"]?.hasPrefix("patroni-") == true ? $0 : nil }
    }
}
