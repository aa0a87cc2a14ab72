// One object as the API server shows it, reduced to the fields that are used here.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

/// A pod, ConfigMap, Endpoints or Lease.
struct KubernetesObject: Sendable, Hashable {
    var name: String
    var uid: String?
    /// `metadata.resourceVersion`.
    var version: KeyVersion
    var labels: [String: String]
    /// A Lease's lock is shown here as well, under the names that the other kinds use.
    var annotations: [String: String]
    /// Endpoints only.
    var subsets: JSON?
    /// Pods only.
    var podIP: String?
    /// One address of each family.
    var podIPs: [String] = []
    var hostname: String?
    var nodeName: String?
    /// Pods only.
    var doubt: PodDoubt?
    /// Which client last wrote which annotation, from the server's `managedFields`: manager to annotation names.
    var writers: [String: Set<String>] = [:]

    /// Nil when the JSON is no complete object: nothing is guessed about foreign or broken ones.
    init?(_ json: JSON) {
        guard let metadata = json["metadata"], let name = metadata["name"]?.string, !name.isEmpty,
            let version = metadata["resourceVersion"]?.string, !version.isEmpty
        else { return nil }
        self.name = name
        self.version = KeyVersion(version)
        uid = metadata["uid"]?.string
        labels = Self.texts(metadata["labels"])
        annotations = Self.texts(metadata["annotations"])
        subsets = json["subsets"]
        podIP = json["status"]?["podIP"]?.string
        podIPs = (json["status"]?["podIPs"]?.array ?? []).compactMap { $0["ip"]?.string }
        hostname = json["spec"]?["hostname"]?.string
        nodeName = json["spec"]?["nodeName"]?.string
        doubt = PodDoubt(json)
        for entry in metadata["managedFields"]?.array ?? [] {
            guard let manager = entry["manager"]?.string,
                let fields = entry["fieldsV1"]?["f:metadata"]?["f:annotations"]?.object
            else { continue }
            let names = fields.keys.filter { $0.hasPrefix("f:") }.map { String($0.dropFirst(2)) }
            writers[manager, default: []].formUnion(names)
        }
        if let lease = json["spec"], json["kind"]?.string == "Lease" || lease["leaseDurationSeconds"] != nil {
            annotations.merge(LeaseSpec(lease).annotations) { $1 }
        }
    }

    /// Compares numbers: the API calls versions opaque, but every API server makes them numeric (DCS-160).
    func isOlder(than other: KeyVersion) -> Bool {
        guard let mine = version.number, let theirs = other.number else { return version != other }
        return mine < theirs
    }

    /// After an etcd restore, versions are reused for different contents.
    func isSameState(as other: KubernetesObject) -> Bool {
        version == other.version && uid == other.uid && annotations == other.annotations && labels == other.labels
    }

    /// The entries of a JSON object whose values are strings.
    static func texts(_ json: JSON?) -> [String: String] {
        var texts: [String: String] = [:]
        for (name, value) in json?.object?.pairs ?? [] { texts[name] = value.string }
        return texts
    }
}

extension KeyVersion {
    /// False if either resource version is not numeric.
    func precedes(_ other: KeyVersion) -> Bool { Optional(self).precedes(other) }
}

/// An annotation or a label to be written; nil deletes it (DCS-159).
struct KubernetesEntry: Sendable, Hashable {
    var name: String
    var value: String?

    init(_ name: String, _ value: String?) { (self.name, self.value) = (name, value) }
}

extension [KubernetesEntry] {
    var json: JSON { .object(JSONObject(map { ($0.name, JSON($0.value)) })) }

    /// Are they all written already?
    func areIn(_ texts: [String: String]) -> Bool { allSatisfy { texts[$0.name] == $0.value } }
}

/// The metadata that a request gives an object.
struct KubernetesMetadata: Sendable {
    var namespace: String
    var name: String
    var labels: JSON
    var annotations: [KubernetesEntry] = []
    /// The version that the object must still have; nil: any.
    var version: KeyVersion?

    var json: JSON {
        var json: JSONObject = ["namespace": .string(namespace), "name": .string(name), "labels": labels]
        if !annotations.isEmpty { json["annotations"] = annotations.json }
        json["resourceVersion"] = version.map { .string($0.text) }
        return .object(json)
    }
}

/// A list with the version it was read at.
struct KubernetesList: Sendable {
    var objects: [KubernetesObject]
    var version: KeyVersion

    init?(_ json: JSON) {
        guard let version = json["metadata"]?["resourceVersion"]?.string else { return nil }
        self.version = KeyVersion(version)
        objects = (json["items"]?.array ?? []).compactMap(KubernetesObject.init)
    }
}
