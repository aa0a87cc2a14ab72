// Reads objects from the caches if they are known to be current, and from the API server otherwise (DCS-168).

import Logging
import PatroniClusterModel
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension KubernetesDCS {
    func readCluster(by deadline: Moment) async throws(DCSError) -> Cluster {
        if !isControlClient {
            startWatching()
            refreshAPIServersInBackground()
        }
        let stale = watchedResources.filter { isControlClient || !isCacheFresh(for: $0) }
        if !stale.isEmpty { try await readFromServer(stale, by: deadline) }
        protectEndpointsFromDeletion()
        return Cluster(keys: cachedSnapshot.keys)
    }

    /// Reads the cluster from the API server, bypassing the caches. The result is current, because a list request
    /// without a resource version is served by a quorum read from the API server's etcd.
    func readLatestCluster(by deadline: Moment) async throws(DCSError) -> Cluster {
        if !isControlClient { startWatching() }
        try await readFromServer(watchedResources, by: deadline)
        return Cluster(keys: cachedSnapshot.keys)
    }

    /// Refreshes the API server addresses in the background, once per HA cycle (DCS-170).
    private func refreshAPIServersInBackground() {
        let (gateway, age) = (gateway, max(.milliseconds(500), timings.loopWait - .milliseconds(500)))
        let deadline = time.now + .seconds(3)
        Task { await gateway.refreshServers(ifOlderThan: age, by: deadline) }
    }

    /// Returns how long a watch can go without events before its cache is checked against the API server. The limit is
    /// short for the leader lock, because the leader writes the lock in every HA cycle. It is long for objects that
    /// rarely change, such as pods.
    private func maximumIdleTime(_ resource: KubernetesResource) -> Duration {
        resource == names.lockResource ? max(.seconds(3), timings.loopWait + .seconds(2)) : .seconds(90)
    }

    func isCacheFresh(for resource: KubernetesResource) -> Bool {
        guard let stream = watches[resource], stream.isOpen, caches[resource]?.isPopulated == true,
            let heardAt = stream.lastActivity
        else { return false }
        return time.now - heardAt <= maximumIdleTime(resource)
    }

    func readFromServer(_ resources: [KubernetesResource], by deadline: Moment) async throws(DCSError) {
        let tasks = resources.map { resource in
            Task {
                await Result.of { () async throws(DCSError) in try await self.listIntoCache(resource, by: deadline) }
            }
        }
        for task in tasks { try await task.value.get() }
    }

    /// Reads all objects of a resource and updates its cache.
    func listIntoCache(_ resource: KubernetesResource, by deadline: Moment) async throws(DCSError) {
        let since = caches[resource]?.changeCount ?? 0
        let stream = watches[resource]
        let knownVersion = caches[resource]?.watchResumeVersion
        let call = KubernetesRequest(
            path: resource.path(namespace), query: KubernetesQuery(("labelSelector", names.clusterLabelSelector)))
        guard let list = KubernetesList(try await gateway.call(call, by: deadline).json) else {
            throw DCSError(
                .protocolViolation, "kubernetes: invalid response to a list request, expected a list of objects")
        }
        let hadNews = caches[resource, default: KubernetesCache()].replace(with: list, changeCountAtRequest: since)
        processCacheChanges()
        if let knownVersion, list.version.precedes(knownVersion) {
            return reloadCachesAfterEtcdRestore(except: resource)
        }
        guard let stream, let now = watches[resource], now.streamNumber == stream.streamNumber else { return }
        // The list request shows that the API server is reachable again, so restart a watch that is still waiting to
        // reconnect.
        if now.isDisconnected { return restartWatch(resource) }
        guard now.isOpen else { return }
        if hadNews, stream.isOpen, stream.lastActivity != nil {
            logger.info("kubernetes: restarting the watch on \(resource.rawValue) because the watch missed a change")
            restartWatch(resource)
        } else {
            watches[resource]?.lastActivity = time.now
        }
    }

    /// Reads one object from the server. Returns nil if it does not exist.
    func fetch(
        _ place: KubernetesObjectID, by deadline: Moment
    ) async throws(DCSError) -> KubernetesObject? {
        let (resource, name) = (place.resource, place.name)
        let since = caches[resource]?.changeCount ?? 0
        let call = KubernetesRequest(
            path: resource.path(namespace, name), errorStatusesHandledByCaller: [.notFound], retriesIfForbidden: true)
        let response = try await gateway.call(call, by: deadline)
        if response.errorStatus == .notFound {
            caches[resource, default: KubernetesCache()].evict(name)
            processCacheChanges()
            return nil
        }
        let object = try decodeObject(response)
        applyResponse(object, as: resource, changeCountAtRequest: since)
        return cached(resource, name) ?? object
    }

    func decodeObject(_ response: RetriedResponse<KubernetesResponse>) throws(DCSError) -> KubernetesObject {
        if let object = KubernetesObject(response.json) { return object }
        throw DCSError(.protocolViolation, "kubernetes: invalid response, expected a Kubernetes object")
    }
}
