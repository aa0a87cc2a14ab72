// What deploy/ asks of whoever applies it: no right that they lack, and nothing taken from a running cluster.

import PatroniSupport
import Testing

@Suite("Applying manifests") struct DeployRightsTests {
    private static let all = ["create", "delete", "deletecollection", "get", "list", "patch", "update", "watch"]
    private static let reading = ["get", "list", "watch"]
    /// What the ClusterRole `admin` of Kubernetes 1.22 and newer grants of that which patroni could want. Nobody can grant
    /// what they don't have.
    private static let administrator: [String: [String]] = [
        "/configmaps": all, "/pods": all, "/services": all, "/endpoints": reading,
        "discovery.k8s.io/endpointslices": reading,
    ]

    /// `group/resource` and the verbs on it.
    private static func granted(_ manifest: Manifest) -> [(what: String, verbs: [String])] {
        manifest.objects(ofKind: "Role").flatMap { $0["rules"]?.array ?? [] }.flatMap { rule in
            let verbs = (rule["verbs"]?.array ?? []).compactMap(\.string)
            return (rule["apiGroups"]?.array ?? []).compactMap(\.string).flatMap { group in
                (rule["resources"]?.array ?? []).compactMap(\.string).map { ("\(group)/\($0)", verbs) }
            }
        }
    }

    private static func store(_ manifest: Manifest) -> [String: String] {
        let container = manifest.objects(ofKind: "StatefulSet").first?
            .at("spec", "template", "spec", "containers")?.array?.first
        return Dictionary(
            (container?["env"]?.array ?? []).map { ($0["name"]?.string ?? "", $0["value"]?.string ?? "") },
            uniquingKeysWith: { $1 })
    }

    @Test func `whoever administers one namespace can install templates, and the chart as it is`() throws {
        let theirs = try Manifest.clusters().filter { manifest in
            manifest.name.contains("/openshift/") || manifest.name.hasSuffix("/defaults.yaml")
                || manifest.name.hasSuffix("/openshift-configmaps.yaml")
        }
        #expect(theirs.count == 4)
        for manifest in theirs {
            #expect(!Self.granted(manifest).isEmpty)
            for (what, verbs) in Self.granted(manifest) {
                #expect(
                    Set(verbs).isSubset(of: Self.administrator[what] ?? []),
                    "\(manifest.name): an administrator of a namespace can't grant \(verbs) on \(what)")
            }
            for object in manifest.objects.compactMap(\.object) {
                let place = object.at("metadata", "namespace")?.string
                #expect(place != "default", "\(manifest.name): \(object.objectName) is in another namespace")
                #expect(object["kind"]?.string?.hasPrefix("Cluster") != true, "\(manifest.name): \(object.objectName)")
            }
        }
    }

    @Test func `a cluster has the rights that its store needs`() throws {
        for manifest in try Manifest.clusters() where !manifest.objects(ofKind: "Role").isEmpty {
            let variables = Self.store(manifest)
            let kept = variables["PATRONI_KUBERNETES_USE_ENDPOINTS"] == "true" ? "endpoints" : "configmaps"
            var needed = [
                ("/pods", ["get", "list", "patch", "watch"]),
                ("/\(kept)", ["create", "get", "list", "patch", "watch", "deletecollection"]),
            ]
            if variables["PATRONI_KUBERNETES_LEADER_OBJECT"] == "lease" {
                needed += [
                    (
                        "coordination.k8s.io/leases",
                        ["create", "get", "list", "patch", "watch", "deletecollection"]
                    ),
                    ("discovery.k8s.io/endpointslices", ["create", "get", "patch"]),
                ]
            }
            let granted = Self.granted(manifest)
            for (what, verbs) in needed {
                let here = granted.filter { $0.what == what }.flatMap(\.verbs)
                #expect(Set(verbs).isSubset(of: here), "\(manifest.name): \(what)")
            }
        }
    }

    /// Applying it again, by hand or by a GitOps tool, would take the leader's address, or the whole state, away.
    @Test func `nothing that patroni writes stands in a manifest`() throws {
        for manifest in try Manifest.all() {
            for kind in ["Endpoints", "EndpointSlice", "Lease", "ConfigMap"] {
                #expect(manifest.objects(ofKind: kind).isEmpty, "\(manifest.name): \(kind)")
            }
        }
    }

    /// Objects of one name in one namespace are one object: the second cluster's would replace the first one's.
    @Test func `what is granted in namespace default is granted to all, or under the cluster's own name`() throws {
        var count = 0
        for manifest in try Manifest.all() {
            for binding in manifest.objects(ofKind: "RoleBinding")
            where binding.at("metadata", "namespace") == "default" {
                count += 1
                for subject in binding["subjects"]?.array ?? [] where subject["kind"] != "Group" {
                    let owner = "\(subject["namespace"]?.string ?? "?").\(subject["name"]?.string ?? "?")."
                    #expect(binding.objectName.hasPrefix(owner), "\(manifest.name): \(binding.objectName)")
                }
            }
        }
        #expect(count >= 3)
    }

    /// A password made at each rendering locks members out at the next sync.
    @Test func `without passwords, and without a cluster to ask for them, the chart refuses`() throws {
        let refusal = try #require(
            Manifest.read(below: "deploy/helm/rendered").first { $0.path.hasSuffix("/refused-without-passwords.yaml") })
        #expect(refusal.text.contains("# Refused: passwords.superuser is empty"))
        #expect(refusal.text.contains("set existingSecret to the name of a Secret, or passwords.superuser"))
    }
}
