// Maintains the EndpointSlices that route the cluster's Service to the leader if the leader lock is a Lease. IPv4 and
// IPv6 each have their own EndpointSlice.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniDCSCore
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// The desired state of an EndpointSlice that the agent manages.
struct LeaderEndpointSlice: Sendable {
    var namespace: String
    var names: KubernetesNames
    var family: Family
    var addresses: [String]
    var ports: [KubernetesSettings.Port]
    var pod: KubernetesObject?
    /// The Lease that owns the EndpointSlice. When the Lease is deleted, Kubernetes deletes the slice too.
    var owner: KubernetesObject?

    enum Family: String, Sendable, CaseIterable {
        case ipv4 = "IPv4"
        case ipv6 = "IPv6"

        init(of address: String) { self = address.contains(":") ? .ipv6 : .ipv4 }
    }

    /// Returns the request body for this EndpointSlice. The address family is included only for a new slice, because
    /// Kubernetes does not allow it to change.
    func requestBody(isNew: Bool) -> JSONObject {
        var labels = JSONObject(names.labels.map { ($0.name, .string($0.value)) })
        labels["kubernetes.io/service-name"] = .string(names.clientServiceName)
        labels["endpointslice.kubernetes.io/managed-by"] = "patroni"
        var metadata: JSONObject = [
            "namespace": .string(namespace), "name": .string(names.sliceName(family.rawValue)),
            "labels": .object(labels),
        ]
        if let owner, let uid = owner.uid {
            metadata["ownerReferences"] = [
                [
                    "apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "name": .string(owner.name),
                    "uid": .string(uid),
                ]
            ]
        }
        var body: JSONObject = ["metadata": .object(metadata)]
        if isNew { body["addressType"] = .string(family.rawValue) }
        body["endpoints"] = .array(addresses.isEmpty ? [] : [.object(endpoint)])
        body["ports"] = .array(
            ports.map { port in
                [
                    "name": .string(port.name ?? ""), "port": .int(Int64(port.port)),
                    "protocol": .string(port.protocolName ?? "TCP"),
                ]
            })
        return body
    }

    /// Whether the stored slice routes traffic exactly as this one does. Fields that other clients have added are ignored.
    func matches(_ stored: JSON) -> Bool {
        let endpoints = stored["endpoints"]?.array ?? []
        if addresses.isEmpty { return endpoints.isEmpty }
        let desired = requestBody(isNew: false)
        let labels = KubernetesObject.stringEntries(stored["metadata"]?["labels"])
        func describe(_ ports: JSON?) -> [[JSON?]] {
            (ports?.array ?? []).map { [$0["name"] ?? "", $0["port"], $0["protocol"]] }
        }
        return endpoints.count == 1 && endpoints[0]["addresses"] == endpoint["addresses"]
            && endpoints[0]["conditions"]?["ready"]?.bool != false
            && describe(stored["ports"]) == describe(desired["ports"])
            && KubernetesObject.stringEntries(desired["metadata"]?["labels"]).allSatisfy { labels[$0.key] == $0.value }
    }

    private var endpoint: JSONObject {
        var endpoint: JSONObject = [
            "addresses": .array(addresses.map(JSON.string)), "conditions": ["ready": true],
        ]
        if let pod {
            endpoint["nodeName"] = pod.nodeName.map(JSON.string)
            endpoint["targetRef"] = [
                "kind": "Pod", "namespace": .string(namespace), "name": .string(pod.name),
                "uid": JSON(pod.uid),
            ]
        }
        return endpoint
    }
}

extension KubernetesDCS {
    private var ownAddresses: [String] {
        if let ip = settings.podIP { return [ip] }
        guard let pod = cached(.pods, member.text) else { return [] }
        return pod.podIPs.isEmpty ? [pod.podIP].compactMap { $0 } : pod.podIPs
    }

    /// Writes this member's address to the EndpointSlices, and then rechecks the slices once per HA cycle. Polling is
    /// necessary because the documented RBAC permissions do not allow watching EndpointSlices. The work runs in the
    /// background, so that it cannot delay leader lock operations.
    func updateEndpointSlicesIfNeeded() {
        guard settings.leaderLockObjectType == .lease, endpointSliceUpdateTask == nil, !isClosed else { return }
        // While the Endpoints are a lock too, they route the clients. A successor without the Lease would leave a slice behind.
        let addresses = names.legacyLock?.resource == .endpoints ? [] : ownAddresses
        // Continue even if the pod has no address yet, so that the previous leader's address is removed.
        if addresses.isEmpty, cached(.pods, member.text) == nil { return }
        let isRecheck = lastEndpointSliceWrite?.addresses == addresses
        if isRecheck, let last = lastEndpointSliceWrite?.at, time.now - last < timings.loopWait / 2 { return }
        let deadline = time.now + .seconds(3)
        let attempt = endpointSliceWriteGeneration
        endpointSliceUpdateTask = Task {
            let isDone = await self.pointEndpointSlices(at: addresses, isRecheck: isRecheck, by: deadline)
            if attempt == endpointSliceWriteGeneration {
                await clearFormerLockEndpoints(keeping: addresses, by: deadline)
            }
            guard attempt == endpointSliceWriteGeneration else { return }
            if isDone { lastEndpointSliceWrite = (addresses, time.now) }
            endpointSliceUpdateTask = nil
        }
    }

