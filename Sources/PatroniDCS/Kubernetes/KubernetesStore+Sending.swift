// Sending one write: PATCH or POST, on condition of the version that was seen. An outcome that can't be found out is reported
// as unknown.

import PatroniClusterModel
import PatroniDCSCore
import PatroniHA
import PatroniHTTP
import PatroniSupport

/// What is to be written into one object.
struct KubernetesWrite: Sendable {
    var place: KubernetesPlace
    var annotations: [KubernetesEntry]
    /// Endpoints: the new subsets; nil leaves them alone.
    var subsets: JSON?
    /// The manager under which the server records the write in `managedFields`; nil: the default.
    var manager: String?
    /// See ``KubernetesCall``.
    var retriesRefusals = false
}

extension KubernetesStore {
    /// What became of one request.
    enum Sent: Sendable {
        case done(KubernetesObject)
        /// The object exists already, or has another version. `wasRepeated`: an earlier attempt of ours may be the reason.
        case conflict(wasRepeated: Bool)
        case absent
    }

    /// Creates the object if it has to be absent; else changes it.
    func send(
        _ write: KubernetesWrite, if condition: WriteCondition, by deadline: Moment
    ) async throws(StoreFailure) -> Sent {
        let (resource, isNew) = (write.place.resource, condition == .absent)
        var call = KubernetesCall(
            method: isNew ? .post : .patch, path: resource.path(namespace, isNew ? nil : write.place.name),
            body: body(isNew ? write : makingRoom(write), if: condition),
            expected: isNew ? [.conflict] : [.conflict, .absent], retriesRefusals: write.retriesRefusals)
        if let manager = write.manager { call.query.add("fieldManager", manager) }
        let since = caches[resource]?.touches ?? 0
        let answer = try await gateway.call(call, by: deadline)
        if answer.refusal == .conflict { return .conflict(wasRepeated: answer.wasRepeated) }
        if answer.refusal == .absent { return .absent }
        let object = try object(answer)
        confirm(object, as: resource, since: since)
        return .done(object)
    }

    private func body(_ write: KubernetesWrite, if condition: WriteCondition) -> JSONObject {
        var metadata = KubernetesMetadata(
            namespace: namespace, name: write.place.name, labels: names.labelsJSON, annotations: write.annotations)
        if case .version(let version) = condition { metadata.version = version }
        var spec = JSONObject()
        if write.place.resource == .leases { (spec, metadata.annotations) = LeaseSpec.split(write.annotations) }
        if condition == .absent { metadata.annotations.removeAll { $0.value == nil } }
        if names.endpointsWithoutTraffic.contains(write.place) { metadata.annotations.append(Self.protection) }
        var body: JSONObject = ["metadata": metadata.json]
        if !spec.isEmpty { body["spec"] = .object(spec) }
        body["subsets"] = write.subsets
        return body
    }

    /// A longer history, which Patroni or an earlier version has written, is shortened along with any other write to its
    /// object: otherwise the configuration might have no room.
    private func makingRoom(_ write: KubernetesWrite) -> KubernetesWrite {
        guard write.place == names.plain(names.configuration), let text = cached(write.place)?.annotations["history"],
            text.utf8.count > Self.longestHistory * 2, !write.annotations.contains(where: { $0.name == "history" }),
            let history = TimelineHistory(stored: text)
        else { return write }
        var write = write
        write.annotations.append(
            KubernetesEntry("history", history.newest(within: Self.longestHistory).json.text()))
        return write
    }

    // MARK: until it is decided

    /// What a look at an object leads to.
    enum Decision {
        case write(KubernetesWrite)
        case end(WriteOutcome)
    }

    /// Writes an object as `decide` says, and looks again whenever another write was faster. `isOurs`: the object holds what
    /// was to be written, and an answer was lost. With `anyVersion` the object may have changed since it was seen.
    func exchange(
        _ place: KubernetesPlace, anyVersion: Bool = false, by deadline: Moment,
        _ decide: (_ found: KubernetesObject?, _ isOurs: Bool) -> Decision
    ) async -> WriteOutcome {
        var found = cached(place)
        var isCertain = false
        var wasRepeated = false
        var tried: KubernetesWrite?
        do throws(StoreFailure) {
            for _ in 0..<5 {
                let isOurs = wasRepeated && tried?.annotations.areIn(found?.annotations ?? [:]) == true
                switch decide(found, isOurs) {
                // The copy may be a moment behind: the server decides.
                case .end(let outcome): if isCertain { return outcome }
                case .write(let write):
                    tried = write
                    let seen = found.map { anyVersion ? .always : WriteCondition.version($0.version) }
                    switch try await send(write, if: seen ?? .absent, by: deadline) {
                    case .done(let object): return .written(object.version)
                    case .conflict(let isRepetition): wasRepeated = wasRepeated || isRepetition
                    case .absent: break
                    }
                }
                found = try await look(at: place, by: deadline)
                isCertain = true
            }
        } catch {
            return .unknown(error)
        }
        return .unknown(StoreFailure(.unavailable, "kubernetes: \(place.name) changes faster than it can be written"))
    }
}
