// Sends one PATCH or POST, conditional on the last seen resource version. An outcome that cannot be determined is
// reported as unknown.

import PatroniClusterModel
import PatroniDCSCore
import PatroniHA
import PatroniHTTP
import PatroniSupport

/// The changes to write to one object.
struct KubernetesWrite: Sendable {
    var objectID: KubernetesObjectID
    var annotations: [KubernetesMetadataEntry]
    /// The new subsets of an Endpoints object, or nil to leave them unchanged.
    var subsets: JSON?
    /// The field manager under which the server records the write in `managedFields`, or nil for the default.
    var fieldManager: String?
    /// Whether status 403 is retried until the deadline. See ``KubernetesRequest``.
    var retriesIfForbidden = false
}

extension KubernetesDCS {
    /// The result of one write request.
    enum SendResult: Sendable {
        case written(KubernetesObject)
        /// The object already exists or has a different version. If `wasRepeated` is true, the request was retried, and
        /// its own earlier attempt might have caused the conflict.
        case conflict(wasRepeated: Bool)
        case objectNotFound
    }

    /// Creates the object if the condition is `keyAbsent`, and patches it otherwise.
    func send(
        _ write: KubernetesWrite, if condition: WriteCondition, by deadline: Moment
    ) async throws(DCSError) -> SendResult {
        let (resource, isNew) = (write.objectID.resource, condition == .keyAbsent)
        var call = KubernetesRequest(
            method: isNew ? .post : .patch, path: resource.path(namespace, isNew ? nil : write.objectID.name),
            body: body(isNew ? write : truncatingHistory(write), if: condition),
            errorStatusesHandledByCaller: isNew ? [.conflict] : [.conflict, .notFound],
            retriesIfForbidden: write.retriesIfForbidden)
        if let manager = write.fieldManager { call.query.add("fieldManager", manager) }
        let since = caches[resource]?.changeCount ?? 0
        let response = try await gateway.call(call, by: deadline)
        if response.errorStatus == .conflict { return .conflict(wasRepeated: response.wasRepeated) }
        if response.errorStatus == .notFound { return .objectNotFound }
        let object = try decodeObject(response)
        applyResponse(object, as: resource, changeCountAtRequest: since)
        return .written(object)
    }

    private func body(_ write: KubernetesWrite, if condition: WriteCondition) -> JSONObject {
        var metadata = KubernetesMetadata(
            namespace: namespace, name: write.objectID.name, labels: names.labelsJSON, annotations: write.annotations)
        if case .versionEquals(let version) = condition { metadata.version = version }
        var spec = JSONObject()
        if write.objectID.resource == .leases { (spec, metadata.annotations) = LeaseSpec.split(write.annotations) }
        if condition == .keyAbsent { metadata.annotations.removeAll { $0.value == nil } }
        if names.endpointsWithoutTraffic.contains(write.objectID) {
            metadata.annotations.append(Self.deletionProtectionAnnotation)
        }
        var body: JSONObject = ["metadata": metadata.json]
        if !spec.isEmpty { body["spec"] = .object(spec) }
        body["subsets"] = write.subsets
        return body
    }

    /// Returns `write` with an additional annotation that truncates the timeline history, if the configuration object
    /// contains an oversized history. Patroni or an earlier release might have written such a history, which could
    /// leave no room for the configuration.
    private func truncatingHistory(_ write: KubernetesWrite) -> KubernetesWrite {
        guard write.objectID == names.dataObject(names.configurationObjectName),
            let text = cached(write.objectID)?.annotations["history"],
            text.utf8.count > Self.maximumHistorySize * 2, !write.annotations.contains(where: { $0.name == "history" }),
            let history = TimelineHistory(stored: text)
        else { return write }
        var write = write
        write.annotations.append(
            KubernetesMetadataEntry("history", history.newestRows(fittingInBytes: Self.maximumHistorySize).json.text()))
        return write
    }

    // MARK: Compare-and-swap with retries

    /// The next step of a read-modify-write loop: write the object, or finish with an outcome.
    enum UpdateStep {
        case write(KubernetesWrite)
        case finish(WriteOutcome)
    }

    /// Calls `decide` with the current object and performs the write that it returns. After a conflict, rereads the
    /// object and calls `decide` again. The second argument of `decide` is true if an earlier attempt was applied but
    /// its response was lost. If `anyVersion` is true, the write is not conditional on the resource version.
    func readModifyWrite(
        _ place: KubernetesObjectID, anyVersion: Bool = false, by deadline: Moment,
        _ decide: (_ found: KubernetesObject?, _ isOurs: Bool) -> UpdateStep
    ) async -> WriteOutcome {
        var found = cached(place)
        var isFromServer = false
        var wasRepeated = false
        var tried: KubernetesWrite?
        do throws(DCSError) {
            for _ in 0..<5 {
                let isOurs = wasRepeated && tried?.annotations.areApplied(in: found?.annotations ?? [:]) == true
                switch decide(found, isOurs) {
                // Finish only if the object was read from the API server. If it came from the cache, it might be stale,
                // so reread it and decide again.
                case .finish(let outcome): if isFromServer { return outcome }
                case .write(let write):
                    tried = write
                    let seen = found.map { anyVersion ? .always : WriteCondition.versionEquals($0.version) }
                    switch try await send(write, if: seen ?? .keyAbsent, by: deadline) {
                    case .written(let object): return .written(object.version)
                    case .conflict(let isRepetition): wasRepeated = wasRepeated || isRepetition
                    case .objectNotFound: break
                    }
                }
                found = try await fetch(place, by: deadline)
                isFromServer = true
            }
        } catch {
            return .unknown(error)
        }
        return .unknown(
            DCSError(.unavailable, "kubernetes: could not update \"\(place.name)\": too many concurrent modifications"))
    }
}
