// Writes the cluster's keys, other than the leader lock, as annotations of Kubernetes objects.

import Logging
import PatroniClusterModel
import PatroniDCSCore
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension KubernetesDCS {
    // MARK: Data objects

    func write(
        _ object: String, _ annotations: [KubernetesMetadataEntry], if condition: WriteCondition, by deadline: Moment
    ) async -> WriteOutcome {
        let write = KubernetesWrite(objectID: names.dataObject(object), annotations: annotations)
        if object == names.configurationObjectName { await ensureConfigurationService(by: deadline) }
        if condition == .always {
            return await readModifyWrite(write.objectID, anyVersion: true, by: deadline) { _, _ in .write(write) }
        }
        do throws(DCSError) {
            switch try await send(write, if: condition, by: deadline) {
            case .written(let object): return .written(object.version)
            case .objectNotFound: return .conflict
            case .conflict(let wasRepeated):
                // A conflict shows that the cache is stale, so reread the object. If the object already has the
                // annotations after a retry, an earlier attempt succeeded and only its response was lost (DCS-163).
                let found = try await fetch(write.objectID, by: deadline)
                guard wasRepeated, let found, annotations.areApplied(in: found.annotations) else { return .conflict }
                return .written(found.version)
            }
        } catch {
            return .unknown(error)
        }
    }

    func writeFailover(
        _ request: FailoverRequest?, ifVersion version: KeyVersion?, by deadline: Moment
    ) async -> WriteOutcome {
        await write(
            names.failoverObjectName, KubernetesAnnotations.failover(request),
            if: version.map(WriteCondition.versionEquals) ?? .always, by: deadline)
    }

    func writeConfiguration(
        _ values: JSONObject, ifVersion version: KeyVersion?, by deadline: Moment
    ) async -> WriteOutcome {
        await write(
            names.configurationObjectName, [KubernetesMetadataEntry("config", values.text())],
            if: version.map(WriteCondition.versionEquals) ?? .always, by: deadline)
    }

    /// Writes the dynamic configuration if the `config` annotation is missing or unreadable. The existence of the
    /// Kubernetes object proves nothing, because the object also stores other annotations.
    func restoreConfiguration(_ values: JSONObject, by deadline: Moment) async -> WriteOutcome {
        let annotation = KubernetesMetadataEntry("config", values.text())
        return await addAnnotation(annotation, over: { !StoredConfiguration.isJSONObject($0) }, by: deadline)
    }

    func writeSync(_ state: SyncState, ifVersion version: KeyVersion?, by deadline: Moment) async -> WriteOutcome {
        await writeSyncObjectAnnotations(KubernetesAnnotations.sync(state), ifVersion: version, by: deadline)
    }

    func writeSuccessors(_ list: TakeoverList, ifVersion version: KeyVersion?, by deadline: Moment) async
        -> WriteOutcome
    {
        let annotation = KubernetesMetadataEntry("successors", list.leader == nil ? nil : list.json.text())
        return await writeSyncObjectAnnotations([annotation], ifVersion: version, by: deadline)
    }

    private func writeSyncObjectAnnotations(
        _ list: [KubernetesMetadataEntry], ifVersion version: KeyVersion?, by deadline: Moment
    ) async
        -> WriteOutcome
    {
        var annotations = list
        // Add a timestamp if the standby list is unchanged. The leader rewrites an unchanged list in order to get a new
        // resource version, and Kubernetes creates none for a write that changes nothing.
        if let sync = cached(names.dataObject(names.syncObjectName)), annotations.areApplied(in: sync.annotations) {
            annotations.append(KubernetesMetadataEntry("confirmed", time.wallTime.iso8601()))
        }
        return await write(
            names.syncObjectName, annotations, if: version.map(WriteCondition.versionEquals) ?? .keyAbsent, by: deadline
        )
    }

    func writeHistory(_ history: TimelineHistory, over last: TimelineHistory?, by deadline: Moment) async
        -> WriteOutcome
    {
        let kept = history.newestRows(fittingInBytes: Self.maximumHistorySize)
        if kept.rows.count < history.rows.count, !hasWarnedOfLongHistory {
            hasWarnedOfLongHistory = true
            logger.warning(
                """
                keeping only the newest \(kept.rows.count) of \(history.rows.count) timeline history entries: \
                the Kubernetes annotation size limit has been reached
                """)
        }
        let annotation = KubernetesMetadataEntry("history", kept.json.text())
        return await addAnnotation(annotation, over: { TimelineHistory(stored: $0) == last }, by: deadline)
    }

    /// The size limit of the timeline history in bytes. An object's annotations are limited to 256 KiB, most of which
    /// is reserved for the configuration.
    static let maximumHistorySize = 64 << 10

    func claimTimeline(_ timeline: Timeline, after last: Timeline?, by deadline: Moment) async -> WriteOutcome {
        let annotation = KubernetesMetadataEntry("timeline", String(timeline.rawValue))
        return await addAnnotation(annotation, over: { Timeline(stored: $0) == last }, by: deadline)
    }

    /// The value gets a version of its own, because the resource version also changes with the other annotations.
    func write<Value: OperationKeyValue>(_ value: Value, over last: Value?, by deadline: Moment) async -> WriteOutcome {
        await ensureConfigurationService(by: deadline)
        let place = names.dataObject(names.configurationObjectName)
        var version = KeyVersion(0)
        let outcome = await readModifyWrite(place, by: deadline) { found, isOurs in
            if isOurs { return .finish(.written(nil)) }
            let text = found?.annotations[Value.key]
            guard text == nil ? last == nil : last != nil && text.flatMap(Value.init) == last else {
                return .finish(.conflict)
            }
            version = found?.version ?? version
            let annotations = [
                KubernetesMetadataEntry(Value.key, value.storedText),
                KubernetesMetadataEntry(KubernetesAnnotations.versionName(of: Value.key), version.text),
            ]
            return .write(KubernetesWrite(objectID: place, annotations: annotations))
        }
        return outcome.isWritten ? .written(version) : outcome
    }

    // MARK: Initialize key

    func writeInitialize(_ identifier: SystemIdentifier, by deadline: Moment) async -> WriteOutcome {
        await write(
            names.configurationObjectName, [KubernetesMetadataEntry("initialize", identifier.text)], if: .always,
            by: deadline)
    }

    func cancelInitialize(by deadline: Moment) async -> WriteOutcome {
        let write = KubernetesWrite(
            objectID: names.dataObject(names.configurationObjectName),
            annotations: [KubernetesMetadataEntry("initialize", nil)])
        do throws(DCSError) {
            switch try await send(write, if: .always, by: deadline) {
            case .written(let object): return .written(object.version)
            case .objectNotFound: return .written(nil)
            case .conflict: return .conflict
            }
        } catch {
            return .unknown(error)
        }
    }

    /// Claims the right to bootstrap the cluster by writing an empty `initialize` annotation. All members write the
    /// same value, so after a lost response `managedFields` is used to determine which member succeeded.
    func claimInitialize(by deadline: Moment) async -> WriteOutcome {
        await addAnnotation(KubernetesMetadataEntry("initialize", ""), as: initializeFieldManager, by: deadline) {
            found, mayBeOurs in
            if found.annotationsByManager[initializeFieldManager]?.contains("initialize") == true {
                return .written(found.version)
            }
            guard mayBeOurs, found.annotationsByManager.isEmpty else { return .conflict }
            return .unknown(
                DCSError(
                    .unavailable,
                    """
                    kubernetes: could not determine whether this member or another one won the race to bootstrap \
                    the cluster (the "initialize" key)
                    """))
        }
    }

    /// Writes an annotation to the configuration object if the annotation is absent or `isReplaceable` returns true for
    /// its current value. Otherwise nothing is written, and `judge` returns the outcome.
    private func addAnnotation(
        _ annotation: KubernetesMetadataEntry, over isReplaceable: (String) -> Bool = { _ in false },
        as manager: String? = nil, by deadline: Moment,
        judge: (_ found: KubernetesObject, _ isOurs: Bool) -> WriteOutcome = { $1 ? .written($0.version) : .conflict }
    ) async -> WriteOutcome {
        await ensureConfigurationService(by: deadline)
        let write = KubernetesWrite(
            objectID: names.dataObject(names.configurationObjectName), annotations: [annotation], fieldManager: manager)
        return await readModifyWrite(write.objectID, by: deadline) { found, isOurs in
            if let found, let text = found.annotations[annotation.name], !isReplaceable(text) {
                return .finish(judge(found, isOurs))
            }
            return .write(write)
        }
    }

    // MARK: Supporting objects

    /// The annotation that protects Endpoints from deletion. When kube-controller-manager starts, it deletes all
    /// Endpoints that have neither a Service nor this annotation. The leader's Endpoints must not have it, because
    /// Kubernetes does not mirror annotated Endpoints into EndpointSlices.
    static let deletionProtectionAnnotation = KubernetesMetadataEntry("control-plane.alpha.kubernetes.io/leader", "{}")

    /// Adds the deletion protection annotation to Endpoints that were created without it by Patroni or an earlier
    /// release. Every member does this, because the leader might be down or might still run the older software. The
    /// work runs in the background, at most once per `ttl`.
    func protectEndpointsFromDeletion() {
        let exposed = names.endpointsWithoutTraffic.filter { place in
            cached(place).map { $0.annotations[Self.deletionProtectionAnnotation.name] == nil } ?? false
        }
        guard !isControlClient, !exposed.isEmpty, nextDeletionProtectionAttempt.map({ time.now >= $0 }) ?? true else {
            return
        }
        nextDeletionProtectionAttempt = time.now + timings.ttl
        let deadline = time.now + timings.retryTimeout
        Task {
            for place in exposed {
                do throws(DCSError) {
                    _ = try await send(KubernetesWrite(objectID: place, annotations: []), if: .always, by: deadline)
                } catch {
                    logger.warning(
                        """
                        could not annotate Endpoints "\(place.name)" to prevent kube-controller-manager from deleting \
                        it: \(error)
                        """)
                }
            }
        }
    }

    /// Creates a headless Service for the configuration object, because Kubernetes deletes Endpoints that have no
    /// Service (DCS-167).
    func ensureConfigurationService(by deadline: Moment) async {
        guard names.dataObjectResource == .endpoints, !isConfigurationServiceSetupDone, !isControlClient else { return }
        let metadata = KubernetesMetadata(
            namespace: namespace, name: names.configurationObjectName, labels: names.labelsJSON)
        let call = KubernetesRequest(
            method: .post, path: KubernetesResource.services.path(namespace),
            body: ["metadata": metadata.json, "spec": ["clusterIP": "None"]],
            errorStatusesHandledByCaller: [.conflict, .forbidden])
        do throws(DCSError) {
            _ = try await gateway.call(call, by: deadline)
            isConfigurationServiceSetupDone = true
        } catch {
            logger.warning(
                """
                could not create Service "\(names.configurationObjectName)" (without this Service, Kubernetes might \
                delete the Endpoints object of the same name): \(error)
                """)
        }
    }

    /// Deletes the cluster's Kubernetes objects. Pods and their annotations are not deleted (DCS-176), nor are the
    /// objects of other Citus groups (DCS-202).
    func deleteCluster(by deadline: Moment) async -> WriteOutcome {
        do throws(DCSError) {
            for resource in Set(watchedResources.filter { $0 != .pods }) {
                let call = KubernetesRequest(
                    method: .delete, path: resource.path(namespace),
                    query: KubernetesQuery(("labelSelector", names.citusGroupLabelSelector)))
                _ = try await gateway.call(call, by: deadline)
                let gone = caches[resource]?.objects.values.filter { names.belongsToCitusGroup($0) } ?? []
                for object in gone { caches[resource]?.evict(object.name) }
            }
            processCacheChanges()
            return .written(nil)
        } catch {
            return .unknown(error)
        }
    }
}

extension TimelineHistory {
    /// Returns as many of the newest rows as fit into `bytes`.
    func newestRows(fittingInBytes bytes: Int) -> TimelineHistory {
        var remaining = bytes
        let kept = rows.reversed().prefix { row in
            remaining -= TimelineHistory(rows: [row]).json.text().utf8.count
            return remaining >= 0
        }
        return TimelineHistory(rows: kept.reversed())
    }
}
