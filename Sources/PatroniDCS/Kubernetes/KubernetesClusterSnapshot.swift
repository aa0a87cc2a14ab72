// Converts Kubernetes objects to the keys that the other DCS types use, so that all DCS types share one parser (DCS-149
// to DCS-153). Performs no I/O.

import PatroniClusterModel
import PatroniDCSCore
import PatroniPorts
import PatroniSupport

/// A snapshot of the cluster's objects.
struct KubernetesClusterSnapshot: Sendable {
    var leaderLockObject: KubernetesObject?
    /// The holder of the leader lock, or nil if the lock is free or has expired. Expiry is measured on the local clock,
    /// so the lock object might still contain a name.
    var leader: String?
    var configuration: KubernetesObject?
    var failover: KubernetesObject?
    var sync: KubernetesObject?
    var pods: [KubernetesObject] = []

    var keys: [String: StoredKey] {
        var keys: [String: StoredKey] = [:]
        func copy(_ object: KubernetesObject?, _ annotation: String, as key: String) {
            guard let object, let text = object.annotations[annotation] else { return }
            keys[key] = StoredKey(value: text, version: object.version)
        }
        copy(configuration, "initialize", as: ClusterKey.initialize)
        copy(configuration, "config", as: ClusterKey.configuration)
        keys[ClusterKey.configuration]?.objectID = configuration?.uid
        copy(configuration, "history", as: ClusterKey.history)
        copy(configuration, "timeline", as: ClusterKey.timeline)
        for key in [ClusterKey.restore, ClusterKey.upgrade, ClusterKey.operation] {
            let version = KeyVersion(configuration?.annotations[KubernetesAnnotations.versionName(of: key)] ?? "0")
            keys[key] = configuration?.annotations[key].map { StoredKey(value: $0, version: version) }
        }
        copy(leaderLockObject, "failsafe", as: ClusterKey.failsafe)
        if let leaderLockObject {
            if let leader {
                // Use the number of leader transitions as the leader key's version, because the resource version
                // changes at every renewal.
                let count = leaderLockObject.annotations["transitions"] ?? "0"
                keys[ClusterKey.leader] = StoredKey(value: leader, version: KeyVersion(count))
            }
            if let status = Self.status(leaderLockObject.annotations) {
                keys[ClusterKey.status] = StoredKey(value: status.text(), version: leaderLockObject.version)
            }
        }
        if let failover {
            let request = Self.annotationsAsJSON(of: failover, named: ["leader", "member", "scheduled_at", "site"])
            keys[ClusterKey.failover] = StoredKey(value: request.text(), version: failover.version)
        }
        if let sync {
            let state = Self.annotationsAsJSON(
                of: sync, named: ["leader", "quorum", "sync_standby", "cross_site_mode", "fallback"])
            keys[ClusterKey.sync] = StoredKey(value: state.text(), version: sync.version)
            // The successor list is stored in the same object as `/sync`, so that RBAC Roles do not have to grant
            // access to an additional object.
            keys[ClusterKey.successors] = StoredKey(
                value: sync.annotations["successors"] ?? "{}", version: sync.version)
        }
        // A pod is not a member until its agent has published a status.
        for pod in pods {
            keys[ClusterKey.member(MemberName(pod.name))] = pod.memberKeyValue.map {
                StoredKey(value: $0, version: pod.version)
            }
        }
        return keys
    }

    /// Returns the `/status` value from the leader lock's annotations, or nil if no status was ever reported.
    private static func status(_ annotations: [String: String]) -> JSONObject? {
        var status = JSONObject()
        if let text = annotations["optime"] { status["optime"] = Int64(text).map(JSON.int) ?? .string(text) }
        if let text = annotations["slots"] { status["slots"] = .string(text) }
        if let text = annotations["retain_slots"] { status["retain_slots"] = .string(text) }
        status["current_site"] = annotations["current_site"].map(JSON.string)
        return status.isEmpty ? nil : status
    }

    private static func annotationsAsJSON(of object: KubernetesObject, named names: [String]) -> JSONObject {
        JSONObject(names.compactMap { name in object.annotations[name].map { (name, .string($0)) } })
    }
}

/// Builds the Kubernetes annotations that represent each DCS key.
enum KubernetesAnnotations {
    /// Returns the name of the annotation that has the object's resource version from before the last write of `key`.
    static func versionName(of key: String) -> String { key + "_version" }

    /// Returns the annotations for the cluster status. Fields that are nil are left unchanged, and empty ones are
    /// deleted.
    static func status(_ status: ClusterStatus) -> [KubernetesMetadataEntry] {
        var out: [KubernetesMetadataEntry] = []
        if let position = status.leaderLSN { out.append(KubernetesMetadataEntry("optime", String(position.number))) }
        let json = status.json
        if let slots = status.slots {
            out.append(KubernetesMetadataEntry("slots", slots.isEmpty ? nil : json["slots"]?.text(.compact)))
        }
        if let retained = status.retainedSlots {
            out.append(
                KubernetesMetadataEntry(
                    "retain_slots", retained.isEmpty ? nil : json["retain_slots"]?.text(.spaceAfterSeparators)))
        }
        if let site = status.currentSite { out.append(KubernetesMetadataEntry("current_site", site.text)) }
        return out
    }

    static func failover(_ request: FailoverRequest?) -> [KubernetesMetadataEntry] {
        [
            KubernetesMetadataEntry("leader", request?.leader?.text),
            KubernetesMetadataEntry("member", request?.candidate?.text),
            KubernetesMetadataEntry("scheduled_at", request?.scheduledAt?.iso8601Text),
            KubernetesMetadataEntry("site", request?.site?.text),
        ]
    }

    /// Returns the annotations for `/sync`. An empty state removes all of them.
    static func sync(_ state: SyncState) -> [KubernetesMetadataEntry] {
        let standbys = state.standbys.map(\.text).sorted().joined(separator: ",")
        return [
            KubernetesMetadataEntry("leader", state.leader?.text),
            KubernetesMetadataEntry("quorum", state.leader == nil ? nil : String(state.quorum)),
            KubernetesMetadataEntry("sync_standby", standbys.isEmpty ? nil : standbys),
            KubernetesMetadataEntry("cross_site_mode", state.crossSiteMode?.rawValue),
            KubernetesMetadataEntry("fallback", state.fallback?.storedText),
        ]
    }
}
