// An object returned by the API server, reduced to the fields that the agent uses.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

/// A pod, ConfigMap, Endpoints, Lease or Service.
struct KubernetesObject: Sendable, Hashable {
    var name: String
    var uid: String?
    /// `metadata.resourceVersion`.
    var version: KeyVersion
    var labels: [String: String]
    /// The object's annotations. For a Lease, this also contains the `spec` fields, renamed to the equivalent
    /// annotations of a ConfigMap or Endpoints lock.
    var annotations: [String: String]
    /// The `subsets` of an Endpoints object, or nil for other kinds.
    var subsets: JSON?
    /// The selector of a Service.
    var selector: [String: String] = [:]
    /// The IP address of a pod, or nil for other kinds.
    var podIP: String?
    /// The IP addresses of a pod, one for each address family.
    var podIPs: [String] = []
    var hostname: String?
    var nodeName: String?
    var configuredGrace: Duration?
    /// The reason why the pod might be dead. Set for pods only.
    var disruption: PodDisruption?
    /// Unlike ``disruption``, this is also set for a pod that is being deleted.
    var isNodeUnready = false
    /// The names of the annotations that each field manager last wrote, from `managedFields`.
    var annotationsByManager: [String: Set<String>] = [:]

    /// Returns nil if the JSON has no name or resource version. Missing fields of foreign or malformed objects are not
    /// guessed.
    init?(_ json: JSON) {
        guard let metadata = json["metadata"], let name = metadata["name"]?.string, !name.isEmpty,
            let version = metadata["resourceVersion"]?.string, !version.isEmpty
        else { return nil }
        self.name = name
        self.version = KeyVersion(version)
        uid = metadata["uid"]?.string
        labels = Self.stringEntries(metadata["labels"])
        annotations = Self.stringEntries(metadata["annotations"])
        subsets = json["subsets"]
        selector = Self.stringEntries(json["spec"]?["selector"])
        podIP = json["status"]?["podIP"]?.string
        podIPs = (json["status"]?["podIPs"]?.array ?? []).compactMap { $0["ip"]?.string }
        hostname = json["spec"]?["hostname"]?.string
        nodeName = json["spec"]?["nodeName"]?.string
        configuredGrace = json["spec"]?["terminationGracePeriodSeconds"]?.int.map { .seconds(min(max(0, $0), 86400)) }
        disruption = PodDisruption(json)
        isNodeUnready = PodDisruption.isNodeUnready(json["status"])
        for entry in metadata["managedFields"]?.array ?? [] {
            guard let manager = entry["manager"]?.string,
                let fields = entry["fieldsV1"]?["f:metadata"]?["f:annotations"]?.object
            else { continue }
            let names = fields.keys.filter { $0.hasPrefix("f:") }.map { String($0.dropFirst(2)) }
            annotationsByManager[manager, default: []].formUnion(names)
        }
        if let lease = json["spec"], json["kind"]?.string == "Lease" || lease["leaseDurationSeconds"] != nil {
            annotations.merge(LeaseSpec(lease).annotations) { $1 }
        }
    }

    /// A pod's `status` annotation with the addition of ``MemberPod``, or nil if its agent has published no status.
    var memberKeyValue: String? {
        guard let text = annotations["status"] else { return nil }
        guard nodeName != nil || disruption != nil, var fields = (try? JSON.parse(text))?.object else { return text }
        let grace: Duration? = if case .deleted(let grace, _) = disruption { grace } else { nil }
        fields[MemberPod.fieldName] =
            MemberPod(
                node: nodeName, isNodeUnready: isNodeUnready, terminationGrace: grace, configuredGrace: configuredGrace
            ).json
        return fields.text()
    }

    /// Returns whether this object's resource version is numerically lower than `other`. Kubernetes documents versions
    /// as opaque, but every API server uses numbers (DCS-160).
    func isOlder(than other: KeyVersion) -> Bool {
        guard let mine = version.number, let theirs = other.number else { return version != other }
        return mine < theirs
    }

    /// Returns whether both objects have the same version and contents. The version alone is not enough, because after
    /// an etcd restore versions are reused for different contents.
    func isSameState(as other: KubernetesObject) -> Bool {
        version == other.version && uid == other.uid && annotations == other.annotations && labels == other.labels
    }

    /// The entries of a JSON object whose values are strings.
    static func stringEntries(_ json: JSON?) -> [String: String] {
        var texts: [String: String] = [:]
        for (name, value) in json?.object?.pairs ?? [] { texts[name] = value.string }
        return texts
    }
}

extension KeyVersion {
    /// Returns whether this resource version is lower than `other`. Returns false if either version is not numeric.
    func precedes(_ other: KeyVersion) -> Bool { Optional(self).precedes(other) }
}

/// An annotation or label to write. A nil value deletes it (DCS-159).
struct KubernetesMetadataEntry: Sendable, Hashable {
    var name: String
    var value: String?

    init(_ name: String, _ value: String?) { (self.name, self.value) = (name, value) }
}

extension [KubernetesMetadataEntry] {
    var json: JSON { .object(JSONObject(map { ($0.name, JSON($0.value)) })) }

    /// Returns whether the labels or annotations in `texts` already match all of these entries, so that no write is
    /// needed.
    func areApplied(in texts: [String: String]) -> Bool { allSatisfy { texts[$0.name] == $0.value } }
}

/// The object metadata in a request.
struct KubernetesMetadata: Sendable {
    var namespace: String
    var name: String
    var labels: JSON
    var annotations: [KubernetesMetadataEntry] = []
    /// The version that the object must still have, or nil for any version.
    var version: KeyVersion?

    var json: JSON {
        var json: JSONObject = ["namespace": .string(namespace), "name": .string(name), "labels": labels]
        if !annotations.isEmpty { json["annotations"] = annotations.json }
        json["resourceVersion"] = version.map { .string($0.text) }
        return .object(json)
    }
}

/// A list of objects and the resource version at which it was read.
struct KubernetesList: Sendable {
    var objects: [KubernetesObject]
    var version: KeyVersion

    init?(_ json: JSON) {
        guard let version = json["metadata"]?["resourceVersion"]?.string else { return nil }
        self.version = KeyVersion(version)
        objects = (json["items"]?.array ?? []).compactMap(KubernetesObject.init)
    }
}
