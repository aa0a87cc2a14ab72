// Publishes a member's status on its pod and sets the labels that Services select (DCS-153 to DCS-157).

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension KubernetesDCS {
    /// Writes this member's status and labels to its pod if they have changed (DCS-157). While Kubernetes considers the
    /// pod lost or terminating, this method also writes a periodic heartbeat. Without the heartbeat, other members
    /// would treat this member as dead.
    func publishMember(_ value: JSONObject, by deadline: Moment) async -> WriteOutcome {
        let state = value["state"]?.string.flatMap(MemberState.init)
        isPublishedAsStopped = [.stopped, .crashed, .startFailed].contains(state)
        await ensureConfigurationService(by: deadline)
        await followChartServices(by: deadline)
        let isLeader = lockHolder == member.text
        let labels = podLabels.desired(for: value, isLeader: isLeader)
        removeLeaderLabelFromOtherPods()
        if isLeader { updateEndpointSlicesIfNeeded() }
        let source = roleLabelSourceAnnotation
        let isSourceCurrent = cached(.pods, member.text)?.annotations[source.name] == source.value
        let sign = heartbeatIfDue() + (isSourceCurrent ? [] : [source])
        if sign.isEmpty, let pod = cached(.pods, member.text), labels.areApplied(in: pod.labels),
            let text = pod.annotations["status"], (try? JSON.parse(text)) == .object(value)
        {
            return .written(pod.version)
        }
        return await patchPod(
            member.text, labels: labels, annotations: [KubernetesMetadataEntry("status", value.text())] + sign,
            by: deadline)
    }

    /// Returns a heartbeat annotation if one is due, and otherwise an empty array. Heartbeats are needed only while
    /// Kubernetes considers this pod lost or terminating, and are then due four times per `ttl`.
    private func heartbeatIfDue() -> [KubernetesMetadataEntry] {
        guard cached(.pods, member.text)?.disruption != nil else {
            lastHeartbeatAt = nil
            return []
        }
        if let lastHeartbeatAt, time.now - lastHeartbeatAt < timings.ttl / 4 { return [] }
        lastHeartbeatAt = time.now
        return [KubernetesMetadataEntry(PodLivenessTracker.heartbeatAnnotation, time.wallTime.iso8601())]
    }

    /// Removes the member status and the role labels from this member's pod. The pod keeps existing, but it is no
    /// longer a cluster member and no Service selects it.
    func removeMember(by deadline: Moment) async -> WriteOutcome {
        let labels = podLabels.removal
        if let pod = cached(.pods, member.text), pod.annotations["status"] == nil,
            labels.areApplied(in: pod.labels)
        {
            return .written(pod.version)
        }
        return await patchPod(
            member.text, labels: labels,
            annotations: ["status", PodLivenessTracker.heartbeatAnnotation].map { KubernetesMetadataEntry($0, nil) },
            by: deadline)
    }

    private func patchPod(
        _ name: String, labels: [KubernetesMetadataEntry], annotations: [KubernetesMetadataEntry],
        version: KeyVersion? = nil,
        by deadline: Moment
    ) async -> WriteOutcome {
        let metadata = KubernetesMetadata(
            namespace: namespace, name: name, labels: labels.json, annotations: annotations,
            version: version)
        let call = KubernetesRequest(
            method: .patch, path: KubernetesResource.pods.path(namespace, name), body: ["metadata": metadata.json],
            errorStatusesHandledByCaller: [.conflict, .notFound])
        let since = caches[.pods]?.changeCount ?? 0
        do throws(DCSError) {
            let response = try await gateway.call(call, by: deadline)
            if response.errorStatus == .conflict { return .conflict }
            if response.errorStatus == .notFound {
                throw DCSError(
                    .protocolViolation,
                    """
                    kubernetes: pod "\(name)" does not exist in namespace "\(namespace)" (the member name must \
                    match the pod name, and kubernetes.namespace must be the pod's namespace)
                    """
                )
            }
            let pod = try decodeObject(response)
            warnIfNotSelected(pod)
            applyResponse(pod, as: .pods, changeCountAtRequest: since)
            return .written(pod.version)
        } catch {
            return .unknown(error)
        }
    }

    /// Warns if the pod does not match the cluster's selector, because other members then cannot see it.
    private func warnIfNotSelected(_ pod: KubernetesObject) {
        guard !hasWarnedOfMissingLabel, pod.name == member.text,
            let missing = names.labels.first(where: { pod.labels[$0.name] != $0.value })
        else { return }
        hasWarnedOfMissingLabel = true
        logger.warning(
            """
            pod "\(pod.name)" does not have the label "\(missing.name)=\(missing.value)", so other members cannot \
            discover it
            """
        )
    }

    /// Removes the leader label from other pods, so that the Service stops routing clients to a dead former leader. A
    /// pod is skipped if it has changed since it was cached, because the change shows that its agent is alive.
    ///
    /// Replicas do this too, because a leader that runs Patroni does not. Their view of the lock can be outdated, so they
    /// change only pods that have expired as members.
    private func removeLeaderLabelFromOtherPods() {
        guard let leader = lockHolder else { return }
        let stale = caches[.pods]?.objects.values.filter {
            $0.name != member.text && $0.name != leader && names.belongsToCitusGroup($0)
                && (leader == member.text || podLiveness.hasExpired($0.name, at: time.now, ttl: timings.ttl))
                && !podLabels.staleLeaderLabels(in: $0.labels).isEmpty
        }
        guard let stale, !stale.isEmpty, !isRemovingStaleLabels else { return }
        isRemovingStaleLabels = true
        let deadline = time.now + .seconds(3)
        Task {
            defer { isRemovingStaleLabels = false }
            for pod in stale.sorted(by: { $0.name < $1.name }) where lockHolder == leader {
                logger.info("removing the leader label from pod \"\(pod.name)\", which is no longer the leader")
                let outcome = await patchPod(
                    pod.name, labels: podLabels.staleLeaderLabels(in: pod.labels), annotations: [],
                    version: pod.version,
                    by: deadline)
                if case .unknown(let failure) = outcome {
                    logger.warning("could not remove the leader label from pod \"\(pod.name)\": \(failure)")
                }
            }
        }
    }
}