    /// Forces the next update to rewrite the EndpointSlices, because another member might have changed them. The result
    /// of any write in progress is discarded.
    func forgetLastEndpointSliceWrite() {
        endpointSliceWriteGeneration += 1
        lastEndpointSliceWrite = nil
        endpointSliceUpdateTask = nil
    }

    /// Removes all addresses from the EndpointSlices. Called before the leader lock is released, so that the Service
    /// stops routing clients to this member.
    func emptyEndpointSlices(by deadline: Moment) async {
        await endpointSliceUpdateTask?.value
        guard settings.leaderLockObjectType == .lease, lastEndpointSliceWrite != nil else { return }
        lastEndpointSliceWrite = nil
        _ = await pointEndpointSlices(at: [], by: min(deadline, time.now + .seconds(2)))
    }

    private func pointEndpointSlices(at addresses: [String], isRecheck: Bool = false, by deadline: Moment) async -> Bool
    {
        var isDone = true
        for family in LeaderEndpointSlice.Family.allCases {
            let own = addresses.filter { LeaderEndpointSlice.Family(of: $0) == family }
            let slice = LeaderEndpointSlice(
                namespace: namespace, names: names, family: family, addresses: own, ports: settings.ports,
                pod: cached(.pods, member.text), owner: cachedLockObject)
            do throws(DCSError) {
                if isRecheck { try await repair(slice, by: deadline) } else { try await write(slice, by: deadline) }
            } catch {
                isDone = false
                logger.warning("could not write the leader's \(family.rawValue) EndpointSlice: \(error)")
            }
        }
        return isDone
    }

    private func repair(_ slice: LeaderEndpointSlice, by deadline: Moment) async throws(DCSError) {
        let name = names.sliceName(slice.family.rawValue)
        let call = KubernetesRequest(
            path: KubernetesResource.endpointslices.path(namespace, name),
            errorStatusesHandledByCaller: [.notFound, .forbidden])
        let stored = try await gateway.call(call, by: deadline)
        // If reading the slice is forbidden, patch it unconditionally. Kubernetes ignores a patch that changes nothing.
        if stored.errorStatus == .forbidden { return try await write(slice, by: deadline) }
        if stored.isSuccess ? slice.matches(stored.json) : slice.addresses.isEmpty { return }
        // Before restoring the slice, check with the API server that this member still holds the leader lock. A new
        // leader might have changed the slice, and the cache might not show the new leader yet.
        let current = try await fetch(names.mainLock, by: deadline)
        guard current.flatMap({ LeaderRecord($0.annotations).leader }) == member.text else { return }
        logger.warning(
            "EndpointSlice \"\(name)\" was \(stored.isSuccess ? "changed" : "deleted") by another client; restoring it")
        try await write(slice, by: deadline)
    }

    /// Removes a former leader's address from the Endpoints object that served as the leader lock before a migration to
    /// a Lease. Otherwise Kubernetes would mirror the address into an EndpointSlice, and the Service would keep routing
    /// clients to it.
    private func clearFormerLockEndpoints(keeping addresses: [String], by deadline: Moment) async {
        let place = KubernetesObjectID(resource: .endpoints, name: names.clientServiceName)
        guard names.legacyLock != place, let former = cached(place), LeaderRecord(former.annotations).renewTime != nil
        else { return }
        let stored = (former.subsets?.array ?? []).flatMap { $0["addresses"]?.array ?? [] }.compactMap {
            $0["ip"]?.string
        }
        if stored.allSatisfy(addresses.contains) { return }
        logger.warning("removing the address of a former leader from Endpoints \"\(place.name)\"")
        do throws(DCSError) {
            _ = try await send(
                KubernetesWrite(objectID: place, annotations: [], subsets: []), if: .versionEquals(former.version),
                by: deadline)
        } catch {
            logger.warning("could not update Endpoints \"\(place.name)\": \(error)")
        }
    }

    private func write(_ slice: LeaderEndpointSlice, by deadline: Moment) async throws(DCSError) {
        let name = names.sliceName(slice.family.rawValue)
        var call = KubernetesRequest(
            method: .patch, path: KubernetesResource.endpointslices.path(namespace, name),
            body: slice.requestBody(isNew: false), errorStatusesHandledByCaller: [.notFound])
        // Create the slice if it does not exist, unless this address family has no addresses.
        guard try await gateway.call(call, by: deadline).errorStatus == .notFound, !slice.addresses.isEmpty else {
            return
        }
        call.method = .post
        call.path = KubernetesResource.endpointslices.path(namespace)
        call.body = slice.requestBody(isNew: true)
        if try await gateway.call(call, by: deadline).errorStatus == .notFound {
            logger.warning(
                "could not create the leader's EndpointSlice: the API server does not support discovery.k8s.io/v1")
        }
    }
}
