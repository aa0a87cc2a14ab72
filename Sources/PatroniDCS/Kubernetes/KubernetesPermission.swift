// The RBAC permissions that the DCS client requires, and the manifests that grant missing ones (DCS-177 to DCS-180).

import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniSupport

/// The permission to use one verb on one resource.
package struct KubernetesPermission: Sendable, Hashable {
    package enum Necessity: Sendable, Hashable {
        /// The DCS client does not work without the permission.
        case alwaysRequired
        /// Only the named feature requires the permission.
        case onlyForFeature(String)
    }

    package var apiGroup: String
    package var resource: String
    package var verb: String
    package var namespace: String
    /// The object name, or nil for objects of any name.
    package var objectName: String?
    package var necessity: Necessity

    package var displayText: String {
        let shown = apiGroup.isEmpty ? resource : "\(resource).\(apiGroup)"
        return "\(verb) \(shown)\(objectName.map { "/\($0)" } ?? "") in namespace \(namespace)"
    }

    /// The body of a SelfSubjectAccessReview for this permission.
    var accessReviewRequestBody: JSONObject {
        var attributes: JSONObject = [
            "namespace": .string(namespace), "verb": .string(verb), "group": .string(apiGroup),
            "resource": .string(resource),
        ]
        if let objectName { attributes["name"] = .string(objectName) }
        return [
            "apiVersion": "authorization.k8s.io/v1", "kind": "SelfSubjectAccessReview",
            "spec": ["resourceAttributes": .object(attributes)],
        ]
    }

    /// Returns all permissions that the DCS client uses with these settings in this namespace.
    static func needed(_ settings: KubernetesSettings, cluster: ClusterID, namespace: String) -> [KubernetesPermission]
    {
        let names = KubernetesNames(cluster, settings: settings)
        var rights = permissions(["list", "watch", "patch"], .pods, namespace)
        if settings.podIP == nil { rights += self.permissions(["get"], .pods, namespace) }
        let kept = [names.dataObjectResource, names.lockResource, names.legacyLock?.resource].compactMap { $0 }
        for resource in kept.unique {
            rights += self.permissions(["get", "list", "watch", "create", "patch"], resource, namespace)
            rights += self.permissions(["deletecollection"], resource, namespace, .onlyForFeature("patronictl remove"))
        }
        if names.lockResource == .leases {
            rights += self.permissions(["get", "create", "patch"], .endpointslices, namespace)
        }
        if names.dataObjectResource == .endpoints {
            rights += self.permissions(
                ["create"], .services, namespace,
                .onlyForFeature("creating Service \"\(names.configurationObjectName)\"")
            )
        }
        if settings.bypassesAPIService {
            let need = Necessity.onlyForFeature("bypass_api_service, which is disabled without this permission")
            rights += self.permissions(["get"], .endpoints, "default", need, name: "kubernetes")
        }
        return rights
    }

    private static func permissions(
        _ verbs: [String], _ resource: KubernetesResource, _ namespace: String, _ need: Necessity = .alwaysRequired,
        name: String? = nil
    ) -> [KubernetesPermission] {
        verbs.map {
            KubernetesPermission(
                apiGroup: resource.apiGroup, resource: resource.rawValue, verb: $0, namespace: namespace,
                objectName: name,
                necessity: need)
        }
    }

    /// Returns YAML with a Role and a RoleBinding for `account` in each namespace.
    package static func manifest(granting rights: [KubernetesPermission], to account: KubernetesServiceAccount)
        -> String
    {
        rights.map(\.namespace).unique.map { namespace in
            let here = rights.filter { $0.namespace == namespace }
            return roleAndBindingYAML(granting: here, in: namespace, to: account)
        }.joined(separator: "---\n")
    }

    private static func roleAndBindingYAML(
        granting rights: [KubernetesPermission], in namespace: String, to account: KubernetesServiceAccount
    )
        -> String
    {
        var rules: [(of: KubernetesPermission, verbs: [String])] = []
        for right in rights {
            let index = rules.firstIndex {
                $0.of.apiGroup == right.apiGroup && $0.of.resource == right.resource
                    && $0.of.objectName == right.objectName
            }
            if let index { rules[index].verbs.append(right.verb) } else { rules.append((right, [right.verb])) }
        }
        let name = "patroni-\(account.name)"
        let lines = rules.map { rule in
            """
            - apiGroups: ['\(rule.of.apiGroup)']
              resources: ['\(rule.of.resource)']
              verbs: [\(rule.verbs.joined(separator: ", "))]
            \(rule.of.objectName.map { "  resourceNames: ['\($0)']\n" } ?? "")
            """
        }.joined()
        return """
            apiVersion: rbac.authorization.k8s.io/v1
            kind: Role
            metadata:
              name: '\(name)'
              namespace: '\(namespace)'
            rules:
            \(lines)---
            apiVersion: rbac.authorization.k8s.io/v1
            kind: RoleBinding
            metadata:
              name: '\(name)'
              namespace: '\(namespace)'
            roleRef:
              apiGroup: rbac.authorization.k8s.io
              kind: Role
              name: '\(name)'
            subjects:
            - kind: ServiceAccount
              name: '\(account.name)'
              namespace: '\(account.namespace)'

            """
    }
}

/// The service account with which the agent authenticates.
package struct KubernetesServiceAccount: Sendable, Hashable {
    package var namespace: String
    package var name: String
}

extension KubernetesServiceAccount {
    /// Reads a service account's token, a JWT whose subject is `system:serviceaccount:NAMESPACE:NAME`.
    init?(token: String) {
        let parts = token.split(separator: ".")
        guard parts.count == 3,
            let bytes = Base64.decodeURLSafe(parts[1]),
            let subject = (try? JSON.parse(bytes))?["sub"]?.string
        else { return nil }
        let words = subject.split(separator: ":")
        guard words.count == 4, words[0] == "system", words[1] == "serviceaccount" else { return nil }
        self.init(namespace: String(words[2]), name: String(words[3]))
    }
}
