// Reads the groups of a Citus cluster from Kubernetes. A label on each object identifies its group.

import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// To read all Citus groups, create the client without a group. Otherwise its label selector does not match the objects
/// of the other groups.
extension KubernetesDCS: CitusGroupReader {
    func readGroups(by deadline: Moment) async throws(DCSError) -> [Int: Cluster] {
        try await readFromServer(watchedResources, by: deadline)
        let labels = Set(
            caches.values.flatMap { $0.objects.values.compactMap { $0.labels[KubernetesNames.groupLabel] } })
        return Dictionary(
            labels.compactMap(CitusGroup.parseGroupNumber).map {
                ($0, Cluster(keys: cachedSnapshot(ofCitusGroup: $0).keys))
            },
            uniquingKeysWith: { first, _ in first })
    }

    private func cachedSnapshot(ofCitusGroup group: Int) -> KubernetesClusterSnapshot {
        var part = cluster
        part.citusGroup = group
        let names = KubernetesNames(part, settings: settings)
        var leaders = leadersByCitusGroup[group] ?? ObservedLeaderLock()
        leaders.main.observe(cached(names.mainLock)?.annotations ?? [:], at: time.now)
        leaders.legacy.observe(names.legacyLock.flatMap(cached)?.annotations ?? [:], at: time.now)
        leadersByCitusGroup[group] = leaders
        return cachedSnapshot(names, leader: leaders.holders(at: time.now, ttl: timings.ttl).first)
    }
}
